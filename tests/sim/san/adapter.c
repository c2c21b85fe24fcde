/* SPDX-License-Identifier: BSD-3-Clause */
/* Linux's SCSI error handler: scsi_eh_ready_devs() in drivers/scsi/scsi_error.c. */
#include "tests/sim/san/adapter.h"

#include "tests/sim/san/array.h"

#define ISCSI_RESET_TIMEOUT (30 * SECOND)
#define FC_RESET_TIMEOUT    (60 * SECOND) /* of lpfc */
#define TEST_TIMEOUT        (10 * SECOND)
#define HOST_RESET_SETTLE   (10 * SECOND)

/* A host has two HBA ports.  With more paths, one port reaches both controllers. */
struct adapter *
adapter_of(const struct path *p)
{
    static struct adapter adapters[HOSTS_MAX][PATHS_MAX][2];
    unsigned number = site_has_fc() && site.paths > 2 ? p->index / 2 : p->index;

    return &adapters[p->host->index][number][p->side == CONTROL];
}

void
adapter_await(const struct path *p)
{
    const struct adapter *a = adapter_of(p);

    while (adapter_is_stopped(a))
        wait_on(a, NEVER);
}

/* returns: false if the transport has given the path up */
static bool
await_transport(const struct path *p)
{
    while (p->state == PATH_BLOCKED)
        wait_on(p, NEVER);
    return p->state == PATH_RUNNING;
}

/* A command that passes the stopped adapter.  returns: was it answered? */
static bool
ask(struct path *p, const struct command *c, uint64_t timeout)
{
    struct task *t = array_submit(p, c);
    bool in_time = path_await(t, &t->answered, now + timeout);
    bool answered = in_time && task_is_connected(t);

    if (!in_time && c->op == OP_RESET && !site_has_fc())
        path_break(p);
    else if (!in_time && c->op == OP_TEST)
        array_abort_task(t);
    task_put(t);
    return answered;
}

static bool
reset(struct path *p, const struct command *c)
{
    if (site_has_fc())
        return await_transport(p) && ask(p, c, FC_RESET_TIMEOUT);
    return p->state == PATH_RUNNING && ask(p, c, ISCSI_RESET_TIMEOUT);
}

bool
adapter_reset_lun(struct path *p, unsigned lun)
{
    struct adapter *a = adapter_of(p);
    bool done;

    kernel_enter();
    a->resetting = true;
    done = reset(p, &(struct command){.op = OP_RESET, .lun = lun});
    a->resetting = false;
    wake(a);
    kernel_leave();
    return done;
}

/* A disk that its transport has given up needs no further step. */
static bool
is_settled(struct path *p, unsigned lun)
{
    struct command test = {OP_TEST, lun, .by_kernel = true};

    while (await_transport(p)) {
        unsigned connection = p->connection;

        if (ask(p, &test, TEST_TIMEOUT))
            return true;
        if (connection == p->connection)
            return false;
    }
    return true;
}

static void
reset_hba(const struct path *failed)
{
    EACH_PATH_OF(p, failed->host, failed->side) {
        if (adapter_of(p) != adapter_of(failed))
            continue;
        p->logged_in = false;
        path_break(p);
    }
    sleep_for(HOST_RESET_SETTLE);
}

/* It counts as a LUN RESET of each LUN. */
static bool
reset_target(struct path *p)
{
    EACH_LUN_OF(lun, p->side) {
        if (!reset(p, &(struct command){OP_RESET, lun, .by_kernel = true}))
            return false;
    }
    return true;
}

static void
recover_disk(struct path *p, unsigned lun)
{
    struct command c = {OP_RESET, lun, .by_kernel = true};
    bool was_reset = false;

    for (unsigned step = 0; step < 2; step++) {
        was_reset = step == 0 ? reset(p, &c) : reset_target(p);
        if (was_reset && is_settled(p, lun))
            return;
    }
    if (site_has_fc() && p->state == PATH_RUNNING)
        reset_hba(p);
    if ((site_has_fc() || !was_reset) && is_settled(p, lun))
        return;
    path_trace(p, "error recovery takes %s offline", p->names[lun]);
    p->in_map[lun].offline = true;
}

/* The thread of the first failed command stands for the handler's. */
void
adapter_recover(struct path *p, unsigned lun)
{
    struct adapter *a = adapter_of(p);

    a->failed_paths[lun] |= BIT(p->index);
    if (a->failed++) {
        wake(&a->busy);
        for (unsigned before = a->recoveries; a->recoveries == before;)
            wait_on(a, NEVER);
        return;
    }
    path_trace(p, "error recovery stops the adapter of %s", p->names[lun]);
    while (a->failed < a->busy)
        wait_on(&a->busy, NEVER);
    EACH_PATH_OF(each, p->host, p->side) {
        EACH_LUN_OF(n, p->side) {
            if (a->failed_paths[n] & BIT(each->index))
                recover_disk(each, n);
        }
    }
    a->failed = 0;
    memset(a->failed_paths, 0, sizeof a->failed_paths);
    a->recoveries++;
    wake(a);
}
