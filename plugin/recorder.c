/* SPDX-License-Identifier: BSD-3-Clause */
/* The recorder's thread.  Nobody waits for it, so it may wait for the disk.
 *
 * A successor cannot see how long requests have waited in the kernel or in QEMU.
 * So the thread also stamps a file in rundir each second. */
#include "plugin/recorder.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/file/shared.h"
#include "common/file/incident_file.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/paths/report.h"
#include "plugin/front/door.h"
#include "plugin/incident/incident.h"

struct stamp {
    uint64_t ran_ms; /* clock_real_ms; earlier by the wait of a request */
    struct incident incident;
};

/* fixed after recorder_init */
static const struct parameters *parameters;
static char stamp_path[PATH_MAX], file_path[PATH_MAX];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool running; /* guarded by lock, which is held while at the door */
static pthread_mutex_t last_lock = PTHREAD_MUTEX_INITIALIZER;
static json_t *last; /* guarded by last_lock */

/* Logs it, and returns its record. */
static json_t *
report(const struct incident *i)
{
    uint64_t now_ms = clock_real_ms();
    double lasted_s =
        (double)((i->ended_ms ? i->ended_ms : now_ms) - i->began_ms) / 1000;
    char start[32] = "", text[640];
    struct timespec now;
    double began_s;
    struct tm tm;

    clock_gettime(CLOCK_REALTIME, &now);
    began_s = (double)now.tv_sec + (double)now.tv_nsec / 1e9 -
              (double)(now_ms - i->began_ms) / 1000;
    if (gmtime_r(&(time_t){(time_t)began_s}, &tm))
        strftime(start, sizeof start, "%FT%TZ", &tm);
    snprintf(text, sizeof text,
             "%s; peer %s; fenced %s; longest wait %.2f s; lasted %.1f s%s%s%s",
             i->cause, i->peers[0] ? i->peers : "none",
             i->fenced[0] ? i->fenced : "none", (double)i->wait_ms / 1000,
             lasted_s, i->ended_ms ? "" : ", until the plugin stopped",
             i->reason[0] ? "; waited for " : "", i->reason);
    log_info("lun %s: incident at %s: %s", parameters->lun_name, start, text);
    return json_pack(
        "{sf so ss ss ss so so so so sI sf so}", "time", began_s, "process",
        json_sprintf("plugin-%s-%s", parameters->lun_name, parameters->client),
        "lun", parameters->lun_name, "what", "incident", "state", "ended",
        "reason", report_text(text), "cause", report_text(i->cause), "peers",
        report_text(i->peers), "fenced", report_text(i->fenced),
        "longest_wait_ms", (json_int_t)i->wait_ms, "duration_s", lasted_s,
        "wait", report_text(i->reason));
}

/* returns: the record of an incident that has just ended, or NULL */
static json_t *
look_locked(void)
{
    struct gate *g = router_gate(door_enter());
    struct stamp s = {0};
    uint64_t waiting_ms;
    json_t *record = NULL;
    struct gate_stats st;
    SCOPED_FD fd = -1;

    gate_get_stats(g, &st);
    waiting_ms = MAX(st.stalled_ms, st.oldest_held_ms);
    s.ran_ms = clock_real_ms() - waiting_ms;
    if (incident_poll(gate_take_wait_ms(g), waiting_ms, &s.incident)) {
        record = report(&s.incident);
        s.incident = (struct incident){0};
    }
    door_leave();
    fd = shared_open(stamp_path, O_WRONLY | O_CREAT, 0600);
    if (fd >= 0)
        (void)!write(fd, &s, sizeof s);
    return record;
}

static void *
run(void *unused)
{
    for (;; sleep(1)) {
        json_auto_t *record = LOCKED(&lock, running ? look_locked() : NULL);
        int e;

        if (!record)
            continue;
        e = incident_file_add(file_path, record);
        if (e < 0)
            log_warning("%s: %s: the incident is only in the log", file_path,
                        strerror(-e));
        json_decref(EXCHANGED(&last_lock, last, json_deep_copy(record)));
    }
    return unused;
}

void
recorder_init(const struct parameters *p, const char *control_path)
{
    struct stat control, stamped;
    struct stamp s = {0};
    SCOPED_FD fd = -1;

    parameters = p;
    snprintf(stamp_path, sizeof stamp_path, "%s/plugin-%s-%s.stamp",
             p->config->rundir, p->lun_name, p->client);
    snprintf(file_path, sizeof file_path, "%s/" INCIDENT_FILE,
             p->config->statedir, p->lun_name, p->client);
    fd = shared_open(stamp_path, O_RDONLY, 0);
    /* A newer socket is that of a release which writes no stamps. */
    if (fd >= 0 && fstat(fd, &stamped) == 0 &&
        lstat(control_path, &control) == 0 &&
        control.st_mtime <= stamped.st_mtime &&
        (stamped.st_size == sizeof s ||
         stamped.st_size == offsetof(struct stamp, incident.reason_ms)) &&
        read(fd, &s, sizeof s) == stamped.st_size &&
        s.ran_ms <= clock_real_ms())
        incident_inherit(&s.incident, s.ran_ms);
}

void
recorder_start(void)
{
    running = true;
    if (thread_start(NULL, run, NULL) < 0)
        log_warning("cannot start a thread: incidents are not recorded");
}

void
recorder_stop(void)
{
    struct incident i;

    if (!EXCHANGED(&lock, running, false))
        return;
    incident_poll(0, 0, &i);
    if (i.began_ms)
        json_decref(report(&i));
    unlink(stamp_path);
}

json_t *
recorder_last(void)
{
    SCOPED_LOCK(&last_lock);
    return last ? json_deep_copy(last) : json_null();
}
