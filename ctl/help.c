/* SPDX-License-Identifier: BSD-3-Clause */
/* The text of detourctl --help.  The completions for zsh and fish parse it. */
#include "ctl/help.h"

#include <stdio.h>
#include <string.h>

#include "common/config/config.h"

#define COLUMN 23 /* of the descriptions */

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
    "  --strict             gone: fail without evidence (the default)\n"
    "  --overwrite          prove: allow the LUN's data to be destroyed\n"
    "  --yes                drill, init: do not ask for confirmation\n"
    "  --dry-run            check: before the setup; init: only show changes;\n"
    "                       unreserve: only ask whether the LUN is reserved;\n"
    "                       release: only list its keys\n"
    "  --undo               init: remove the multipath and LVM settings;\n"
    "                       accept: raise the alarm again\n"
    "  --cluster NAME       init: the name of a new cluster\n"
    "  --save               check: save the result for status, and print "
    "nothing\n"
    "  --sysroot DIR        accept, check, init: use DIR in place of /\n"
    "  --help, --version    (-h, -V)\n";

void
help_usage(void)
{
    puts("usage: detourctl [OPTIONS] COMMAND\n"
         "       detourctl COMMAND --help");
}

void
help_summary(const char *name, const struct help *h)
{
    int width;

    if (h->task)
        printf("\ncommands %s:\n", h->task);
    width = printf("  %s %s", name, h->arguments);
    if (width > COLUMN - 2) {
        putchar('\n');
        width = 0;
    }
    printf("%*s%s\n", COLUMN - width, "", h->summary);
}

void
help_options(void)
{
    fputs(options, stdout);
}

void
help_command(const char *name, const struct help *h)
{
    printf("usage: detourctl [OPTIONS] %s%s%s\n  %s\n\n"
           "example:\n  detourctl %s\n\noptions:\n",
           name, *h->arguments ? " " : "", h->arguments, h->summary,
           h->example);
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
