/* SPDX-License-Identifier: BSD-3-Clause */
/* Which key each path of this host has.  Pure functions. */
#ifndef DETOUR_LUN_BLOCK_KEY_TABLE_H
#define DETOUR_LUN_BLOCK_KEY_TABLE_H

#include "lun/block/base/path_set.h"
#include "lun/keys/ledger.h"

enum key_link {
    KEY_LINK_DOWN,
    /* Linux queues its commands, and has not repeated them on another path. */
    KEY_LINK_BLOCKED,
    KEY_LINK_UP,
};

enum key_holding {
    KEY_HOLDS_UNKNOWN,
    KEY_HOLDS_KEY,
    KEY_HOLDS_NONE,
    /* The port refused to register.  That alone is no fault: one that is
     * starting or standing by gets no writes. */
    KEY_HOLDS_REFUSED,
};

struct key_path {
    /* from Linux */
    char name[SYSFS_NAME_MAX]; /* "": the device itself, as with NVMe */
    enum key_link link;
    bool in_use;   /* dm-multipath sends writes there */
    /* Its disk is running, so the initiator has ended each command that Linux has
     * returned.  That holds even if dm-multipath has failed it. */
    bool logged_in;
    bool keeps_login; /* ports_keep_login: running again may not show that */
    uint64_t ports; /* ports_of_disk; only during a registration */

    /* from the array's answers */
    enum key_holding holds;
    bool visited; /* it has had the command of the present state */
};

struct key_table {
    uint64_t key; /* that KEY_HOLDS_KEY stands for */
    size_t n;
    struct key_path paths[LUN_PATH_MAX];
};

/* This host's registrations in one reading.  The array does not say which path
 * has which of them. */
struct key_listing {
    uint64_t key; /* of the host's last epoch; 0: it has none yet */
    size_t with_key, total;
    size_t n;
    uint64_t keys[LUN_PATH_MAX]; /* each of them once */
    bool reserved, usable;       /* as in lun_keys */
};

/* key_table_follow - take the paths and their states from now.  A path keeps
 * what is known of its key for as long as Linux has its disk. */
void key_table_follow(struct key_table *t, const struct key_table *now);

/* key_table_find - NULL: there is no such path. */
struct key_path *key_table_find(struct key_table *t, const char *name);

/* key_table_count - the paths whose link is at least that good. */
size_t key_table_count(const struct key_table *t, enum key_link link);

/* key_table_clear - the paths that are up and logged in. */
size_t key_table_clear(const struct key_table *t);

/* key_table_ports - of all paths. */
struct ledger_paths key_table_ports(const struct key_table *t);

/* key_table_has_logins - are there paths, and is each of them logged in? */
bool key_table_has_logins(const struct key_table *t,
                          const struct ledger_paths *paths);

/* key_listing_of - the registrations of that host; key is its last epoch's. */
struct key_listing key_listing_of(const struct lun_keys *keys, unsigned cluster,
                                  unsigned host, uint64_t key);

#endif
