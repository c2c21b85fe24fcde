/* SPDX-License-Identifier: BSD-3-Clause */
/* Replies to a client that has left nbdkit's socket. */
#include "plugin/last_reply.h"

#include <pthread.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "common/thread.h"

#define TURN_MS 2000

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key; /* set in a thread that has had the turn */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t passed = PTHREAD_COND_INITIALIZER;
/* guarded by lock */
static pthread_t owner;
static uint64_t until_ms; /* of the owner's turn */

static void
exits(void *unused)
{
    (void)unused;
    SCOPED_LOCK(&lock);
    if (pthread_equal(owner, pthread_self()))
        until_ms = 0;
    pthread_cond_broadcast(&passed);
}

static void
create_key(void)
{
    pthread_key_create(&key, exits);
}

void
last_reply_take_turn(void)
{
    pthread_once(&once, create_key);
    pthread_setspecific(key, &key);
    SCOPED_LOCK(&lock);
    while (clock_ms() < until_ms && !pthread_equal(owner, pthread_self()))
        wait_cond(&passed, &lock, until_ms);
    owner = pthread_self();
    until_ms = clock_ms() + TURN_MS;
}
