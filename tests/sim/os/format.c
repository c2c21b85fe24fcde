/* SPDX-License-Identifier: BSD-3-Clause */
/* A short cut for snprintf(), which would take a quarter of the CPU time.  The
 * product mostly joins strings to paths in /sys. */
#include "tests/sim/base.h"

/* returns: -1 unless the format has only %s and %u, and the result fits */
static int
format_simply(char *to, size_t size, const char *format, va_list ap)
{
    size_t n = 0;

    for (const char *f = format; *f && n < size; f++) {
        char digits[12] = "", *digit = &digits[sizeof digits - 1];
        const char *text = NULL;

        if (*f != '%') {
            to[n++] = *f;
            continue;
        }
        if (*++f == 's')
            text = va_arg(ap, const char *);
        else if (*f == 'u')
            for (unsigned u = va_arg(ap, unsigned); u || !text; u /= 10) {
                *--digit = (char)('0' + u % 10);
                text = digit;
            }
        if (!text)
            return -1;
        while (*text && n < size)
            to[n++] = *text++;
    }
    if (n >= size)
        return -1;
    to[n] = '\0';
    return (int)n;
}

REPLACE(int, vsnprintf, char *to, size_t size, const char *format, va_list ap)
{
    va_list copy;
    int n;

    va_copy(copy, ap);
    n = format_simply(to, size, format, copy);
    va_end(copy);
    return n >= 0 ? n : vsnprintf(to, size, format, ap);
}

REPLACE(int, snprintf, char *to, size_t size, const char *format, ...)
{
    va_list ap;
    int n;

    va_start(ap, format);
    n = __wrap_vsnprintf(to, size, format, ap);
    va_end(ap);
    return n;
}
