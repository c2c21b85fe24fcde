/* SPDX-License-Identifier: BSD-3-Clause */
/* Memory of a process on which other memory waits. */
#ifndef DETOUR_COMMON_MEMORY_H
#define DETOUR_COMMON_MEMORY_H

#include <stddef.h>
#include <stdint.h>

/* memory_keep - be able to write for a host that is short of memory.
 *
 * A block device's pages are freed when they were written, by the process that
 * serves it.  From here on the kernel never has this thread, and those that it
 * starts, write pages in order to get memory (PR_SET_IO_FLUSHER), and what the
 * process has used stays in memory.  Without the right to either, that is left
 * out: CAP_SYS_RESOURCE, and no limit of locked memory.
 *
 * threads: before it has others
 */
void memory_keep(void);

/* memory_populate - make new memory resident.  Its content is undefined. */
void memory_populate(void *pages, size_t size);

/* memory_available - the host's MemAvailable in bytes, and at least 1; 0 if it
 * cannot be read. */
uint64_t memory_available(void);

#endif
