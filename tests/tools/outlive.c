/* SPDX-License-Identifier: BSD-3-Clause */
/* Takes locks as a plugin does, writes one block, and waits to be killed.
 *
 *   outlive ring|thread|write|zero|command DEVICE OFFSET LOCK-FILE
 *   outlive held DEVICE OFFSET LOCK-FILE
 *
 *   ring     the write goes through io_uring
 *   thread   the same, from a thread that exits when the process gets SIGUSR1
 *   write    pwrite(2)
 *   zero     fallocate(2)
 *   command  SG_IO, as for reservations
 *   held     only print which locks are held: "file", "device", both or "none" */
#include <err.h>
#include <fcntl.h>
#include <liburing.h>
#include <linux/falloc.h>
#include <pthread.h>
#include <scsi/sg.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define BLOCK 4096

static _Alignas(BLOCK) char data[BLOCK];
static int device;
static off_t offset;

static void *
write_by_ring(void *unused)
{
    struct io_uring ring;
    struct io_uring_sqe *sqe;
    sigset_t set;

    if (io_uring_queue_init(1, &ring, 0) < 0 ||
        io_uring_register_files(&ring, &device, 1) < 0)
        errx(1, "no ring");
    sqe = io_uring_get_sqe(&ring);
    io_uring_prep_write(sqe, 0, data, BLOCK, (uint64_t)offset);
    sqe->flags = IOSQE_FIXED_FILE | IOSQE_ASYNC;
    if (io_uring_submit(&ring) != 1)
        errx(1, "cannot submit");
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    while (sigwaitinfo(&set, NULL) < 0)
        ;
    /* Only the request may keep the device's lock now. */
    io_uring_register_files_update(&ring, 0, &(int){-1}, 1);
    return unused;
}

static void
write_by_command(void)
{
    unsigned char write_10[10] = {[0] = 0x2a, [8] = BLOCK / 512};
    struct sg_io_hdr command = {.interface_id = 'S',
                                .dxfer_direction = SG_DXFER_TO_DEV,
                                .cmd_len = sizeof write_10,
                                .cmdp = write_10,
                                .dxfer_len = BLOCK,
                                .dxferp = data,
                                .timeout = 60000};

    for (int i = 0; i < 4; i++)
        write_10[5 - i] = (unsigned char)(offset / 512 >> 8 * i);
    if (ioctl(device, SG_IO, &command) < 0)
        err(1, "SG_IO");
}

static void
print_held(int file, struct flock byte)
{
    bool of_file = flock(file, LOCK_EX | LOCK_NB) < 0;

    byte.l_type = F_WRLCK;
    if (fcntl(device, F_OFD_GETLK, &byte) < 0)
        err(1, "F_OFD_GETLK");
    if (byte.l_type != F_UNLCK)
        puts(of_file ? "file device" : "device");
    else
        puts(of_file ? "file" : "none");
}

static void
write_block(const char *how)
{
    pthread_t thread;

    if (strcmp(how, "ring") == 0) {
        write_by_ring(NULL);
    } else if (strcmp(how, "thread") == 0) {
        if (pthread_create(&thread, NULL, write_by_ring, NULL) != 0)
            errx(1, "no thread");
        pthread_join(thread, NULL);
        exit(0);
    } else if (strcmp(how, "command") == 0) {
        write_by_command();
    } else if (strcmp(how, "zero") == 0) {
        if (fallocate(device, FALLOC_FL_ZERO_RANGE, offset, BLOCK) < 0)
            err(1, "fallocate");
    } else if (pwrite(device, data, BLOCK, offset) < 0) {
        err(1, "write");
    }
}

int
main(int argc, char **argv)
{
    struct flock byte = {.l_type = F_RDLCK, .l_start = 1000, .l_len = 1};
    sigset_t set;
    int file;

    if (argc != 5)
        errx(2, "usage: outlive HOW DEVICE OFFSET LOCK-FILE");
    device = open(argv[2], O_RDWR | O_DIRECT);
    offset = strtoll(argv[3], NULL, 10);
    file = open(argv[4], O_RDWR | O_CREAT, 0600);
    if (device < 0 || file < 0)
        err(1, "open");
    if (strcmp(argv[1], "held") == 0) {
        print_held(file, byte);
        return 0;
    }
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    sigprocmask(SIG_BLOCK, &set, NULL);
    if (flock(file, LOCK_EX) < 0 || fcntl(device, F_OFD_SETLK, &byte) < 0)
        err(1, "lock");
    write_block(argv[1]);
    pause();
    return 0;
}
