/* SPDX-License-Identifier: BSD-3-Clause */
/* Runs detour's programs.  This file takes the place of systemd, nbdkit,
 * plugin/plugin.c, plugin/ending.c and proxy/main.c. */
#include <unistd.h>

#include "common/clock.h"
#include "common/control/control.h"
#include "lun/flushes.h"
#include "plugin/front/door.h"
#include "plugin/orders.h"
#include "proxy/conn.h"
#include "proxy/status.h"
#include "tests/sim/judge/judge.h"
#include "tests/sim/net/tcp.h"
#include "tests/sim/os/fs.h"
#include "tests/sim/vm.h"

#define STOP_LIMIT (2 * SECOND)

int detourctl_main(int argc, char **argv);
__typeof__(control_start) __wrap_control_start;
__typeof__(control_stop) __wrap_control_stop;

/* A drill needs the recorder, and so does the status of a restarted plugin.
 * Releases without drills have none. */
__attribute__((weak)) void recorder_init(const struct parameters *p,
                                         const char *control_path);
__attribute__((weak)) void recorder_start(void);

static struct config *
start_daemon(void)
{
    struct config *c = config_load_text(CONFIG_FILE, stderr);

    if (!c)
        abort();
    if (story_has(BIT(PAUSE_PLUGIN) | BIT(PAUSE_PROXY)))
        clock_skip_pauses(); /* its thread does nothing otherwise */
    return c;
}

/* ---- plugin ---- */

STUB(door_router, current->service->router);
STUB(door_enter, current->service->router);
STUB(door_leave, 0);
STUB(listeners_lost, json_array());
STUB(socket_status, 0);
STUB(vhost_status, 0);
STUB(reload, 0);

static void *
exit_in_time(void *flushes)
{
    uint64_t until = now + FLUSHES_END_MS * MS;

    do
        sleep_for(STOP_LIMIT);
    while (flushes && flushes_in_flight(flushes) && now < until);
    ring_exit_process(0);
}

static bool
needs_recorder(const struct host *h)
{
    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        if ((f->kind == KILL_PLUGIN || f->kind == STOP_PLUGIN) &&
            (f->hosts & h->bit))
            return true;
    return story_has(BIT(DRILL));
}

static void *
run_plugin(void *arg)
{
    struct service *s = arg;
    struct config *c = start_daemon();
    struct parameters parameters = {.config = c,
                                    .lun = &c->luns[s->lun],
                                    .lun_name = strdup(lun_name(s->lun)),
                                    .client = s->name};
    bool records = recorder_start && needs_recorder(s->host);
    struct control *control;
    char text[300], path[300];

    snprintf(path, sizeof path, RUNDIR "/plugin-%s-%s.sock", lun_name(s->lun),
             s->name);
    if (records)
        recorder_init(&parameters, path);
    s->router = router_start(&(struct router_options){.cfg = c,
                                                      .lun = &c->luns[s->lun],
                                                      .client = s->name},
                             text, sizeof text);
    if (!s->router) {
        trace("%s", text);
        process_exit(1);
    }
    control = orders_listen(path, &parameters);
    if (records)
        recorder_start();
    vm_connect_all(s);
    while (!s->stopping)
        wait_on(s, NEVER);
    spawn(current, exit_in_time, lun_flushes(router_own_lun(s->router)));
    __wrap_control_stop(control);
    sleep_for(dice(100 * MS));
    router_hand_over(s->router);
    ring_exit_process(0);
}

/* ---- proxy ---- */

static bool
is_flushing(const struct server *server)
{
    EACH_LUN(lun) {
        if (share_is_flushing(server->shares[lun]))
            return true;
    }
    return false;
}

static void *
run_proxy(void *arg)
{
    struct service *s = arg;
    int listener = tcp_listen();
    struct server *server = listener < 0 ? NULL : server_create(start_daemon());
    struct control *control;

    if (!server)
        process_exit(1);
    control = __wrap_control_start(RUNDIR "/proxy.sock", status_handle, server);
    while (!s->stopping) {
        struct sockaddr_storage from = {0};
        int fd = tcp_accept(listener, &from);

        if (fd >= 0)
            conn_start_take_fd(server, fd, &from);
        else
            wait_any((const void *[]){s, file_of(listener, NULL)}, 2, NEVER);
    }
    file_close(listener);
    __wrap_control_stop(control);
    server_drain(server, NULL, true);
    for (int ms = 0; ms < FLUSHES_END_MS && is_flushing(server); ms += 10)
        sleep_for(10 * MS);
    spawn(current, exit_in_time, NULL);
    if (server_stop(server, clock_ms() + 1500))
        server_destroy(server, clock_ms() + 200);
    ring_exit_process(0);
}

STUB(ballast_make_room, false);

/* ---- systemd ---- */

static bool
is_wanted(const struct service *s)
{
    const struct host *h = s->host;

    if (h->faults[SHUTDOWN])
        return false;
    if (s == &h->proxy)
        return h->on && !h->faults[KILL_PROXY] && !h->faults[STOP_PROXY];
    return h->on && (s != h->plugins ||
                     (!h->faults[KILL_PLUGIN] && !h->faults[STOP_PLUGIN]));
}

/* A successor may start while the killed process is stuck in the kernel. */
static void *
supervise(void *arg)
{
    struct service *s = arg;

    for (;;) {
        sleep_for(50 * MS + dice(500 * MS));
        if (!is_wanted(s))
            continue;
        s->stopping = false;
        s->process = process_create(s->host, s->name, true);
        s->process->service = s;
        spawn(s->process, s == &s->host->proxy ? run_proxy : run_plugin, s);
        while (s->process->state == PROCESS_ALIVE)
            wait_on(s->process, NEVER);
        s->router = NULL;
        trace("%s has exited", s->process->name);
    }
    return NULL;
}

void
service_start(struct service *s)
{
    spawn(&world, supervise, s);
}

void
service_stop(struct service *s)
{
    s->stopping = true;
    wake(s);
}

/* ---- detourctl ---- */

static void *
run_detourctl(void *line)
{
    char *argv[16] = {"detourctl", "--config", CONFIG_FILE}, *rest = line;
    int argc = 3;

    while ((argv[argc] = strsep(&rest, " ")))
        argc++;
    optind = 0;
    ring_exit_process(detourctl_main(argc, argv));
}

STUB(json_set_alloc_funcs, 0);

int
detourctl(struct host *h, const char *format, ...)
{
    struct process *p;
    char line[100];
    va_list ap;

    if (!h->on)
        return -1;
    va_start(ap, format);
    vsnprintf(line, sizeof line, format, ap);
    va_end(ap);
    p = process_create(h, "ctl", true);
    p->quiet = strcmp(line, "status") == 0;
    if (!p->quiet)
        trace("%s runs detourctl %s", h->name, line);
    spawn(p, run_detourctl, line);
    while (p->threads)
        wait_on(p, NEVER);
    return p->status;
}
