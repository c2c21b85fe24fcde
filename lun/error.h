/* SPDX-License-Identifier: BSD-3-Clause */
/* What an I/O error means for the route: docs/internals/design.md section 8. */
#ifndef DETOUR_LUN_ERROR_H
#define DETOUR_LUN_ERROR_H

#include <stdbool.h>
#include <stdint.h>

enum lun_class {
    LUN_CLASS_OK,
    LUN_CLASS_PATH,    /* may be the path's: try another route */
    LUN_CLASS_FENCED,  /* reservation conflict: we were cut off */
    LUN_CLASS_LUN,     /* the LUN itself says so */
    LUN_CLASS_REQUEST, /* the request is wrong */
};

/* lun_error_class - the class of -errno (0 is OK).
 *
 * An errno that is not listed is LUN_CLASS_PATH, since that loses nothing.
 *
 * source:  Linux block/blk-core.c blk_errors[], design.md section 8
 */
enum lun_class lun_error_class(int error);

/* lun_error_doubtful - may the LUN itself have said this LUN_CLASS_PATH error?
 *
 * True for EIO and its like.  False for what only a path, or our own host,
 * says.
 */
bool lun_error_doubtful(int error);

/* No single block decides whether the paths work: so many are tried. */
#define LUN_TEST_BLOCKS 3

/* lun_test_offset - where the nth of them is: the first block, then blocks in
 * the middle and in the last quarter of a LUN of size bytes.
 *
 * returns: a multiple of 64 KiB, and so of every block size */
uint64_t lun_test_offset(unsigned n, uint64_t size);

#endif
