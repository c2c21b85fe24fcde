/* SPDX-License-Identifier: BSD-3-Clause */
/* Open files, their descriptors, and poll(). */
#ifndef DETOUR_TESTS_SIM_OS_FILE_H
#define DETOUR_TESTS_SIM_OS_FILE_H

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

#include "tests/sim/os/sched.h"

struct file;

/* Each member may be NULL.  Results are those of the system call. */
struct file_type {
    int (*events)(struct file *f);
    ssize_t (*read)(struct file *f, void *to, size_t size, off_t at);
    ssize_t (*write)(struct file *f, const void *from, size_t size, off_t at,
                     int flags);
    int (*sync)(struct file *f);
    int (*ioctl)(struct file *f, unsigned long request, void *arg);
    int (*lock)(struct file *f, int command, struct flock *range); /* F_OFD_* */
    void (*stat)(struct file *f, struct stat *st);
    void (*release)(struct file *f); /* NULL: free() */
};

/* The first member of each type's own struct. */
struct file {
    const struct file_type *type;
    unsigned refs;
    off_t position;
    LIST_HEAD(, watch) watches; /* of epoll */
};

/* file_install - a new descriptor of the current process, with a reference. */
int file_install(struct file *f, const struct file_type *type);
int file_close(int fd);
void file_close_all(const struct process *p);
void file_put(struct file *f);

/* file_of - NULL and EBADF unless fd is open and has this type; NULL: any. */
void *file_of(int fd, const struct file_type *type);

/* file_changed - its events may have changed. */
void file_changed(struct file *f);

/* file_unwatch - remove f from every epoll. */
void file_unwatch(struct file *f);

/* file_poll - poll(). */
int file_poll(struct pollfd *fds, nfds_t n, int timeout_ms);

/* event_create - an eventfd.  Any process may set it. */
int event_create(void);
void event_set(struct file *f, bool readable);

#endif
