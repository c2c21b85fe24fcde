/* SPDX-License-Identifier: BSD-3-Clause */
/* A context starts with setcontext().  Later switches use _longjmp(), which
 * makes no system call. */
#include <sys/mman.h>
#include <ucontext.h>

#include "tests/sim/os/context.h"

#define STACK_SIZE ((size_t)1 << 20)
#define GUARD_SIZE ((size_t)1 << 16)

/* From product.ld and the linker. */
extern uint64_t __start_process_data[], __stop_process_data[];
extern uint64_t __start_thread_data[], __stop_thread_data[];
#define SIZE_OF(section)                                                       \
    ((uintptr_t)__stop_##section - (uintptr_t)__start_##section)

/* NULL without the address sanitizer. */
__attribute__((weak)) void __sanitizer_start_switch_fiber(void **, const void *,
                                                          size_t);
__attribute__((weak)) void
__sanitizer_finish_switch_fiber(void *, const void **, size_t *);

/* The sanitizer's memcpy() would object to the red zones between variables. */
__attribute__((no_sanitize("address", "undefined"))) static void
copy(uint64_t *to, const uint64_t *from, size_t size)
{
    if (!__sanitizer_start_switch_fiber) {
        memcpy(to, from, size);
        return;
    }
    for (size_t i = 0; i * sizeof *to < size; i++)
        ((volatile uint64_t *)to)[i] = from[i];
}

void *
globals_create(void)
{
    static void *initial;

    if (!initial) {
        initial = zalloc(SIZE_OF(process_data));
        copy(initial, __start_process_data, SIZE_OF(process_data));
    }
    return memcpy(zalloc(SIZE_OF(process_data)), initial,
                  SIZE_OF(process_data));
}

void
globals_use(void *globals)
{
    static void *in_use;

    if (!globals || globals == in_use)
        return;
    if (in_use)
        copy(in_use, __start_process_data, SIZE_OF(process_data));
    copy(__start_process_data, globals, SIZE_OF(process_data));
    in_use = globals;
}

void
context_reset(struct context *c)
{
    if (!c->stack) {
        c->stack = mmap(NULL, STACK_SIZE, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK | MAP_NORESERVE,
                        -1, 0);
        if (c->stack == MAP_FAILED ||
            mprotect(c->stack, GUARD_SIZE, PROT_NONE) < 0)
            abort();
        c->thread_locals = zalloc(SIZE_OF(thread_data) + sizeof(uint64_t));
    }
    memset(c->thread_locals, 0, SIZE_OF(thread_data));
}

static void (*first_call)(void);

static void
begin(void)
{
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(NULL, NULL, NULL);
    first_call();
}

static void
start(struct context *c)
{
    static ucontext_t u;

    c->started = true;
    getcontext(&u);
    u.uc_stack = (stack_t){.ss_sp = c->stack, .ss_size = STACK_SIZE};
    makecontext(&u, begin, 0);
    setcontext(&u);
}

void
context_switch(struct context *from, struct context *to, void (*entry)(void))
{
    void *fake_stack = NULL;

    copy(from->thread_locals, __start_thread_data, SIZE_OF(thread_data));
    copy(__start_thread_data, to->thread_locals, SIZE_OF(thread_data));
    first_call = entry;
    if (__sanitizer_start_switch_fiber)
        __sanitizer_start_switch_fiber(&fake_stack, to->stack, STACK_SIZE);
    if (_setjmp(from->registers) == 0) {
        if (!to->started)
            start(to);
        _longjmp(to->registers, 1);
    }
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(fake_stack, NULL, NULL);
}
