/* SPDX-License-Identifier: BSD-3-Clause */
/* From the text of one value to a field of struct config. */
#ifndef DETOUR_CONFIG_VALUE_H
#define DETOUR_CONFIG_VALUE_H

#include "common/config/config_parts.h"

/* One value on its way: e, into what k describes. */
struct config_reading {
    struct config_draft *d;
    const struct config_entry *e;
    const struct config_key *k;
    void *object; /* the struct that k->offset counts from */
};

/* config_value_* - read one.
 *
 * r->object is unchanged, but for the memory of lists, after a mistake (which
 * is told).
 *
 * owns:    strings and lists belong to r->object then
 */
typedef void config_value(const struct config_reading *r);

/* The names of an enum's values, in its order. */
struct config_choices {
    const char *words[4]; /* NULL ends them */
    const char *wrong;    /* what any other word is: "neither pr nor drain" */
};

struct config_key {
    const char *name;
    config_value *read;
    size_t offset;     /* of the field; lists know their fields themselves */
    unsigned min, max; /* of numbers, and of times in ms */
    bool required;
    const struct config_choices *choices;
};

config_value config_value_word;      /* char *: no blanks */
config_value config_value_path;      /* char *: begins with '/' */
config_value config_value_device;    /* char * */
config_value config_value_initiator; /* char * */
config_value config_value_number;    /* unsigned */
config_value config_value_port;      /* uint16_t */
config_value config_value_time;      /* unsigned, ms */
config_value config_value_bool;      /* bool */
config_value config_value_choice;    /* an enum */
config_value config_value_self;      /* object is a struct config */
config_value config_value_addresses; /* object is a struct config_host */
config_value config_value_hosts;     /* object is a struct config_lun */

/* config_keys - the keys that a section of this kind may have; the last has no
 * name. */
const struct config_key *config_keys(const char *kind);

/* config_choice - the index of word, in any case of letters; or -1. */
int config_choice(const struct config_choices *c, const char *word);

/* config_value_is_name - may a cluster, host or LUN have this name? */
bool config_value_is_name(const char *name);

#endif
