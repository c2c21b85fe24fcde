/* SPDX-License-Identifier: BSD-3-Clause */
/* The trace: the simulator's events, and the product's log and output. */
#include <stdarg.h>
#include <unistd.h>

#include "common/log.h"
#include "common/rules.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/os/sched.h"
#include "tests/sim/story.h"

unsigned trace_level;
static uint64_t hash;

static void
add_line(bool hashed, const char *format, va_list ap)
{
    int error = errno;
    char text[800];

    vsnprintf(text, sizeof text, format, ap);
    for (const char *c = text; hashed && *c; c++)
        hash = (hash ^ (uint8_t)*c ^ now) * 0x100000001B3;
    if (trace_level > 0)
        dprintf(STDOUT_FILENO, "%8.3f %-11s %s\n",
                seconds(now) - seconds(STORY_START), current->name, text);
    errno = error;
}

#define ADD_LINE(hashed, format)                                               \
    do {                                                                       \
        va_list ap;                                                            \
        va_start(ap, format);                                                  \
        add_line(hashed, format, ap);                                          \
        va_end(ap);                                                            \
    } while (0)

void
trace(const char *format, ...)
{
    ADD_LINE(true, format);
}

void
trace_print(const char *format, ...)
{
    ADD_LINE(false, format);
}

REPLACE(void, log_error, const char *format, ...)
{
    ADD_LINE(true, format);
}

REPLACE(void, log_warning, const char *format, ...)
{
    ADD_LINE(true, format);
}

REPLACE(void, log_info, const char *format, ...)
{
    ADD_LINE(true, format);
}

REPLACE(void, log_debug, const char *format, ...)
{
    if (trace_level > 1)
        ADD_LINE(false, format);
}

#ifdef DETOUR_RULES
REPLACE(void, rule_check, bool holds, const char *file, int line,
        const char *condition)
{
    /* Without a rule, the harm itself is to be found. */
    if (!holds && !*(getenv("DETOUR_LEAVE_OUT") ?: ""))
        judge_fail(CRASH, "INVARIANT at %s:%d: %s", file, line, condition);
}
#endif

static ssize_t
take_output(void *cookie UNUSED, const char *text, size_t size)
{
    for (const char *end, *at = text; at < text + size; at = end + 1) {
        end = memchr(at, '\n', (size_t)(text + size - at)) ?: text + size;
        judge_advice(at, (size_t)(end - at));
        if (!current->quiet || trace_level > 1)
            trace_print("| %.*s", (int)(end - at), at);
    }
    return (ssize_t)size;
}

void
trace_start(void)
{
    stdout = stderr =
        fopencookie(NULL, "w", (cookie_io_functions_t){.write = take_output});
    setlinebuf(stdout);
}

uint64_t
trace_hash(void)
{
    return hash;
}
