/* SPDX-License-Identifier: BSD-3-Clause */
/* What a block lets go of by itself, however it is left. */
#ifndef DETOUR_COMMON_SCOPED_H
#define DETOUR_COMMON_SCOPED_H

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static inline void
scoped_fd_end(const int *fd)
{
    if (*fd >= 0)
        close(*fd);
}

static inline void
scoped_file_end(FILE *const *f)
{
    if (*f)
        fclose(*f);
}

/* SCOPED_FD, SCOPED_FILE - declare a descriptor or stream that is closed at the
 * end of its block, if it is open. */
#define SCOPED_FD   __attribute__((cleanup(scoped_fd_end))) int
#define SCOPED_FILE __attribute__((cleanup(scoped_file_end))) FILE

static inline pthread_mutex_t *
scoped_lock_begin(pthread_mutex_t *lock)
{
    pthread_mutex_lock(lock);
    return lock;
}

static inline void
scoped_lock_end(pthread_mutex_t *const *lock)
{
    pthread_mutex_unlock(*lock);
}

#define SCOPED_NAME_(line) scoped_lock_##line
#define SCOPED_NAME(line)  SCOPED_NAME_(line)

/* SCOPED_LOCK - hold a mutex from here to the end of the block; the value that
 * a return names is made before it is let go. */
#define SCOPED_LOCK(lock)                                                      \
    pthread_mutex_t *const SCOPED_NAME(__LINE__)                               \
        __attribute__((cleanup(scoped_lock_end), unused)) =                    \
            scoped_lock_begin(lock)

/* LOCKED - what the last of some expressions gives, a mutex being held. */
#define LOCKED(lock, ...)                                                      \
    __extension__({                                                            \
        SCOPED_LOCK(lock);                                                     \
        __VA_ARGS__;                                                           \
    })

/* EXCHANGED - what a variable held until, with a mutex held, it got a value. */
#define EXCHANGED(lock, variable, value)                                       \
    __extension__({                                                            \
        __typeof__(variable) exchanged_new = (value), exchanged_old;           \
        SCOPED_LOCK(lock);                                                     \
        exchanged_old = (variable);                                            \
        (variable) = exchanged_new;                                            \
        exchanged_old;                                                         \
    })

#endif
