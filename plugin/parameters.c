/* SPDX-License-Identifier: BSD-3-Clause */
/* nbdkit's key=value parameters, and the configuration that they lead to. */
#define NBDKIT_API_VERSION 2

#include <nbdkit-plugin.h>

#include <ctype.h>
#include <limits.h>
#include <linux/virtio_blk.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/config_file.h"
#include "common/config/config_last.h"
#include "common/log.h"
#include "plugin/parameters.h"

static int
set_once(char **to, const char *key, const char *value)
{
    if (*to) {
        nbdkit_error("%s= was given twice", key);
        return -1;
    }
    *to = strdup(value);
    if (!*to)
        nbdkit_error("strdup: %m");
    return *to ? 0 : -1;
}

static int
set_path(char **to, const char *key, const char *value)
{
    char *path = nbdkit_absolute_path(value);
    int r = path ? set_once(to, key, path) : -1;

    free(path);
    return r;
}

static int
set_flag(bool *to, const char *value)
{
    int on = nbdkit_parse_bool(value);

    *to = on == 1;
    return on < 0 ? -1 : 0;
}

static int
set_range(struct parameters *p, const char *key, const char *value)
{
    struct range *r = &p->range;
    int64_t n = nbdkit_parse_size(value);
    bool twice;

    if (n < 0)
        return -1;
    if (strcmp(key, "vhost-offset") == 0) {
        twice = p->has_offset;
        p->has_offset = true;
        r->offset = (uint64_t)n;
    } else if (n == 0) {
        nbdkit_error("%s= must not be 0", key);
        return -1;
    } else if (strcmp(key, "vhost-size") == 0) {
        twice = r->size != 0;
        r->size = (uint64_t)n;
    } else {
        twice = r->partition != 0;
        r->partition = n < INT_MAX ? (unsigned)n : INT_MAX;
    }
    if (twice)
        nbdkit_error("%s= was given twice", key);
    return twice ? -1 : 0;
}

static bool
name_is_plain(const char *name)
{
    return name[0] != '\0' && strlen(name) < 64 &&
           name[strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuv"
                             "wxyz0123456789_-")] == '\0';
}

static int
set_uuid(struct range *r, const char *key, const char *value)
{
    size_t len = strspn(value, "0123456789abcdefABCDEF-");

    if (*r->uuid) {
        nbdkit_error("%s= was given twice", key);
        return -1;
    }
    if (len == 0 || len > RANGE_UUID_MAX || value[len]) {
        nbdkit_error("%s= must be a UUID as partx prints it", key);
        return -1;
    }
    for (size_t i = 0; i < len; i++)
        r->uuid[i] = (char)tolower((unsigned char)value[i]);
    return 0;
}

static int
set_serial(struct parameters *p, const char *key, const char *value)
{
    if (name_is_plain(value) && strlen(value) <= VIRTIO_BLK_ID_BYTES)
        return set_once(&p->serial, key, value);
    nbdkit_error("%s= takes up to %d letters, digits, '_' and '-'", key,
                 VIRTIO_BLK_ID_BYTES);
    return -1;
}

static int
set(struct parameters *p, const char *key, const char *value)
{
    if (strcmp(key, "lun") == 0)
        return set_once(&p->lun_name, key, value);
    if (strcmp(key, "client") == 0)
        return set_once(&p->client, key, value);
    if (strcmp(key, "config") == 0)
        return set_path(&p->file, key, value);
    if (strcmp(key, "socket") == 0)
        return set_path(&p->socket, key, value);
    if (strcmp(key, "vhost") == 0)
        return set_path(&p->vhost, key, value);
    if (strcmp(key, "vhost-topology") == 0)
        return set_flag(&p->shows_topology, value);
    if (strcmp(key, "vhost-offset") == 0 || strcmp(key, "vhost-size") == 0 ||
        strcmp(key, "vhost-partition") == 0)
        return set_range(p, key, value);
    if (strcmp(key, "vhost-partuuid") == 0)
        return set_uuid(&p->range, key, value);
    if (strcmp(key, "vhost-serial") == 0)
        return set_serial(p, key, value);
    nbdkit_error("unknown parameter '%s': see nbdkit detour --help", key);
    return -1;
}

/* Each line that config_load wrote is told by itself: warnings, if the file is
 * usable all the same. */
static void
tell_lines(char *text, bool usable)
{
    char *save = NULL;

    for (char *line = strtok_r(text, "\n", &save); line;
         line = strtok_r(NULL, "\n", &save))
        if (usable)
            log_warning("%s", line);
        else
            nbdkit_error("%s", line);
}

static void
set_entry(struct parameters *p, struct config_file *f,
          const struct config_entry *e)
{
    char key[64];

    snprintf(key, sizeof key, "%s", e->key);
    for (char *c = key; (c = strchr(c, '_'));)
        *c = '-';
    if (set(p, key, e->value) < 0)
        config_file_mistake(f, e->line, "expected a valid KEY = VALUE");
}

/* A line that is not understood is an error: a VM might get the whole LUN. */
static int
set_from_file(struct parameters *p, const char *file)
{
    char *text = NULL;
    size_t len = 0;
    struct config_file f = {
        .path = file, .errors = open_memstream(&text, &len), .flat = true};

    if (!f.errors) {
        nbdkit_error("open_memstream: %m");
        return -1;
    }
    if (config_file_read(&f) < 0 && !f.mistakes)
        config_file_mistake(&f, 0, "%s", strerror(-f.error));
    for (size_t i = 0; !f.mistakes && i < f.sections->nentries; i++)
        set_entry(p, &f, &f.sections->entries[i]);
    fclose(f.errors);
    tell_lines(text, false);
    free(text);
    config_file_fini(&f);
    return f.mistakes ? -1 : 0;
}

int
parameters_set(struct parameters *p, const char *key, const char *value)
{
    return strcmp(key, "parameters") == 0 ? set_from_file(p, value)
                                          : set(p, key, value);
}

static int
load_config(struct parameters *p)
{
    const char *file = p->file ? p->file : CONFIG_DEFAULT_FILE;
    char *text = NULL;
    size_t len = 0;
    FILE *errors = open_memstream(&text, &len);

    if (!errors) {
        nbdkit_error("open_memstream: %m");
        return -1;
    }
    p->config = config_last_serve(file, p->lun_name, errors);
    fclose(errors);
    tell_lines(text, p->config != NULL);
    if (!p->config)
        nbdkit_error("%s: invalid configuration: see the errors above", file);
    free(text);
    return p->config ? 0 : -1;
}

/* By the proxy, which is a process of this host as well, and by what lies in
 * statedir beside LUN.CLIENT. */
static bool
name_is_taken(const char *name)
{
    return strcmp(name, "proxy") == 0 || strcmp(name, "epoch") == 0 ||
           strcmp(name, "keys") == 0;
}

int
parameters_complete(struct parameters *p)
{
    if (!p->lun_name) {
        nbdkit_error("lun=NAME is required: a [lun NAME] section of the "
                     "configuration file");
        return -1;
    }
    if (!p->client && set_once(&p->client, "client", "main") < 0)
        return -1;
    if (!name_is_plain(p->client)) {
        nbdkit_error("client=%s: up to 63 letters, digits, '_' and '-'",
                     p->client);
        return -1;
    }
    if (name_is_taken(p->client)) {
        nbdkit_error("client=%s: this name is reserved; choose another",
                     p->client);
        return -1;
    }
    if ((p->has_offset || p->range.size || range_is_partition(&p->range) ||
         p->serial) &&
        !p->vhost) {
        nbdkit_error("the parameters that begin with vhost- need "
                     "vhost=; for NBD, use nbdkit's offset filter");
        return -1;
    }
    if (p->range.partition && (p->has_offset || p->range.size)) {
        nbdkit_error("vhost-partition= cannot be used with vhost-offset= or "
                     "vhost-size=");
        return -1;
    }
    if (*p->range.uuid &&
        (p->range.partition || p->has_offset || p->range.size)) {
        nbdkit_error("vhost-partuuid= cannot be used with vhost-partition=, "
                     "vhost-offset= or vhost-size=");
        return -1;
    }
    if (load_config(p) < 0)
        return -1;
    p->lun = config_lun(p->config, p->lun_name);
    if (!p->lun) {
        nbdkit_error("%s has no section [lun %s]", p->config->file,
                     p->lun_name);
        return -1;
    }
    if (!config_lun_has(p->lun, p->config->self)) {
        nbdkit_error("%s: host %s is not one of the hosts of LUN %s",
                     p->config->file, p->config->self->name, p->lun->name);
        return -1;
    }
    return 0;
}
