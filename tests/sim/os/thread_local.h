/* SPDX-License-Identifier: BSD-3-Clause */
/* Included before each file of the simulator's build.  Coroutines share one real
 * thread, so context.c switches these variables itself.  They start as zeroes. */
#ifndef DETOUR_TESTS_SIM_OS_THREAD_LOCAL_H
#define DETOUR_TESTS_SIM_OS_THREAD_LOCAL_H

#define _Thread_local __attribute__((section("thread_data"), aligned(8)))

#endif
