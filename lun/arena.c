/* SPDX-License-Identifier: BSD-3-Clause */
/* One mapping for each arena, and a list to find it by a buffer's address. */
#include "lun/arena.h"

#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "common/memory.h"
#include "common/scoped.h"
#include "lun/lun.h"

#define HUGE_PAGE ((size_t)2 << 20)

struct arena {
    char *map, *first; /* the first buffer begins a huge page */
    size_t map_size, n, size;
    /* guarded by lock */
    bool destroyed;
    LIST_ENTRY(arena) entry;
    atomic_bool in_use[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, arena) arenas; /* guarded by lock */

struct arena *
arena_create(size_t n, size_t size)
{
    struct arena *a = calloc(1, sizeof *a + n * sizeof *a->in_use);

    if (!a)
        return NULL;
    a->n = n;
    a->size = roundup(MAX(size, 1), (size_t)LUN_BUFFER_ALIGN);
    a->map_size = n * a->size + HUGE_PAGE;
    a->map = mmap(NULL, a->map_size, PROT_READ | PROT_WRITE,
                  MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (a->map == MAP_FAILED) {
        free(a);
        return NULL;
    }
    a->first = a->map + (HUGE_PAGE - (uintptr_t)a->map % HUGE_PAGE);
    madvise(a->first, n * a->size, MADV_HUGEPAGE); /* else small ones will do */
    memory_populate(a->first, n * a->size);
    SCOPED_LOCK(&lock);
    LIST_INSERT_HEAD(&arenas, a, entry);
    return a;
}

void *
arena_take(struct arena *a, size_t i)
{
    /* The first test keeps the usual call from writing to shared memory. */
    if (a->in_use[i] || atomic_exchange(&a->in_use[i], true))
        return NULL;
    return a->first + i * a->size;
}

static void
free_if_idle_locked(struct arena *a)
{
    for (size_t i = 0; i < a->n; i++)
        if (a->in_use[i])
            return;
    LIST_REMOVE(a, entry);
    munmap(a->map, a->map_size);
    free(a);
}

static struct arena *
find_locked(const void *buffer, size_t *i)
{
    for (struct arena *a = LIST_FIRST(&arenas); a; a = LIST_NEXT(a, entry)) {
        *i = ((uintptr_t)buffer - (uintptr_t)a->first) / a->size;
        if (*i < a->n)
            return a;
    }
    return NULL;
}

struct arena *
arena_find(const void *buffer, size_t *i)
{
    SCOPED_LOCK(&lock);
    return find_locked(buffer, i);
}

bool
arena_return(const void *buffer)
{
    struct arena *a;
    size_t i;

    SCOPED_LOCK(&lock);
    a = find_locked(buffer, &i);
    if (!a)
        return false;
    a->in_use[i] = false;
    if (a->destroyed)
        free_if_idle_locked(a);
    return true;
}

void
arena_destroy(struct arena *a)
{
    if (!a)
        return;
    SCOPED_LOCK(&lock);
    a->destroyed = true;
    free_if_idle_locked(a);
}
