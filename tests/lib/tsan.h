/* SPDX-License-Identifier: BSD-3-Clause */
/* "make tsan" includes this before each source file.
 *
 * liburing closes a ring with a raw system call, which the thread sanitizer
 * does not see.  It would take the next file with that number for the ring, and
 * report a race between their users. */
#ifndef DETOUR_TESTS_TSAN_H
#define DETOUR_TESTS_TSAN_H

#include <liburing.h>

/* GCC has this hook of the sanitizer, but not its header. */
void sanitizer_close(long fd) __asm__("__sanitizer_syscall_pre_impl_close");

static inline void
tsan_queue_exit(struct io_uring *ring)
{
    sanitizer_close(ring->ring_fd);
    io_uring_queue_exit(ring);
}

#define io_uring_queue_exit tsan_queue_exit

#endif
