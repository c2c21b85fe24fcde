/* SPDX-License-Identifier: BSD-3-Clause */
/* The errors that this process has returned to its clients. */
#include "plugin/io/failures.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/scoped.h"
#include "lun/paths/report.h"
#include "plugin/route/latency.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by lock */
static struct failures {
    json_int_t count;
    const char *operation, *error;
    uint64_t ms;
} last;

void
failures_note(enum lun_op op, int error)
{
    if (error == -ECANCELED || error == -ESHUTDOWN)
        return;
    SCOPED_LOCK(&lock);
    last = (struct failures){last.count + 1, latency_op_name(op),
                             strerrorname_np(-error), clock_ms()};
}

json_t *
failures_status(void)
{
    const struct failures f = LOCKED(&lock, last);

    return json_pack("{sI ss? ss? so}", "count", f.count, "operation",
                     f.operation, "error", f.error, "age_s",
                     report_age(f.ms, clock_ms()));
}
