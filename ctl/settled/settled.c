/* SPDX-License-Identifier: BSD-3-Clause */
/* Has what a plugin's VMs had under way come to an end? */
#include "ctl/settled/settled.h"

#include "health/judge/fields.h"

bool
settled(const json_t *answer, double after_ms, bool device, char *why,
        size_t room)
{
    const json_t *queue = json_object_get(answer, "queue");
    const json_t *given_up = json_object_get(queue, "given_up");
    const json_t *suspects =
        json_object_get(json_object_get(answer, "route"), "suspects");
    double oldest_ms = field_number(queue, "oldest_inflight_ms", -1);
    double came_ms = device ? field_number(queue, "oldest_ms", -1) : 0;
    double orphans = field_number(queue, "orphans", -1);
    char names[200] = "";

    field_join(names, sizeof names, suspects);
    if (!json_is_boolean(given_up) || !json_is_array(suspects) ||
        oldest_ms < 0 || came_ms < 0 || orphans < 0)
        field_print(why, room,
                    "the plugin's release does not report its writes");
    else if (oldest_ms > after_ms)
        field_print(why, room, "a request has been in flight for %.1f s",
                    oldest_ms / 1000);
    else if (json_array_size(suspects) > 0)
        field_print(why, room, "stale writes may still arrive through %s",
                    names);
    else if (json_is_true(given_up) || orphans > 0)
        field_print(why, room, "abandoned writes may still reach the LUN");
    else if (came_ms > after_ms)
        field_print(why, room,
                    "a request to the block device has waited for %.1f s, and "
                    "will still be executed",
                    came_ms / 1000);
    else
        return true;
    return false;
}
