/* SPDX-License-Identifier: BSD-3-Clause */
/* The list of grants.  It only grows, so readers need no lock. */
#include "lun/helper/grants.h"

#include <errno.h>
#include <grp.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/helper/message.h"
#include "common/scoped.h"

struct grant {
    const struct grant *next;
    enum grant_kind kind;
    uint64_t name;
    dev_t dev; /* these two: of GRANT_OPEN */
    ino_t inode;
    const char *text;
};

static const struct grant *_Atomic grants;
static const char *config_file, *only_lun; /* fixed after grants_init */

static struct grant
key_of(enum grant_kind kind, const char *text, const struct stat *st)
{
    struct grant key = {.kind = kind, .name = helper_name(text)};

    if (st) {
        key.dev = S_ISBLK(st->st_mode) ? st->st_rdev : st->st_dev;
        key.inode = st->st_ino;
    }
    return key;
}

static const char *
find(const struct grant *key)
{
    for (const struct grant *g = grants; g; g = g->next)
        if (g->kind == key->kind && g->name == key->name &&
            g->dev == key->dev && g->inode == key->inode)
            return g->text;
    return NULL;
}

static int
add(enum grant_kind kind, const char *text, const struct stat *st)
{
    struct grant key = key_of(kind, text ? text : "", st), *g;

    if (!text || find(&key))
        return 0;
    g = malloc(sizeof *g + strlen(text) + 1);
    if (!g)
        return -ENOMEM;
    *g = key;
    g->text = strcpy((char *)(g + 1), text);
    while (!atomic_compare_exchange_weak(&grants, &g->next, g))
        ;
    return 0;
}

static void
add_lun(const struct config_lun *l)
{
    add(GRANT_FILE, l->chap_secret_file, NULL); /* a reload checks them all */
    if (!config_lun_is_kernel(l) ||
        (only_lun && strcmp(l->name, only_lun) != 0))
        return;
    add(GRANT_READ, l->device, NULL);
    if (!l->readonly)
        add(GRANT_WRITE, l->device, NULL);
    if (l->fence == CONFIG_FENCE_PR)
        add(GRANT_FENCE, l->device, NULL);
    if (l->reconnect)
        add(GRANT_CLOSE, l->device, NULL);
}

static void
add_config(const struct config *c)
{
    const char *files[] = {c->file, c->ca, c->cert, c->key, c->crl};

    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        add(GRANT_FILE, files[i], NULL);
    add(GRANT_GROUP, c->health.group, NULL);
    for (size_t i = 0; i < c->nluns; i++)
        if (config_lun_has(&c->luns[i], c->self))
            add_lun(&c->luns[i]);
}

void
grants_init(const struct config *c, const char *lun)
{
    config_file = c->file;
    only_lun = lun;
    add_config(c);
}

static const char *
find_group(const struct grant *key)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* for getgrnam */
    const struct group *group;

    SCOPED_LOCK(&lock);
    for (const struct grant *g = grants; g; g = g->next)
        if (g->kind == GRANT_GROUP && (group = getgrnam(g->text)) &&
            group->gr_gid == key->name)
            return g->text;
    return NULL;
}

const char *
grants_find(enum grant_kind kind, uint64_t name)
{
    const struct grant key = {.kind = kind, .name = name};
    const char *(*search)(const struct grant *) =
        kind == GRANT_GROUP ? find_group : find;
    const char *text = search(&key);
    struct config *now = text ? NULL : config_load_text(config_file, NULL);

    if (!now)
        return text;
    add_config(now);
    config_destroy(now);
    return search(&key);
}

int
grants_note_open(const char *path, const struct stat *st)
{
    return add(GRANT_OPEN, path, st);
}

bool
grants_was_opened(const char *path, const struct stat *st)
{
    const struct grant key = key_of(GRANT_OPEN, path, st);

    return find(&key);
}
