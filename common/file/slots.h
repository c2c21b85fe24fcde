/* SPDX-License-Identifier: BSD-3-Clause */
/* A small text in a file that is never without one, whatever happens. */
#ifndef DETOUR_LUN_SLOTS_H
#define DETOUR_LUN_SLOTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The file has two slots, each "NAME SEQUENCE CRC32\n", the text, zero bytes.
 * They are allocated when it is made and written in turn, so that saving works
 * on a full disk (or see ballast.h), and a torn write leaves the older slot. */
struct slots_kind {
    const char *name;
    size_t size; /* of a slot: whole blocks of 4 KiB */
};

/* slots_make - path appears, complete and on disk, in the place of what is
 * there, or else not when something is there already (which is fine). */
[[nodiscard]] int slots_make(const char *path, const char *folder,
                             const struct slots_kind *kind, const char *text,
                             bool replace);

/* slots_load - what was saved last, and its sequence for the next slots_save.
 *
 * errors:  NULL and errno: EUCLEAN neither slot is good
 * owns:    free() it
 */
char *slots_load(int fd, const struct slots_kind *kind, uint64_t *sequence);

/* slots_peek - the same without a sync, so the text may not be on disk yet. */
char *slots_peek(int fd, const struct slots_kind *kind, uint64_t *sequence);

/* slots_read - slots_load of the file at path; ENOENT: there is none. */
char *slots_read(const char *path, const struct slots_kind *kind);

/* slots_save - on disk when it returns 0; else what was saved before counts.
 *
 * sequence: one more than that of the last one that was saved
 * errors:   -errno; -EOVERFLOW: the text is too long
 */
[[nodiscard]] int slots_save(int fd, const struct slots_kind *kind,
                             uint64_t sequence, const char *text);

/* slots_sum - CRC-32 of IEEE 802.3. */
uint32_t slots_sum(const char *text);

/* slots_sync_folder - names that were made in it are on disk; or -errno. */
[[nodiscard]] int slots_sync_folder(const char *folder);

/* slots_path - STATEDIR/LUN@.SUFFIX, a file that all processes of the host
 * share.  No client's state file has an '@' in its name.
 *
 * shapes:  path has room for PATH_MAX bytes
 * errors:  -ENAMETOOLONG
 */
int slots_path(char *path, const char *statedir, const char *lun,
               const char *suffix);

#endif
