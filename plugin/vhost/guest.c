/* SPDX-License-Identifier: BSD-3-Clause */
/* Mappings of a VM's files, and access to them. */
#include "plugin/vhost/guest.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/range.h"

#define LOG_PAGE 4096
#define FILE_MAX (UINT64_C(1) << 52) /* keeps sums from overflowing */

static struct guest *_Atomic guarded;
static struct sigaction earlier;

/* A fault elsewhere is repeated, with the handler that was there before. */
static void
survive(int signal, siginfo_t *info, void *context)
{
    struct guest *g = guarded;

    (void)context;
    for (size_t i = 0; i < GUEST_MAPS; i++) {
        const struct guest_map *m = &g->maps[i];

        if ((uintptr_t)info->si_addr - (uintptr_t)m->pages < m->pages_size &&
            mmap(m->pages, m->pages_size, PROT_READ | PROT_WRITE,
                 MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1,
                 0) != MAP_FAILED) {
            g->lost = true;
            return;
        }
    }
    sigaction(signal, &earlier, NULL);
}

void
guest_guard(struct guest *g)
{
    const struct sigaction act = {.sa_sigaction = survive,
                                  .sa_flags = SA_SIGINFO};
    sigset_t bus;

    if (!atomic_exchange(&guarded, g))
        sigaction(SIGBUS, &act, &earlier);
    sigemptyset(&bus);
    sigaddset(&bus, SIGBUS);
    pthread_sigmask(SIG_UNBLOCK, &bus, NULL);
}

void
guest_unmap(struct guest *g, size_t i)
{
    if (g->maps[i].pages)
        munmap(g->maps[i].pages, g->maps[i].pages_size);
    g->maps[i] = (struct guest_map){0};
}

int
guest_map(struct guest *g, size_t i, int fd, uint64_t offset, uint64_t size)
{
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE), skip, all;
    struct stat st;
    uint8_t *pages;

    guest_unmap(g, i);
    if (fstat(fd, &st) < 0)
        return -errno;
    if (size == 0 || size > FILE_MAX || offset > FILE_MAX ||
        (S_ISREG(st.st_mode) && offset + size > (uint64_t)st.st_size))
        return -EINVAL;
    if ((uint64_t)st.st_blksize > page) /* huge pages */
        page = (uint64_t)st.st_blksize;
    skip = offset % page;
    all = (skip + size + page - 1) / page * page;
    if (all > SIZE_MAX)
        return -ENOMEM;
    pages = mmap(NULL, all, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE,
                 fd, (off_t)(offset - skip));
    if (pages == MAP_FAILED)
        return -errno;
    munlock(pages, all); /* memory_keep locks every new mapping */
    madvise(pages, all, MADV_DONTDUMP);
    g->maps[i] = (struct guest_map){pages + skip, size, pages, all};
    return 0;
}

int
guest_set_regions(struct guest *g, const struct guest_region *regions,
                  const int *fds, size_t n)
{
    int e = 0;

    for (size_t i = 0; i < GUEST_REGIONS; i++) {
        guest_unmap(g, i);
        if (i < n && e == 0) {
            g->regions[i] = regions[i];
            e = guest_map(g, i, fds[i], regions[i].offset, regions[i].size);
        }
    }
    return e;
}

void
guest_fini(struct guest *g)
{
    for (size_t i = 0; i < GUEST_MAPS; i++)
        guest_unmap(g, i);
    *g = (struct guest){0};
}

void *
guest_find(const struct guest *g, uint64_t user_address, uint64_t size)
{
    for (size_t i = 0; i < GUEST_REGIONS; i++) {
        uint64_t at = user_address - g->regions[i].user_address;

        if (at < g->maps[i].size && range_fits(at, size, g->maps[i].size))
            return g->maps[i].bytes + at;
    }
    return NULL;
}

/* *size is cut to the end of the region. */
static uint8_t *
find_ram(const struct guest *g, uint64_t address, size_t *size)
{
    for (size_t i = 0; i < GUEST_REGIONS; i++) {
        uint64_t at = address - g->regions[i].address;

        if (at >= g->maps[i].size)
            continue;
        if (*size > g->maps[i].size - at)
            *size = g->maps[i].size - at;
        return g->maps[i].bytes + at;
    }
    return NULL;
}

bool
guest_copy(const struct guest *g, uint64_t address, void *buf, size_t size,
           bool to_guest)
{
    for (size_t done = 0, n; done < size; done += n) {
        uint8_t *ours = (uint8_t *)buf + done, *ram;

        n = size - done;
        ram = find_ram(g, address + done, &n);
        if (!ram)
            return false;
        memcpy(to_guest ? ram : ours, to_guest ? ours : ram, n);
        if (to_guest)
            guest_log(g, address + done, n);
    }
    atomic_signal_fence(memory_order_seq_cst);
    return !g->lost;
}

void
guest_log(const struct guest *g, uint64_t address, uint64_t size)
{
    const struct guest_map *log = &g->maps[GUEST_LOG];
    uint64_t last = (address + size - 1) / LOG_PAGE;

    for (uint64_t page = address / LOG_PAGE;
         g->logs && page <= last && page / 8 < log->size; page++)
        __atomic_fetch_or(&log->bytes[page / 8], (uint8_t)(1U << page % 8),
                          __ATOMIC_SEQ_CST);
}
