/* SPDX-License-Identifier: BSD-3-Clause */
/* VMs: their requests, and where they run. */
#ifndef DETOUR_TESTS_SIM_VM_H
#define DETOUR_TESTS_SIM_VM_H

#include "lun/buffers.h"
#include "plugin/io/loop.h"
#include "tests/sim/host.h"

#define BURST_WRITES 200

struct vm_request {
    struct loop_request loop;
    struct vm *vm;
    enum {
        REQUEST_FREE,
        REQUEST_NEW,
        REQUEST_SENT
    } state;
    struct request request;
    struct stamp stamp; /* what it writes, or the least that it must find */
    uint64_t lot;       /* until a kernel has taken it */
    uint64_t began;
    unsigned aborted; /* by fences, although the array was working on it */
    char *data;       /* room for the near cells */
};

/* One run of a VM, until it is killed.  Never freed. */
struct vm {
    struct volume *volume;
    struct service *plugin;
    struct twin *twin;
    uint64_t last_lot; /* counts the requests that its guest has drawn */
    bool idle, killed;
    bool paused;            /* for a migration: it sends no new request */
    enum fault_kind fate;   /* how its host has lost power */
    struct process *server; /* the process that it is connected to */
    uint64_t opened;        /* when it first was; 0: not yet */
    struct buffers buffers; /* of its front end */
    unsigned loops;         /* that serve it in that process so far */
    struct file *doorbells[LOOPS_MAX];
    struct flush_client client;
    uint64_t owed_error;   /* a flush that begins later must fail; 0: none */
    uint64_t wrote;        /* when its last successful write began */
    uint64_t flush_failed; /* its last error */
    unsigned flush_errors; /* those in flight together count once */
    uint64_t burst_until;
    unsigned nrequests; /* site.depth, and then those for slow sectors */
    struct vm_request requests[];
};

/* The latest run of each. */
extern struct vm *vms[HOSTS_MAX * PLUGINS_MAX];

#define EACH_VM(v)                                                             \
    for (struct vm **at_ = vms, *v; at_ < vms + COUNT(vms) && (v = *at_); at_++)
#define EACH_REQUEST(r, v)                                                     \
    for (struct vm_request *r = (v)->requests;                                 \
         r < (v)->requests + (v)->nrequests; r++)

/* vm_start - run a VM on this volume. */
void vm_start(struct volume *volume, struct service *plugin);

/* vm_connect_all - a new plugin process serves its VMs.  They send their
 * unanswered requests again. */
void vm_connect_all(struct service *plugin);

/* vm_hurry - every busy VM sends a request now. */
void vm_hurry(void);

/* vm_burst - on each of this set of LUNs, one VM of the host sends BURST_WRITES
 * slow writes, and replaces those that complete before that time. */
void vm_burst(const struct host *h, uint64_t luns, uint64_t until);

/* vm_write_slow_block - likewise, one VM writes the sector after those. */
void vm_write_slow_block(const struct host *h, uint64_t luns);

/* vm_write_time, vm_zero_time - what the array needs beyond its latency. */
uint64_t vm_write_time(const struct stamp *s);
uint64_t vm_zero_time(uint64_t bytes);

/* vm_take_lot - that of the request for which c is the first command; or 0. */
uint64_t vm_take_lot(const struct command *c);

/* ---- manager.c ---- */

/* vm_may_start - run detourctl gone on h, for a host's name or "--any". */
bool vm_may_start(struct host *h, const char *about, unsigned wait_s);

/* vm_lose_host - restart the VMs of a host that has lost power. */
void vm_lose_host(struct host *h, enum fault_kind how);

/* vm_kill - kill one of the host's VMs, and restart it. */
void vm_kill(struct host *h);

/* vm_migrate - move one of them as a live migration does: after its last
 * request, and without a question to detour.  false: none has moved in time. */
bool vm_migrate(struct host *h, uint64_t until);

#endif
