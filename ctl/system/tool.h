/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs one of the system's tools and collects its output. */
#ifndef DETOUR_CTL_SYSTEM_TOOL_H
#define DETOUR_CTL_SYSTEM_TOOL_H

#include <stdint.h>
#include <sys/types.h>

#define TOOL_TIMEOUT_MS 10000

#define TOOL_ARGV(...) ((const char *const[]){__VA_ARGS__, NULL})

struct tool {
    const char *const *argv; /* argv[0] is searched in PATH and the sbins */
    const char *lvm_dir;     /* LVM_SYSTEM_DIR, or NULL */
    const char *etc;         /* shown to it, read-only, as /etc; or NULL */
    int also_good;           /* an exit status that counts as success, like 0 */
};

/* tool_run - run t without input, in the C locale, for TOOL_TIMEOUT_MS at most.
 *
 * A tool that hangs in the kernel is killed and not waited for.
 *
 * returns: 0, and *text is its standard output
 * errors:  -ENOENT it is not installed; -ETIMEDOUT; -EIO it failed.  *text is
 *          then one line that names the tool and the cause
 * owns:    the caller frees *text in any case
 */
int tool_run(const struct tool *t, char **text);

/* tool_exec - in a child: become t, with these descriptors as its standard
 * output and error.  It exits with 127 if t is not installed. */
_Noreturn void tool_exec(const struct tool *t, int out, int err);

/* tool_wait - the exit status of a child, as a shell reports it.
 *
 * errors:  -ETIMEDOUT at the deadline; victim, as in kill(2), was killed
 */
int tool_wait(pid_t pid, pid_t victim, uint64_t deadline_ms);

#endif
