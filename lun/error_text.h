/* SPDX-License-Identifier: BSD-3-Clause */
/* The errors of a LUN in an administrator's words. */
#ifndef DETOUR_LUN_ERROR_TEXT_H
#define DETOUR_LUN_ERROR_TEXT_H

#include <errno.h>
#include <stdbool.h>
#include <string.h>

/* lun_error_text - like strerror(-error), but with the meaning that the block
 * layer and lun/ give to an errno.
 *
 * threads: any
 */
static inline const char *
lun_error_text(int error)
{
    const char *text = strerrordesc_np(-error);

    if (error == -ENOLINK)
        return "no working path";
    if (error == -EBADE)
        return "reservation conflict";
    if (error == -ENOKEY)
        return "the array refuses to register a path that is in use";
    if (error == -EUSERS)
        return "the array has no room for another registration";
    if (error == -ENOTRECOVERABLE)
        return "the target has not completed the abort of its writes";
    if (error == -EIDRM)
        return "it has no key to abort, and the target has no LUN RESET";
    return text ? text : "unknown error";
}

/* lun_error_is_unfenced - has lun_fence failed in a way that no LUN RESET can make
 * up for? */
static inline bool
lun_error_is_unfenced(int error)
{
    return error == -ENOTRECOVERABLE || error == -EIDRM;
}

#endif
