/* SPDX-License-Identifier: BSD-3-Clause */
/* Configurations in files of their own, and memory that can run out. */
#ifndef DETOUR_TESTS_CONFIG_FILES_H
#define DETOUR_TESTS_CONFIG_FILES_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/config/config.h"
#include "common/timers.h"

static char dir[64];
static char *told; /* what config_load wrote on errors */
static struct config *(*loader)(const char *, FILE *) = config_load;

/* ---- memory that can run out ------------------------------------------- */

static long allocations_left = -1; /* -1: without end */

static inline bool
out_of_memory(void)
{
    if (allocations_left < 0)
        return false;
    if (allocations_left == 0)
        return true;
    allocations_left--;
    return false;
}

void *__real_calloc(size_t n, size_t size);
void *__real_realloc(void *p, size_t size);
void *__real_reallocarray(void *p, size_t n, size_t size);
char *__real_strdup(const char *s);
void *__wrap_calloc(size_t n, size_t size);
void *__wrap_realloc(void *p, size_t size);
void *__wrap_reallocarray(void *p, size_t n, size_t size);
char *__wrap_strdup(const char *s);

void *
__wrap_calloc(size_t n, size_t size)
{
    return out_of_memory() ? NULL : __real_calloc(n, size);
}

void *
__wrap_realloc(void *p, size_t size)
{
    return out_of_memory() ? NULL : __real_realloc(p, size);
}

void *
__wrap_reallocarray(void *p, size_t n, size_t size)
{
    return out_of_memory() ? NULL : __real_reallocarray(p, n, size);
}

char *
__wrap_strdup(const char *s)
{
    return out_of_memory() ? NULL : __real_strdup(s);
}

/* ---- files ------------------------------------------------------------- */

static inline const char *
path_in_dir(const char *name)
{
    static char path[128];

    snprintf(path, sizeof(path), "%s/%s", dir, name);
    return path;
}

static inline void
put_file(const char *name, const char *text, size_t len, mode_t mode)
{
    FILE *f = fopen(path_in_dir(name), "w");

    assert_non_null(f);
    assert_int_equal(fwrite(text, 1, len, f), len);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(path_in_dir(name), mode), 0);
}

/* Load text, in which each '$' stands for the test's folder. */
static inline struct config *
load(const char *text)
{
    char *full = NULL;
    size_t len = 0;
    FILE *f = open_memstream(&full, &len);
    struct config *c;
    int saved;

    for (; *text; text++)
        if (*text == '$')
            fputs(dir, f);
        else
            fputc(*text, f);
    fclose(f);
    put_file("conf", full, len, 0644);
    free(full);
    free(told);
    told = NULL;
    f = open_memstream(&told, &len);
    c = loader(path_in_dir("conf"), f);
    saved = errno;
    fclose(f);
    errno = saved;
    return c;
}

static inline unsigned
lines_told(void)
{
    unsigned n = 0;

    for (const char *c = told; *c; c++)
        n += *c == '\n';
    return n;
}

/* text has exactly one mistake, in that line (0: none), said like that. */
static inline void
assert_mistake(const char *text, unsigned line, const char *words)
{
    char where[256];

    errno = 0;
    assert_null(load(text));
    assert_int_equal(errno, EINVAL);
    if (line)
        snprintf(where, sizeof(where), "%s:%u: ", path_in_dir("conf"), line);
    else
        snprintf(where, sizeof(where), "%s: ", path_in_dir("conf"));
    if (strncmp(told, where, strlen(where)) != 0 || !strstr(told, words) ||
        lines_told() != 1)
        fail_msg("expected line %u '%s', told: %s", line, words, told);
}

static inline void
assert_good(const char *text)
{
    struct config *c = load(text);

    if (!c)
        fail_msg("%s", told);
    assert_string_equal(told, "");
    config_destroy(c);
}

/* A good file in parts; LUN is its last section, which begins in line 17. */
#define CLUSTER "[cluster]\nname = prod\nnumber = 7\n"
#define HOST_A  "[host a]\nnumber = 1\naddress = 10.0.0.1, fd00::1\n"
#define HOST_B  "[host b]\nnumber = 2\naddress = 10.0.0.2\nport = 4000\n"
#define SELF                                                                   \
    "[self]\nhost = a\nca = $/ca\ncert = $/cert\nkey = $/key\nrundir = $\n"
#define HEAD CLUSTER HOST_A HOST_B SELF
#define LUN  "[lun vm1]\ndevice = /dev/mapper/x\n"
#define GOOD HEAD LUN

/* ---- mistakes ------------------------------------------------------------ */

struct mistake {
    const char *text;
    unsigned line;
    const char *words;
};

static inline void
assert_mistakes(const struct mistake *m, size_t n)
{
    for (size_t i = 0; i < n; i++)
        assert_mistake(m[i].text, m[i].line, m[i].words);
}

#define ASSERT_MISTAKES(m) assert_mistakes(m, sizeof(m) / sizeof(*(m)))

/* ---- setup --------------------------------------------------------------- */

static inline int
make_files(void **state)
{
    (void)state;
    strcpy(dir, "/tmp/test_config.XXXXXX");
    if (!mkdtemp(dir))
        return -1;
    put_file("ca", "", 0, 0644);
    put_file("cert", "", 0, 0644);
    put_file("key", "", 0, 0640);
    put_file("open", "", 0, 0644);
    put_file("secret", "geheim", 6, 0600);
    return 0;
}

static inline int
remove_files(void **state)
{
    static const char *const names[] = {"ca",   "cert", "key",   "open",
                                        "conf", "nul",  "secret"};

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        unlink(path_in_dir(names[i]));
    free(told);
    return rmdir(dir);
}

#endif
