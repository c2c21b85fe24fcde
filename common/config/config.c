/* SPDX-License-Identifier: BSD-3-Clause */
/* Loads, looks up and frees a configuration. */
#include "common/config/config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_parts.h"
#include "common/config/config_show.h"
#include "common/config/config_text.h"

/* From a file to a configuration; -errno, -EINVAL for mistakes. */
static int
load(struct config_draft *d)
{
    if (config_file_read(d->f) < 0)
        return d->f->error;
    config_read(d);
    if (d->f->error)
        return d->f->error;
    config_check(d);
    return d->f->mistakes ? -EINVAL : 0;
}

struct how {
    enum config_files files;
    const char *lun; /* with CONFIG_FILES_LUN */
    FILE *shown;     /* where all that is found is written; or NULL */
    bool *faulty;    /* if not NULL, a file with mistakes is returned too */
};

static struct config *
load_file(const char *file, FILE *errors, struct how how)
{
    struct config_file text = {.path = file, .errors = errors};
    struct config *c = calloc(1, sizeof(*c));
    struct config_draft d = {
        .c = c, .f = &text, .files = how.files, .lun = how.lun};
    int r = c && (c->file = strdup(file)) ? load(&d) : -ENOMEM;

    if (r == 0 && how.shown)
        config_show(c, &text, how.shown);
    if (how.faulty && text.mistakes && !text.error) {
        *how.faulty = true;
        r = 0;
    }
    config_file_fini(&text);
    if (r == 0)
        return c;
    if (errors && r == -EFBIG)
        fprintf(errors, "%s: larger than %u KiB: is it the right file?\n", file,
                CONFIG_TEXT_MAX / 1024);
    else if (errors && (!text.mistakes || r != -EINVAL))
        fprintf(errors, "%s: %s\n", file, strerror(-r));
    config_destroy(c);
    errno = -r;
    return NULL;
}

struct config *
config_load(const char *file, FILE *errors)
{
    return load_file(file, errors, (struct how){.files = CONFIG_FILES_OWN});
}

struct config *
config_load_health(const char *file, FILE *errors)
{
    return load_file(file, errors, (struct how){.files = CONFIG_FILES_HEALTH});
}

struct config *
config_load_text(const char *file, FILE *errors)
{
    return load_file(file, errors, (struct how){.files = CONFIG_FILES_NONE});
}

struct config *
config_load_lun(const char *file, const char *lun, FILE *errors)
{
    enum config_files files = lun ? CONFIG_FILES_LUN : CONFIG_FILES_OWN;

    return load_file(file, errors, (struct how){.files = files, .lun = lun});
}

struct config *
config_load_draft(const char *file, bool *faulty)
{
    *faulty = false;
    return load_file(
        file, NULL, (struct how){.files = CONFIG_FILES_NONE, .faulty = faulty});
}

bool
config_print(const char *file, FILE *f, FILE *errors)
{
    struct config *c = load_file(
        file, errors, (struct how){.files = CONFIG_FILES_NONE, .shown = f});

    config_destroy(c);
    return c != NULL;
}

static void
free_host(struct config_host *h)
{
    for (size_t i = 0; i < h->naddresses; i++)
        free(h->addresses[i]);
    free(h->addresses);
    free(h->name);
}

static void
free_lun(struct config_lun *l)
{
    free(l->name);
    free(l->device);
    free(l->wwid);
    free(l->chap_user);
    free(l->chap_secret_file);
    free(l->initiator);
    free(l->hosts);
}

void
config_destroy(struct config *c)
{
    if (!c)
        return;
    for (size_t i = 0; i < c->nhosts; i++)
        free_host(&c->hosts[i]);
    for (size_t i = 0; i < c->nluns; i++)
        free_lun(&c->luns[i]);
    free(c->hosts);
    free(c->luns);
    free(c->file);
    free(c->cluster_name);
    free(c->rundir);
    free(c->statedir);
    free(c->ca);
    free(c->cert);
    free(c->key);
    free(c->crl);
    free_host(&c->health.at);
    free(c->health.group);
    free(c->health.ca);
    free(c->health.cert);
    free(c->health.key);
    free(c);
}

const struct config_lun *
config_lun(const struct config *c, const char *name)
{
    for (size_t i = 0; i < c->nluns; i++)
        if (strcmp(c->luns[i].name, name) == 0)
            return &c->luns[i];
    return NULL;
}

const struct config_host *
config_host(const struct config *c, const char *name)
{
    for (size_t i = 0; i < c->nhosts; i++)
        if (c->hosts[i].name && strcmp(c->hosts[i].name, name) == 0)
            return &c->hosts[i];
    return NULL;
}

bool
config_lun_has(const struct config_lun *l, const struct config_host *h)
{
    for (size_t i = 0; i < l->nhosts; i++)
        if (l->hosts[i] == h)
            return true;
    return false;
}
