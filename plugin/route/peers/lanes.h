/* SPDX-License-Identifier: BSD-3-Clause */
/* Which of a session's connections carries a command.  No I/O, lock or clock.
 *
 * On a full network, a small command would wait behind all the data that is
 * queued on its connection.  So while large commands queue up and small ones
 * come too, the first connection carries only the small ones.  Otherwise all
 * commands use all connections.
 *
 * threads: any */
#ifndef DETOUR_PLUGIN_LANES_H
#define DETOUR_PLUGIN_LANES_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "common/command.h"

/* Begins as zeroes.  Each time is when that observation expires. */
struct lanes {
    _Atomic uint64_t small_ms;   /* a small command was sent */
    _Atomic uint64_t backlog_ms; /* a large one found a queue */
};

/* lanes_is_large - does it carry enough data to delay others? */
bool lanes_is_large(const struct lun_command *c);

/* lanes_choose - an index below n.  turn: spreads the commands. */
size_t lanes_choose(struct lanes *l, bool large, unsigned turn, size_t n,
                    uint64_t now_ms);

/* lanes_note_queue - a large command joins a connection whose oldest command
 * was sent at oldest_ms; 0: it has none. */
void lanes_note_queue(struct lanes *l, uint64_t oldest_ms, uint64_t now_ms);

#endif
