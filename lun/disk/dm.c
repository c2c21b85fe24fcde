/* SPDX-License-Identifier: BSD-3-Clause */
/* A dm-multipath map as the kernel has it: its paths, and whether it queues. */
#include "lun/disk/dm.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/dm-ioctl.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/digits.h"
#include "common/scoped.h"

#define CONTROL "/dev/mapper/control"
#define ROOM    16384 /* a path takes some 40 bytes of it */

/* ---- the two lines ----------------------------------------------- */

/* The next word of what is left of a line, which begins behind it then; NULL,
 * and so is the line from then on: it is not as it should be. */
static const char *
take_word(const char **line)
{
    const char *word = *line ? *line + strspn(*line, " ") : "";
    size_t len = strcspn(word, " ");

    *line = len > 0 ? word + len : NULL;
    return *line ? word : NULL;
}

static void
skip_words(const char **line, unsigned n)
{
    while (n-- > 0 && take_word(line))
        ;
}

static unsigned
take_number(const char **line)
{
    const char *word = take_word(line);
    uint64_t n;

    if (word && !digits_parse(word, (size_t)(*line - word), UINT_MAX, &n))
        return (unsigned)n;
    *line = NULL;
    return 0;
}

/* A letter by itself, one of those allowed. */
static char
take_letter(const char **line, const char *allowed)
{
    const char *word = take_word(line);

    if (word && *line == word + 1 && strchr(allowed, *word))
        return *word;
    *line = NULL;
    return '\0';
}

/* "8:16" */
static dev_t
take_dev(const char **line)
{
    const char *word = take_word(line);
    unsigned ma, mi;
    int used = 0;

    if (word && sscanf(word, "%u:%u%n", &ma, &mi, &used) == 2 &&
        *line == word + used)
        return makedev(ma, mi);
    *line = NULL;
    return 0;
}

/* "8:16 A 3", and what the selector says of it. */
static void
take_path(const char **line, struct dm_path p, unsigned nargs, struct dm_map *m)
{
    p.dev = take_dev(line);
    p.active = take_letter(line, "AF") == 'A';
    p.failures = take_number(line);
    skip_words(line, nargs);
    if (*line && m->npaths < LUN_PATH_MAX)
        m->paths[m->npaths++] = p;
}

/* "A 0 2 1": state, what the selector says of the group, paths, and words
 * for each of them. */
static void
take_group(const char **line, unsigned group, struct dm_map *m)
{
    struct dm_path p = {.group = group};
    unsigned npaths, nargs;

    p.spare = take_letter(line, "ADE") != 'A';
    skip_words(line, take_number(line));
    npaths = take_number(line);
    nargs = take_number(line);
    while (*line && npaths-- > 0)
        take_path(line, p, nargs, m);
}

int
dm_parse_status(const char *text, struct dm_map *m)
{
    unsigned groups;

    m->npaths = 0;
    skip_words(&text, take_number(&text)); /* features */
    skip_words(&text, take_number(&text)); /* hardware handler */
    groups = take_number(&text);
    take_number(&text); /* the group in use */
    for (unsigned g = 1; text && g <= groups; g++)
        take_group(&text, g, m);
    if (text)
        return 0;
    m->npaths = 0;
    return -EBADMSG;
}

int
dm_parse_table(const char *text, struct dm_map *m)
{
    static const char queue[] = "queue_if_no_path";
    unsigned features = take_number(&text);

    m->queues = false;
    while (text && features-- > 0) {
        const char *word = take_word(&text);

        m->queues |= word && (size_t)(text - word) == strlen(queue) &&
                     strncmp(word, queue, strlen(queue)) == 0;
    }
    if (!text)
        m->queues = false;
    return text ? 0 : -EBADMSG;
}

/* ---- ioctls ------------------------------------------------------ */

union message {
    struct dm_ioctl io;
    char room[ROOM];
};

static int
talk(union message *u, dev_t dev, unsigned long request, unsigned flags)
{
    SCOPED_FD fd = open(CONTROL, O_RDWR | O_CLOEXEC);

    if (fd < 0)
        return -errno;
    u->io.version[0] = DM_VERSION_MAJOR;
    u->io.data_size = sizeof *u;
    u->io.data_start = sizeof u->io;
    u->io.flags = flags;
    u->io.dev = dev; /* glibc's numbers are the kernel's "huge" ones */
    if (ioctl(fd, request, u) < 0)
        return -errno;
    return u->io.flags & DM_BUFFER_FULL_FLAG ? -EMSGSIZE : 0;
}

/* The line of the map's one target, if it is of this type. */
static int
read_line(dev_t dev, const char *type, unsigned flags, union message *u,
          const char **line)
{
    const struct dm_target_spec *t;
    int err;

    memset(u, 0, sizeof *u);
    err = talk(u, dev, DM_TABLE_STATUS, flags | DM_NOFLUSH_FLAG);
    if (err)
        return err;
    if (u->io.target_count != 1 || u->io.data_start + sizeof *t >= sizeof *u)
        return -ENODEV;
    u->room[sizeof *u - 1] = '\0';
    t = (const void *)(u->room + u->io.data_start);
    if (strncmp(t->target_type, type, sizeof t->target_type) != 0)
        return -ENODEV;
    *line = (const char *)(t + 1);
    return 0;
}

int
dm_read(dev_t dev, struct dm_map *m)
{
    const char *line;
    union message u;
    int err;

    *m = (struct dm_map){.npaths = 0};
    err = read_line(dev, "multipath", DM_STATUS_TABLE_FLAG, &u, &line);
    if (!err)
        err = dm_parse_table(line, m);
    if (!err)
        err = read_line(dev, "multipath", 0, &u, &line);
    if (!err)
        err = dm_parse_status(line, m);
    if (!err)
        snprintf(m->name, sizeof m->name, "%.*s", DM_NAME_LEN - 1, u.io.name);
    return err;
}

int
dm_read_start(dev_t dev, uint64_t *start)
{
    unsigned long long sectors;
    const char *line;
    union message u;
    int err = read_line(dev, "linear", DM_STATUS_TABLE_FLAG, &u, &line);

    if (err)
        return err;
    if (sscanf(line, "%*u:%*u %llu", &sectors) != 1)
        return -EBADMSG;
    *start = sectors * 512;
    return 0;
}

static int
send_message(dev_t dev, const char *text)
{
    union message u;

    memset(&u, 0, sizeof u);
    memcpy(u.room + sizeof u.io + offsetof(struct dm_target_msg, message), text,
           strlen(text) + 1);
    return talk(&u, dev, DM_TARGET_MSG, 0);
}

int
dm_fail_queued(dev_t dev)
{
    return send_message(dev, "fail_if_no_path");
}

int
dm_fail_path(dev_t dev, dev_t path)
{
    char text[48];

    snprintf(text, sizeof text, "fail_path %u:%u", major(path), minor(path));
    return send_message(dev, text);
}
