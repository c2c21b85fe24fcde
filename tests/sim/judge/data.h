/* SPDX-License-Identifier: BSD-3-Clause */
/* What each VM has written, and what the LUN has.
 *
 * A volume is followed in a few sectors, its cells.  The first ones are near; only
 * large zeroes and trims reach the others.  Each write has a higher version.
 */
#ifndef DETOUR_TESTS_SIM_JUDGE_DATA_H
#define DETOUR_TESTS_SIM_JUDGE_DATA_H

#include "tests/sim/base.h"
#include "tests/sim/site.h"

#define SECTOR     512UL
#define NEAR_CELLS 5
#define CELLS      8

struct service;
struct task;
struct vm_request;

struct cell {
    uint32_t acknowledged; /* the highest such version */
    uint32_t zeroed;       /* the last zero or trim that the VM has asked for */
    uint32_t sent;         /* the highest that has left the plugin */
    uint32_t stored, durable;
    /* The last zero or trim that each host's plugin and proxy have been sent. */
    uint32_t zeroed_at[HOSTS_MAX][2];
    bool is_zero;
    const struct host *writer; /* whose path has carried `stored` */
};

struct volume {
    unsigned lun;
    uint32_t version;
    struct cell cells[CELLS];
};

extern struct volume volumes[HOSTS_MAX * PLUGINS_MAX];

/* The cells of one request.  A read gets version 0 for zeroes. */
struct stamp {
    struct volume *volume;
    uint64_t offset;
    unsigned first, end;
    bool zeroes;
    uint32_t versions[CELLS];
};

/* data_stride - the bytes from one near cell to the next. */
uint64_t data_stride(void);
uint64_t data_offset(const struct volume *v, unsigned cell);

/* data_slow_offset - beyond the cells are the sectors that a burst writes.
 * data_is_slow - is it one of them? */
uint64_t data_slow_offset(const struct volume *v, unsigned n);

static inline bool
data_is_slow(const struct stamp *s)
{
    return s->first == CELLS;
}

/* data_range - the cells in a range of the LUN, without versions.
 * data_stamp - those of a write that leaves a process; no data: zeroes.
 * data_fill - the reverse. */
struct stamp data_range(uint64_t offset, uint64_t count);
struct stamp data_stamp(uint64_t offset, uint64_t count, const void *data);
void data_fill(const struct stamp *s, uint64_t offset, uint64_t count,
               void *data);

/* data_forward - the current plugin sends such a write to this proxy. */
void data_forward(const struct service *proxy, uint64_t offset, uint64_t count,
                  const void *data);

/* The array's side. */
void data_read(struct stamp *s);
void data_write(const struct task *t);
/* only: the host whose writes it covers; or NULL for all */
void data_flush(unsigned lun, const struct host *only);

/* The VM's side: a request begins, and has succeeded. */
void data_begin(struct vm_request *r);
void data_end(const struct vm_request *r);

#endif
