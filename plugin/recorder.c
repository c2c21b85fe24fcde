/* SPDX-License-Identifier: BSD-3-Clause */
/* The recorder's thread.  Nobody waits for it, so it may wait for the disk.
 *
 * A successor cannot see how long requests have waited in the kernel or in QEMU.
 * So the thread also stamps a file in rundir each second.  A boot clears rundir, so
 * the present incident is kept in statedir as well. */
#include "plugin/recorder.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/control/restarts.h"
#include "common/file/shared.h"
#include "common/file/incident_file.h"
#include "common/log.h"
#include "common/scoped.h"
#include "common/thread.h"
#include "lun/paths/report.h"
#include "plugin/front/door.h"
#include "plugin/incident/incident.h"
#include "plugin/incident/stalls.h"

/* The present incident is stored when it begins, and again whenever its age has
 * doubled, so that many LUNs do not keep the disk busy. */
#define STORE_PAUSE_MS 5000

struct stamp {
    uint64_t ran_ms; /* clock_real_ms; earlier by the wait of a request */
    struct incident incident;
};

/* fixed after recorder_init */
static const struct parameters *parameters;
static const char *socket_path;
static char *stamp_path, *ongoing_path;
static bool inherited;  /* a predecessor's incident goes on */
static char *file_path; /* NULL: out of memory, so nothing is recorded */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static bool running; /* guarded by lock, which is held while at the door */
static pthread_mutex_t last_lock = PTHREAD_MUTEX_INITIALIZER;
/* guarded by last_lock */
static json_t *last;    /* this process's last record */
static json_t *history; /* the file's records */
static struct incident present;
static struct stalls stalls;

/* Seconds since 1970. */
static double
wall_s(uint64_t then_ms)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9 -
           (double)(clock_real_ms() - then_ms) / 1000;
}

static double
duration_s(const struct incident *i)
{
    uint64_t until_ms = i->ended_ms ? i->ended_ms : clock_real_ms();

    return (double)(until_ms - i->began_ms) / 1000;
}

static json_t *
record_of(const struct incident *i)
{
    char text[640];

    snprintf(
        text, sizeof text,
        "%s; peer %s; fenced %s; longest wait %.2f s; lasted %s%.1f s%s%s%s",
        i->cause, i->peers[0] ? i->peers : "none",
        i->fenced[0] ? i->fenced : "none", (double)i->wait_ms / 1000,
        i->ended_ms ? "" : "at least ", duration_s(i),
        i->ended_ms ? "" : ", until the plugin stopped",
        i->reason[0] ? "; waited for " : "", i->reason);
    return json_pack(
        "{sf so ss ss ss so so so so sI sf so}", "time", wall_s(i->began_ms),
        "process",
        json_sprintf("plugin-%s-%s", parameters->lun_name, parameters->client),
        "lun", parameters->lun_name, "what", "incident", "state",
        i->ended_ms ? "ended" : "interrupted", "reason", report_text(text),
        "cause", report_text(i->cause), "peers", report_text(i->peers),
        "fenced", report_text(i->fenced), "longest_wait_ms",
        (json_int_t)i->wait_ms, "duration_s", duration_s(i), "wait",
        report_text(i->reason));
}

/* Logs it, and returns its record. */
static json_t *
report(const struct incident *i)
{
    json_t *record = record_of(i);
    const char *text = json_string_value(json_object_get(record, "reason"));
    char start[32] = "";
    struct tm tm;

    if (gmtime_r(&(time_t){(time_t)wall_s(i->began_ms)}, &tm))
        strftime(start, sizeof start, "%FT%TZ", &tm);
    log_info("lun %s: incident at %s: %s", parameters->lun_name, start,
             text ? text : i->cause);
    return record;
}

/* returns: the record of an incident that has just ended, or NULL */
static json_t *
look_locked(void)
{
    struct gate *g = router_gate(door_enter());
    struct stamp s = {0};
    uint64_t answered_ms = gate_take_wait_ms(g), waiting_ms, absence_ms;
    json_t *record = NULL;
    struct gate_stats st;
    SCOPED_FD fd = -1;

    gate_get_stats(g, &st);
    waiting_ms = incident_stall_ms(st.no_progress_ms);
    s.ran_ms = clock_real_ms() - waiting_ms;
    if (incident_poll(answered_ms, waiting_ms, &s.incident)) {
        record = report(&s.incident);
        s.incident = (struct incident){0};
    }
    door_leave();
    absence_ms = incident_take_absence_ms();
    pthread_mutex_lock(&last_lock);
    present = s.incident;
    stalls_note(&stalls, MAX(answered_ms, absence_ms), waiting_ms,
                clock_real_ms());
    pthread_mutex_unlock(&last_lock);
    fd = shared_open(stamp_path, O_WRONLY | O_CREAT, 0600);
    if (fd >= 0)
        (void)!write(fd, &s, sizeof s);
    return record;
}

/* Takes record.  The history grows even if the file cannot be written. */
static void
remember(json_t *record)
{
    SCOPED_LOCK(&last_lock);
    json_array_append(history, record);
    if (json_array_size(history) > INCIDENT_FILE_KEEP)
        json_array_remove(history, 0);
    json_decref(last);
    last = record;
}

/* Of a predecessor that has stopped during an incident, or whose host has. */
static void
adopt_interrupted(void)
{
    json_auto_t *left = incident_file_read(ongoing_path);
    json_t *record = json_array_get(left, 0);

    if (record && !inherited && incident_file_add(file_path, record) == 0)
        unlink(ongoing_path);
}

/* A failure is logged when the incident ends.
 *
 * returns: when to call it again */
static uint64_t
store_present(void)
{
    struct incident i = LOCKED(&last_lock, present);
    uint64_t now_ms = clock_real_ms();
    json_auto_t *records = nullptr;

    if (!i.began_ms)
        return 0;
    i.ended_ms = 0;
    records = json_pack("[o]", record_of(&i));
    if (records)
        incident_file_write(ongoing_path, records);
    return now_ms + MAX(now_ms - i.began_ms, STORE_PAUSE_MS);
}

static void
store_ended(json_t *record)
{
    int e = incident_file_add(file_path, record);

    if (e < 0)
        log_warning("%s: %s: the incident is only in the log", file_path,
                    strerror(-e));
    unlink(ongoing_path);
    remember(json_deep_copy(record));
}

static void *
run(void *unused)
{
    uint64_t store_ms = 0;
    json_t *earlier;

    adopt_interrupted();
    earlier = incident_file_read(file_path);
    LOCKED(&last_lock, history = earlier);
    for (;; sleep(1)) {
        json_auto_t *record = LOCKED(&lock, running ? look_locked() : NULL);

        if (record) {
            store_ended(record);
            store_ms = 0;
        } else if (clock_real_ms() >= store_ms) {
            store_ms = store_present();
        }
    }
    return unused;
}

void
recorder_init(const struct parameters *p, const char *control_path)
{
    struct stamp s = {0};
    SCOPED_FD fd = -1;

    parameters = p;
    socket_path = control_path;
    if (asprintf(&stamp_path, "%s/plugin-%s-%s.stamp", p->config->rundir,
                 p->lun_name, p->client) < 0 ||
        asprintf(&ongoing_path, "%s/" INCIDENT_FILE_ONGOING,
                 p->config->statedir, p->lun_name, p->client) < 0 ||
        asprintf(&file_path, "%s/" INCIDENT_FILE, p->config->statedir,
                 p->lun_name, p->client) < 0) {
        file_path = NULL;
        return;
    }
    fd = shared_open(stamp_path, O_RDONLY, 0);
    if (fd >= 0 && read(fd, &s, sizeof s) == sizeof s &&
        s.ran_ms <= clock_real_ms()) {
        inherited = s.incident.began_ms != 0;
        incident_inherit(&s.incident, s.ran_ms,
                         restarts_has_crashed(control_path));
    }
}

void
recorder_start(void)
{
    restarts_begin(socket_path);
    running = file_path != NULL;
    if (!running || thread_start(NULL, run, NULL) < 0)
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

/* Only a few fields, because detour-health keeps the answers of all plugins. */
static json_t *
incidents_locked(void)
{
    double now_s = wall_s(clock_real_ms());
    json_t *all = json_array(), *record;
    size_t i;

    json_array_foreach(history, i, record) {
        double began_s, lasted_s;
        json_int_t wait_ms;
        const char *cause, *state = "";

        if (json_unpack(record, "{sF sF sI ss s?s}", "time", &began_s,
                        "duration_s", &lasted_s, "longest_wait_ms", &wait_ms,
                        "cause", &cause, "state", &state) == 0 &&
            began_s + lasted_s > now_s - INCIDENT_SHOWN_S)
            json_array_append_new(
                all, json_pack("{sf sf sI ss so*}", "time", began_s,
                               "duration_s", lasted_s, "longest_wait_ms",
                               wait_ms, "cause", cause, "interrupted",
                               strcmp(state, "interrupted") == 0 ? json_true()
                                                                 : nullptr));
    }
    if (present.began_ms)
        json_array_append_new(
            all, json_pack("{sf sf sI so sb}", "time", wall_s(present.began_ms),
                           "duration_s", duration_s(&present),
                           "longest_wait_ms", (json_int_t)present.wait_ms,
                           "cause", report_text(present.cause), "ongoing", 1));
    return all;
}

void
recorder_report(json_t *status)
{
    json_object_set_new(status, "restarts", restarts_status());
    SCOPED_LOCK(&last_lock);
    json_object_set_new(status, "incident",
                        last ? json_deep_copy(last) : json_null());
    json_object_set_new(status, "incidents", incidents_locked());
    json_object_set_new(
        status, "stalls",
        json_pack("{sI sI so}", "count", (json_int_t)stalls.count, "long",
                  (json_int_t)stalls.long_count, "time_ms",
                  recent_json(&stalls.time_ms, clock_real_ms())));
}
