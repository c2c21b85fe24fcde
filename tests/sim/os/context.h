/* SPDX-License-Identifier: BSD-3-Clause */
/* Coroutines, and the product's global variables that are switched with them. */
#ifndef DETOUR_TESTS_SIM_OS_CONTEXT_H
#define DETOUR_TESTS_SIM_OS_CONTEXT_H

#include <setjmp.h>

#include "tests/sim/base.h"

struct context {
    jmp_buf registers;
    bool started;
    void *stack;
    void *thread_locals;
};

/* context_reset - prepare a new or used context for another thread. */
void context_reset(struct context *c);

/* context_switch - go on in `to`.  If that has never run, it calls entry. */
void context_switch(struct context *from, struct context *to,
                    void (*entry)(void));

/* globals_create - the product's variables, as a new process has them.
 * globals_use - make this copy the one that the product sees. */
void *globals_create(void);
void globals_use(void *globals);

#endif
