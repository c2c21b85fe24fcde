/* SPDX-License-Identifier: BSD-3-Clause */
/* The text of detourctl --help.  The completions for zsh and fish parse it. */
#include "ctl/help.h"

#include <stdio.h>
#include <string.h>

#include "common/config/config.h"

#define COLUMN 23 /* of the descriptions */

static const struct entry {
    const char *name, *arguments, *summary, *example;
    const char *task; /* of the group that begins here, or NULL */
} entries[] = {
    {"status", "[LUN]", "show routes, paths and faults on this host",
     "status --long vmstore", "to see what is happening"},
    {"cluster", "", "show all hosts and their LUNs", "cluster --brief", NULL},
    {"watch", "[LUN]", "repeat status every second", "watch vmstore", NULL},
    {"paths", "[LUN]", "show the local paths", "paths vmstore", NULL},
    {"peers", "[LUN]", "show which peers are ready for a failover",
     "peers vmstore", NULL},
    {"events", "[LUN]", "show state changes and their reasons",
     "events --follow", NULL},
    {"report", "[FILE]", "write one file for a bug report",
     "report /tmp/h1.txt", NULL},
    {"redirect", "LUN [PEER]", "fail over manually, until return",
     "redirect vmstore h2 --for 30m", "for maintenance"},
    {"return", "LUN", "fail back to the local paths", "return vmstore", NULL},
    {"drill", "LUN [PEER]", "rehearse a failover, with a real fence",
     "drill vmstore", NULL},
    {"drain", "[LUN]", "stop serving peers", "drain", NULL},
    {"undrain", "[LUN]", "resume serving peers", "undrain", NULL},
    {"can-host", "[HOST]", "fail if the host's last route is shutting down",
     "can-host h2 --lun vmstore", NULL},
    {"reload", "[LUN]", "reload the configuration of the plugins",
     "reload vmstore", NULL},
    {"accept-paths", "[LUN]",
     "stop reporting paths that were removed on purpose",
     "accept-paths vmstore", NULL},
    {"gone", "HOST...", "fence powered-off hosts and wait for their writes",
     "gone h3 --wait 10m", "for restarting VMs after a failure"},
    {"settled", "[LUN]", "wait for this host's in-flight writes to complete",
     "settled vmstore --wait 2m", NULL},
    {"unreachable", "", "list the hosts whose proxy does not respond",
     "unreachable", NULL},
    {"confirm-dead", "HOST [LUN]",
     "declare HOST powered off: stop waiting for its writes", "confirm-dead h3",
     NULL},
    {"init", "[HOST[=ADDRESS,...]]... [[NAME=]DEVICE]...",
     "configure detour, multipath and LVM on this host",
     "init --dry-run h1 h2 h3 vmstore=/dev/mapper/mpatha", "for setting up"},
    {"prove", "DEVICE", "test an unused LUN's array for fence = pr",
     "prove /dev/mapper/scratch", NULL},
    {"check", "", "check the host's setup and suggest fixes", "check", NULL},
    {"accept", "FINDING...", "end the alarm for a finding of check",
     "accept peers-on-san", NULL},
    {"config", "", "print the configuration with all defaults",
     "config --config /etc/detour/detour.conf.new", NULL},
    {"grow", "LUN", "rescan a LUN that has grown, on all hosts", "grow vmstore",
     NULL},
    {"reserve", "LUN", "make the LUN's first reservation", "reserve vmstore",
     "for reservations"},
    {"unreserve", "LUN", "remove the LUN's reservation while detour runs",
     "unreserve vmstore", NULL},
    {"prune", "LUN", "remove the keys of hosts that have left", "prune vmstore",
     NULL},
    {"release", "LUN [HOST...]",
     "remove keys and reservation; HOSTs are powered off", "release vmstore h3",
     NULL},
    {0},
};

static const char options[] =
    "\noptions:\n"
    "  --config FILE        configuration (" CONFIG_DEFAULT_FILE ")\n"
    "  --rundir DIR         directory of the control sockets\n"
    "  --client NAME        only the plugin process of this client\n"
    "  --json               print JSON\n"
    "  --brief              status, watch, cluster: short (default on a "
    "terminal)\n"
    "  --long               the opposite of --brief (default in a "
    "pipe)\n"
    "  --for TIME           redirect: duration (30s, 10m, 2h)\n"
    "  --follow             events: keep printing changes;\n"
    "                       gone: print each change while waiting\n"
    "  --wait TIME          drain, gone, grow, settled: how long (30s, 10m, "
    "2h)\n"
    "  --lun NAME           gone: only these LUNs (a,b); prove: use its "
    "login;\n"
    "                       can-host: only this LUN\n"
    "  --any                gone: instead of HOSTs, any host that died or "
    "restarted\n"
    "  --off-if COMMAND     gone: HOST is powered off if COMMAND HOST "
    "succeeds\n"
    "  --force              drain, grow, reserve: despite the risk to VMs;\n"
    "                       gone: let VMs start although peers are not clear\n"
    "  --overwrite          prove: allow the LUN's data to be destroyed\n"
    "  --yes                drill, init: do not ask for confirmation\n"
    "  --dry-run            check: before the setup; init: only show changes\n"
    "  --undo               init: remove the multipath and LVM settings;\n"
    "                       accept: raise the alarm again\n"
    "  --cluster NAME       init: the name of a new cluster\n"
    "  --save               check: save the result for status, and print "
    "nothing\n"
    "  --sysroot DIR        accept, check, init: use DIR in place of /\n"
    "  --help, --version    (-h, -V)\n";

void
help_all(void)
{
    puts("usage: detourctl [OPTIONS] COMMAND\n"
         "       detourctl COMMAND --help");
    for (const struct entry *e = entries; e->name; e++) {
        int width;

        if (e->task)
            printf("\ncommands %s:\n", e->task);
        width = printf("  %s %s", e->name, e->arguments);
        if (width > COLUMN - 2) {
            putchar('\n');
            width = 0;
        }
        printf("%*s%s\n", COLUMN - width, "", e->summary);
    }
    fputs(options, stdout);
}

void
help_command(const char *name)
{
    for (const struct entry *e = entries; e->name; e++)
        if (strcmp(e->name, name) == 0)
            printf("usage: detourctl [OPTIONS] %s%s%s\n  %s\n\n"
                   "example:\n  detourctl %s\n\noptions:\n",
                   name, *e->arguments ? " " : "", e->arguments, e->summary,
                   e->example);
}

void
help_option(const char *name)
{
    char start[40];
    const char *at, *next;

    snprintf(start, sizeof start, "\n  --%s ", name);
    at = strstr(options, start);
    next = at ? strstr(at + 1, "\n  --") : NULL;
    if (next)
        printf("%.*s", (int)(next - at), at + 1);
}
