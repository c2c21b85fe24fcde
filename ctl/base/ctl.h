/* SPDX-License-Identifier: BSD-3-Clause */
/* What detourctl's commands share: whom to ask, waiting, exit statuses. */
#ifndef DETOUR_HEALTH_CTL_H
#define DETOUR_HEALTH_CTL_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "common/config/config.h"
#include "common/control/ctl_client.h"

/* exit status: detourctl(8) */
enum {
    CTL_AS_WANTED = 0,
    CTL_NOT_AS_WANTED = 1,
    CTL_CANNOT = 2
};

struct ctl {
    const char *config_file;
    bool config_named; /* by --config; else it may be missing */
    char *rundir;
    const char *sysroot;   /* stands for "/"; or "" */
    struct config *config; /* NULL: without one, as with --rundir */
    const char *client;    /* or NULL */
    bool json, follow;
    bool force;                       /* drain's, reserve's, gone's */
    bool brief;                       /* the short form; never with json */
    bool without_health; /* ctl_diagnose uses no answer that can be forged */
    bool save;                        /* check's */
    bool overwrite;                   /* prove's */
    unsigned for_s;                   /* redirect's; 0: until return */
    unsigned wait_s;                  /* --wait; 0: do not */
    bool any;                         /* gone's */
    const char *off_if;               /* gone's; or NULL */
    const char *command, *lun, *host; /* the latter two or NULL */
    bool yes, dry_run, undo;          /* init's */
    const char *cluster;              /* init's; or NULL */
    char **args;                      /* all that followed the command */
    int nargs;

    char **sockets;
    struct ctl_call *calls; /* one for each socket */
    size_t n;
};

/* ctl_hold_signals - the signals that end a command now wait for ctl_pause.
 * Returns their set. */
const sigset_t *ctl_hold_signals(void);

/* ctl_pause - false when one of those signals came before the time was over. */
bool ctl_pause(unsigned seconds);

/* ctl_fail - print "detourctl: COMMAND: ..."; returns CTL_CANNOT. */
int ctl_fail(const struct ctl *c, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* ctl_gather - find the processes and ask each for its status; keep those that
 * have, or may have, to do with the LUN and client asked for.
 *
 * errors:  -errno, told
 * owns:    until ctl_forget or the next ctl_gather
 */
int ctl_gather(struct ctl *c, bool plugins, bool proxies);
void ctl_forget(struct ctl *c);

/* ctl_diagnose - what is wrong with those that were gathered and with the block
 * devices, and which plugins systemd should run and does not.
 *
 * config may be NULL: then nothing is held against it.
 *
 * returns: {"checks": as judge(), "causes": as causes(),
 *          "incidents": as incidents(), "devices": as
 *          device_record_list()}, without control characters; NULL without
 *          memory
 */
json_t *ctl_diagnose(const struct ctl *c, const struct config *config);

/* ctl_confirm - true with --yes, or if the user agrees on a terminal.  Without
 * one it prints "add --yes to VERB". */
bool ctl_confirm(const struct ctl *c, const char *question, const char *verb);

/* ctl_conclude - print the answers if c->json; returns the exit status, which
 * is CTL_AS_WANTED if every call succeeded. */
int ctl_conclude(const struct ctl *c);

/* ctl_none_found - tell that there is nobody; returns CTL_NOT_AS_WANTED. */
int ctl_none_found(const struct ctl *c, const char *what);

/* ctl_dump - o as text on f; format: jansson's flags.
 *
 * errors:  -1: it is NULL, or cannot be written
 * owns:    takes o */
int ctl_dump(FILE *f, json_t *o, size_t format);

/* ctl_print_json - the answers, with the causes and incidents of a
 * ctl_diagnose unless that is NULL; returns negative when they have no JSON. */
int ctl_print_json(const struct ctl *c, const json_t *diagnosis);

#endif
