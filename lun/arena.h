/* SPDX-License-Identifier: BSD-3-Clause */
/* Resident buffers of one size, in huge pages where the host has them.
 *
 * Linux pins such a buffer in one step, and it is one segment for the HBA.
 * Each buffer is either in use or idle.  A device may keep the buffer of an
 * abandoned request for ever, so the memory can outlive the arena's owner.
 *
 * threads: any */
#ifndef DETOUR_LUN_ARENA_H
#define DETOUR_LUN_ARENA_H

#include <stdbool.h>
#include <stddef.h>

struct arena;

/* arena_create - n idle buffers of at least size bytes, aligned to
 * LUN_BUFFER_ALIGN.  NULL: no memory. */
struct arena *arena_create(size_t n, size_t size);

/* arena_take - buffer number i, or NULL while it is in use.  Takes no lock.
 *
 * owns:    ended by buffers_free */
void *arena_take(struct arena *a, size_t i);

/* arena_find - the arena of a buffer in use, and its number there; or NULL. */
struct arena *arena_find(const void *buffer, size_t *i);

/* arena_return - for buffers_free.  false: buffer belongs to no arena. */
bool arena_return(const void *buffer);

/* arena_destroy - free the memory as soon as all buffers are idle.  NULL is fine. */
void arena_destroy(struct arena *a);

#endif
