/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl: shows and commands the processes of detour on this host. */
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/config/config_last.h"
#include "common/daemon.h"
#include "common/config/config.h"
#include "common/span.h"
#include "ctl/base/ctl.h"
#include "ctl/base/ctl_colour.h"
#include "ctl/base/commands.h"
#include "ctl/lun/ctl_reserve.h"
#include "ctl/base/ctl_unreachable.h"
#include "ctl/help.h"
#include "ctl/system/text.h"

#define DEFAULT_RUNDIR     "/run/detour"
#define HOSTS_MAX          255 /* named at once */
#define INIT_ARGUMENTS_MAX 4096

/* ---- commands ------------------------------------------------------------ */

static int
run_config(struct ctl *c)
{
    return config_print(c->config_file, stdout, stderr) ? CTL_AS_WANTED
                                                        : CTL_CANNOT;
}

/* Options, also as sets of those that a command takes; all take --config. */
enum {
    CONFIG = 1 << 8, /* above all characters */
    CLIENT = 1 << 9,
    FOR = 1 << 10,
    JSON = 1 << 11,
    SYSROOT = 1 << 12,
    RUNDIR = 1 << 13, /* else the command begins with the configuration */
    FOLLOW = 1 << 14,
    WAIT = 1 << 15,
    OFF_IF = 1 << 16,
    OVERWRITE = 1 << 17,
    LUN = 1 << 18,
    ANY = 1 << 19,
    STRICT = 1 << 20,
    FORCE = 1 << 24,
    YES = 1 << 25,
    DRY_RUN = 1 << 26,
    UNDO = 1 << 27,
    CLUSTER = 1 << 23,
    BRIEF = 1 << 28,
    LONG = 1 << 29,
    SAVE = 1 << 30,
    PROCESSES = RUNDIR | JSON,
    PLUGINS = PROCESSES | CLIENT,
};

static const struct command {
    const char *name;
    int (*run)(struct ctl *c);
    int min_args, max_args;
    unsigned takes;
    bool host_first; /* HOST [LUN], or HOST...; not LUN [HOST] */
    struct help help;
} commands[] = {
    {"status", ctl_show_status, 0, 1, PLUGINS | BRIEF | LONG, false,
     .help = {"[LUN]", "show routes, paths and faults on this host",
              "status --long vmstore", "to see what is happening"}},
    {"cluster", ctl_show_cluster, 0, 0, JSON | BRIEF | LONG, false,
     .help = {"", "show all hosts and their LUNs", "cluster --brief", NULL}},
    {"watch", ctl_show_watch, 0, 1, PLUGINS | BRIEF | LONG, false,
     .help = {"[LUN]", "repeat status every second", "watch vmstore", NULL}},
    {"paths", ctl_show_paths, 0, 1, PLUGINS, false,
     .help = {"[LUN]", "show the local paths", "paths vmstore", NULL}},
    {"peers", ctl_show_peers, 0, 1, PLUGINS, false,
     .help = {"[LUN]", "show which peers are ready for a failover",
              "peers vmstore", NULL}},
    {"queues", ctl_show_queues, 0, 1, RUNDIR | CLIENT, false,
     .help = {"[LUN]", "print a line per plugin, for scripts", "queues vmstore",
              NULL}},
    {"events", ctl_show_events, 0, 1, PLUGINS | FOLLOW, false,
     .help = {"[LUN]", "show state changes and their reasons",
              "events --follow", NULL}},
    {"report", ctl_report, 0, 1, 0, false,
     .help = {"[FILE]", "write one file for a bug report", "report /tmp/h1.txt",
              NULL}},
    {"redirect", ctl_order_redirect, 1, 2, PLUGINS | FOR, false,
     .help = {"LUN [PEER]", "fail over manually, until return",
              "redirect vmstore h2 --for 30m", "for maintenance"}},
    {"return", ctl_order_return, 1, 1, PLUGINS, false,
     .help = {"LUN", "fail back to the local paths", "return vmstore", NULL}},
    {"drill", ctl_drill, 1, 2, JSON | YES | DRY_RUN, false,
     .help = {"LUN [PEER]", "rehearse a failover, with a real fence",
              "drill vmstore", NULL}},
    {"drain", ctl_order_drain, 0, 1, PROCESSES | FORCE | WAIT, false,
     .help = {"[LUN]", "stop serving peers", "drain", NULL}},
    {"undrain", ctl_order_undrain, 0, 1, PROCESSES, false,
     .help = {"[LUN]", "resume serving peers", "undrain", NULL}},
    {"can-host", ctl_can_host, 0, 1, PROCESSES | LUN, true,
     .help = {"[HOST]", "fail if the host's last route is shutting down",
              "can-host h2 --lun vmstore", NULL}},
    {"reload", ctl_order_reload, 0, 1, PLUGINS, false,
     .help = {"[LUN]", "reload the configuration of the plugins",
              "reload vmstore", NULL}},
    {"accept-paths", ctl_accept_paths, 0, 1, 0, false,
     .help = {"[LUN]", "stop reporting paths that were removed on purpose",
              "accept-paths vmstore", NULL}},
    {"gone", ctl_gone, 1, HOSTS_MAX,
     JSON | FOLLOW | WAIT | OFF_IF | LUN | ANY | FORCE | STRICT, true,
     .help = {"HOST...", "fence powered-off hosts and wait for their writes",
              "gone h3 --wait 10m", "for restarting VMs after a failure"}},
    {"settled", ctl_settled, 0, 1, PLUGINS | WAIT, false,
     .help = {"[LUN]", "wait for this host's in-flight writes to complete",
              "settled vmstore --wait 2m", NULL}},
    {"unreachable", ctl_unreachable, 0, 0, 0, false,
     .help = {"", "list the hosts whose proxy does not respond", "unreachable",
              NULL}},
    {"confirm-dead", ctl_order_confirm_dead, 1, 2, PLUGINS, true,
     .help = {"HOST [LUN]",
              "declare HOST powered off: stop waiting for its writes",
              "confirm-dead h3", NULL}},
    {"confirm-loss", ctl_order_confirm_loss, 1, 1, PLUGINS, false,
     .help = {"LUN", "resume flushes after the array lost cached writes",
              "confirm-loss vmstore", NULL}},
    {"init", ctl_init, 0, INIT_ARGUMENTS_MAX,
     JSON | SYSROOT | YES | DRY_RUN | UNDO | CLUSTER, false,
     .help = {"[HOST[=ADDRESS,...]]... [[NAME=]DEVICE]...",
              "configure detour, multipath and LVM on this host",
              "init --dry-run h1 h2 h3 vmstore=/dev/mapper/mpatha",
              "for setting up"}},
    {"prove", ctl_prove, 1, 1, JSON | OVERWRITE | LUN, false,
     .help = {"DEVICE", "test an unused LUN's array for fence = pr",
              "prove /dev/mapper/scratch", NULL}},
    {"check", ctl_check, 0, 0, JSON | SYSROOT | SAVE | DRY_RUN, false,
     .help = {"", "check the host's setup and suggest fixes", "check", NULL}},
    {"accept", ctl_accept, 1, INIT_ARGUMENTS_MAX, RUNDIR | SYSROOT | UNDO,
     false,
     .help = {"FINDING...", "end the alarm for a finding of check",
              "accept peers-on-san", NULL}},
    {"config", run_config, 0, 0, 0, false,
     .help = {"", "print the configuration with all defaults",
              "config --config /etc/detour/detour.conf.new", NULL}},
    {"grow", ctl_grow, 1, 1, FORCE | WAIT, false,
     .help = {"LUN", "rescan a LUN that has grown, on all hosts",
              "grow vmstore", NULL}},
    {"reserve", ctl_reserve, 1, 1, FORCE, false,
     .help = {"LUN", "make the LUN's first reservation", "reserve vmstore",
              "for reservations"}},
    {"unreserve", ctl_unreserve, 1, 1, DRY_RUN | WAIT, false,
     .help = {"LUN", "remove the LUN's reservation while detour runs",
              "unreserve vmstore", NULL}},
    {"prune", ctl_prune, 1, 1, 0, false,
     .help = {"LUN", "remove the keys of hosts that have left", "prune vmstore",
              NULL}},
    {"release", ctl_release, 1, HOSTS_MAX, DRY_RUN, false,
     .help = {"LUN [HOST...]",
              "remove keys and reservation; HOSTs have stopped",
              "release vmstore h2 h3", NULL}},
};

static const struct option options[] = {
    {"config", required_argument, NULL, CONFIG},
    {"client", required_argument, NULL, CLIENT},
    {"for", required_argument, NULL, FOR},
    {"json", no_argument, NULL, JSON},
    {"brief", no_argument, NULL, BRIEF},
    {"long", no_argument, NULL, LONG},
    {"sysroot", required_argument, NULL, SYSROOT},
    {"rundir", required_argument, NULL, RUNDIR},
    {"follow", no_argument, NULL, FOLLOW},
    {"wait", required_argument, NULL, WAIT},
    {"off-if", required_argument, NULL, OFF_IF},
    {"any", no_argument, NULL, ANY},
    {"yes", no_argument, NULL, YES},
    {"dry-run", no_argument, NULL, DRY_RUN},
    {"undo", no_argument, NULL, UNDO},
    {"cluster", required_argument, NULL, CLUSTER},
    {"force", no_argument, NULL, FORCE},
    {"strict", no_argument, NULL, STRICT},
    {"overwrite", no_argument, NULL, OVERWRITE},
    {"save", no_argument, NULL, SAVE},
    {"lun", required_argument, NULL, LUN},
    {"help", no_argument, NULL, 'h'},
    {"version", no_argument, NULL, 'V'},
    {NULL, 0, NULL, 0},
};

/* ---- the command line ---------------------------------------------------- */

static int
help(const struct command *command)
{
    if (!command) {
        help_usage();
        for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++)
            help_summary(commands[i].name, &commands[i].help);
        help_options();
        return CTL_AS_WANTED;
    }
    help_command(command->name, &command->help);
    for (const struct option *o = options; o->name; o++)
        if ((command->takes | CONFIG) & (unsigned)o->val)
            help_option(o->name);
    return CTL_AS_WANTED;
}

/* name may be NULL. */
static const struct command *
find_command(const char *name)
{
    for (size_t i = 0; name && i < sizeof commands / sizeof commands[0]; i++)
        if (strcmp(commands[i].name, name) == 0)
            return &commands[i];
    return NULL;
}

static int
misused(const char *text, const char *what)
{
    fprintf(stderr, "detourctl: %s%s; try detourctl --help\n", text, what);
    return CTL_CANNOT;
}

#define WANTS_SPAN " needs a time such as 30s, 10m or 2h, at most 24h, not "

/* In whole seconds, up to a day; 0: it is no such time. */
static unsigned
parse_span(const char *text)
{
    uint32_t ms;

    if (span_parse(text, 1000, &ms) < 0 || ms > 86400000)
        return 0;
    return (ms + 999) / 1000;
}

/* Returns -1 to go on, or the exit status; *given: all that there were. */
static int
parse_options(struct ctl *c, int argc, char **argv, unsigned *given)
{
    bool helps = false;
    int o;

    c->brief = isatty(STDOUT_FILENO);
    while ((o = getopt_long(argc, argv, "hV", options, NULL)) != -1) {
        *given |= (unsigned)o;
        switch (o) {
        case CONFIG:
            c->config_file = optarg;
            break;
        case RUNDIR:
            free(c->rundir);
            c->rundir = strdup(optarg);
            break;
        case CLIENT:
            c->client = optarg;
            break;
        case BRIEF:
        case LONG:
            c->brief = o == BRIEF;
            break;
        case FOR:
            c->for_s = parse_span(optarg);
            if (c->for_s == 0)
                return misused("--for" WANTS_SPAN, optarg);
            break;
        case LUN:
            c->lun = optarg;
            break;
        case WAIT:
            c->wait_s = parse_span(optarg);
            if (c->wait_s == 0)
                return misused("--wait" WANTS_SPAN, optarg);
            break;
        case OFF_IF:
            c->off_if = optarg;
            break;
        case CLUSTER:
            c->cluster = optarg;
            break;
        case SYSROOT:
            c->sysroot = optarg;
            break;
        case 'h':
            helps = true;
            break;
        case 'V':
            puts("detourctl " DETOUR_VERSION);
            return CTL_AS_WANTED;
        case '?':
            fputs("try detourctl --help\n", stderr);
            return CTL_CANNOT;
        }
    }
    if (helps)
        return help(find_command(argv[optind]));
    c->config_named = *given & CONFIG;
    c->json = *given & JSON;
    c->brief &= !c->json;
    c->follow = *given & FOLLOW;
    c->any = *given & ANY;
    c->force = *given & FORCE;
    c->overwrite = *given & OVERWRITE;
    c->save = *given & SAVE;
    c->yes = *given & YES;
    c->dry_run = *given & DRY_RUN;
    c->undo = *given & UNDO;
    return -1;
}

/* A host in trouble must be seen into, so that a missing default file is no
 * reason to stop; one that was named, or has mistakes, is.  Keys and secrets
 * are nothing to us: who may ask the sockets need not be able to read them. */
static bool
choose_rundir(struct ctl *c)
{
    if (c->config_named || access(c->config_file, F_OK) == 0 ||
        errno != ENOENT) {
        c->config =
            config_last_observe(config_load_text, c->config_file, stderr);
        if (!c->config) {
            fputs("detourctl: cannot use the configuration; --rundir DIR works "
                  "without it\n",
                  stderr);
            return false;
        }
    }
    c->rundir =
        text_format("%s", c->config ? c->config->rundir : DEFAULT_RUNDIR);
    return true;
}

/* Which of them is the LUN, and which the host; commands with --lun read their
 * arguments themselves. */
static void
take_args(struct ctl *c, const struct command *command, char **args, int nargs)
{
    c->args = args;
    c->nargs = nargs;
    if (command->takes & LUN)
        return;
    if (nargs > command->host_first)
        c->lun = args[command->host_first];
    if (nargs > !command->host_first)
        c->host = args[!command->host_first];
}

static int
run(struct ctl *c, int argc, char **argv)
{
    const struct command *command = NULL;
    unsigned given = 0;
    int result = parse_options(c, argc, argv, &given), nargs;
    char wrong[64];

    if (result >= 0)
        return result;
    if (optind == argc)
        return misused("a command is missing", "");
    c->command = argv[optind];
    if (strcmp(c->command, "help") == 0)
        return help(find_command(argv[optind + 1]));
    command = find_command(c->command);
    if (!command)
        return misused("unknown command: ", c->command);
    nargs = argc - optind - 1;
    if (nargs < command->min_args && !c->any)
        return misused(command->run == ctl_prove ? "a device must be named for "
                       : command->run == ctl_accept
                           ? "a finding must be named for "
                       : command->host_first ? "a host must be named for "
                                             : "a LUN must be named for ",
                       c->command);
    if (nargs > (given & command->takes & ANY ? 0 : command->max_args))
        return misused("too many arguments for ", c->command);
    for (const struct option *o = options + 1; o->name; o++)
        if (given & ~command->takes & (unsigned)o->val) {
            snprintf(wrong, sizeof wrong, "--%s does not apply to ", o->name);
            return misused(wrong, c->command);
        }
    take_args(c, command, argv + optind + 1, nargs);
    if ((command->takes & RUNDIR || c->save) && !c->rundir && !choose_rundir(c))
        return CTL_CANNOT;
    ctl_colour_choose(stdout);
    return command->run(c);
}

static void *
allocate(size_t size)
{
    return text_need(malloc(size));
}

int
main(int argc, char **argv)
{
    struct ctl c = {.config_file = CONFIG_DEFAULT_FILE, .sysroot = ""};
    int result;

    daemon_open_stdio();
    signal(SIGCHLD, SIG_DFL); /* if ignored, no child has an exit status */
    json_set_alloc_funcs(allocate, free);
    /* A thread that finds no room for its own arena maps a page for each malloc,
     * and GnuTLS crashes when those run out. */
    mallopt(M_ARENA_MAX, 1);
    result = run(&c, argc, argv);
    ctl_forget(&c);
    free(c.rundir);
    config_destroy(c.config);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        perror("detourctl: standard output");
        return CTL_CANNOT;
    }
    return result;
}
