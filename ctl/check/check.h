/* SPDX-License-Identifier: BSD-3-Clause */
/* What will hurt one day: the parts of `detourctl check`. */
#ifndef DETOUR_HEALTH_CHECK_H
#define DETOUR_HEALTH_CHECK_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "common/config/config.h"
#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"
#include "lun/lun.h"

/* The shortest timeout of a guest's disk: docs/attaching-vms.md. */
#define CHECK_GUEST_MS 30000

/* VMs or volumes that one finding names; the rest are counted. */
#define CHECK_NAMED_MAX 8

/* The name of the only saved finding that leaves a failover intact. */
#define CHECK_OTHER_LUN "other-lun-queues"

/* A saved finding becomes a cause in status and in every other view.  Save what
 * would make a failover fail or lets a guest bypass detour.  Do not save what
 * judge() sees by itself, what passes by itself, or what the administrator chose
 * in detour.conf: nobody could end that alarm. */
enum check_level {
    CHECK_NOTE,    /* good to know; counts for nothing */
    CHECK_WARNING, /* it works, but an outage may become worse by it */
    CHECK_RISK,    /* a warning that is saved */
    CHECK_BYPASS,  /* a warning that is saved once the LUN is adopted */
    CHECK_PROBLEM, /* it does not work, or will not when it is needed; saved */
    CHECK_UNSAVED, /* a problem that is not saved */
};

/* How far a LUN's adoption has come. */
enum check_stage {
    CHECK_ADOPTING, /* not served, or not reserved: nothing is saved */
    CHECK_SERVED,   /* it needs no reservation, so guests may still be moving */
    CHECK_ADOPTED,  /* reserved; or served, and init has moved LVM */
};

/* One LUN that this host is a member of. */
struct check_lun {
    const struct config_lun *config;
    char id[LUN_ID_MAX];          /* "": not known */
    char reserved_as[LUN_ID_MAX]; /* the LUN that its keys go to; or "" */
    uint64_t size;                /* 0: not known */
    enum kept_state proof;        /* of its array; only with dry_run */
    enum quirk_aborts aborts;     /* likewise */
    /* known after check_processes */
    enum check_stage stage;
    bool has_standby; /* a plugin reports a ready peer */
    bool bypassed;    /* judge() reports volumes on its own device */
};

struct check {
    const char *sysroot;         /* before /etc, /proc and /sys; "" */
    const struct config *config; /* may be NULL: it cannot be read */
    struct check_lun *luns;
    size_t nluns;
    /* The host's kernel brings some LUN's I/O to the array.  (Otherwise all are
     * files, or iSCSI targets of our own.) */
    json_t *findings;
    json_t *seen;           /* the findings as keys; NULL: repeats are kept */
    json_t *to_save;        /* an array of [level, finding]; or NULL */
    const json_t *accepted; /* of accepted_load; or NULL */
    const char *part;       /* the one that runs */
    json_t *incomplete; /* a list of the parts with a failed look-up; or NULL */
    bool blind;         /* a look-up has failed that several parts rely on */
    bool dry_run;       /* detour is not set up on this host yet */
    json_t *described;  /* with dry_run: "luns" of the JSON output */
    unsigned problems, warnings;
};

/* check_named - a finding: what it is about, what is wrong (fmt), what to do
 * about it; the same one again is passed over.  An administrator can accept it
 * by its name, which must therefore never change. */
void check_named(struct check *k, const char *name, enum check_level level,
                 const char *about, const char *advice, const char *fmt, ...)
    __attribute__((format(printf, 6, 7)));

/* check_add - the same for one that cannot be accepted: it is a note, passes by
 * itself, or would let a fence or a failover harm a VM. */
#define check_add(k, ...) check_named(k, NULL, __VA_ARGS__)

/* check_incomplete - a look-up of the running part has failed or timed out, so
 * that part's saved findings stay. */
void check_incomplete(struct check *k);

/* check_once - run all parts with that configuration file.
 *
 * returns: a new array of the findings that are to be saved, with those of
 *          before that could not be checked again
 */
json_t *check_once(const char *config_file, const char *sysroot,
                   const json_t *before);

/* check_all - the same for all findings, as "detourctl check" shows them. */
json_t *check_all(const char *config_file, const char *sysroot);

/* check_has - is finding among findings?  Their texts may quote changing errors. */
bool check_has(const json_t *findings, const json_t *finding);

/* check_save - "detourctl check --save"; returns the exit status. */
struct ctl;
int check_save(struct ctl *c);

/* check_report - print the findings as text.  Those that differ only in what
 * they are about, or in a duration, become one entry and count as one.
 */
void check_report(const struct check *k, FILE *f);

/* check_proof - was the LUN's array proven to be fit for fence = pr? */
void check_proof(struct check *k, const struct config_lun *l,
                 const struct lun_array *a);

/* check_lost_path_cost - a note if path_fence is costly on the LUN's array.
 * partial_abort is the result of quirk_partial_abort. */
void check_lost_path_cost(struct check *k, const struct config_lun *l,
                          const struct lun_array *a, bool partial_abort);

/* check_lost_path_timers - the transport timers that path_fence relies on. */
void check_lost_path_timers(struct check *k);

/* check_initramfs - does it have lvm's filter? */
struct lvm;
void check_initramfs(struct check *k, const struct lvm *lvm);

/* check_pools - libvirt's pools that name own, a device that LVM has left. */
struct lvm_side;
void check_pools(struct check *k, const char *lun, const struct lvm_side *own);

/* check_hidden - what the host ignores on l's own device, but not on detour's.
 *
 * lvm may be NULL.  links is the result of disk_links.
 *
 * returns: a new list of the paths in /dev/detour that LVM is not to move to */
struct lvm_volumes;
json_t *check_hidden(struct check *k, const struct config_lun *l,
                     const struct lvm *lvm, const struct lvm_volumes *v,
                     const json_t *links);

/* check_kernel - known faults of the running kernel. */
void check_kernel(struct check *k);

/* check_lio - the iSCSI sessions below a device ("dm-3") of Linux's target. */
void check_lio(struct check *k, const char *lun, const char *device);

/* check_partition_filter - report a plugin, given by its /status, that runs
 * behind a partition filter which would miscount the LUN's sectors. */
void check_partition_filter(struct check *k, const char *process,
                            const json_t *status);

/* check_proxmox - Proxmox VE's storages and guests on l, which holds the volume
 * groups in the list groups. */
void check_proxmox(struct check *k, const struct check_lun *l,
                   const json_t *groups);

/* ---- the parts, in the order they are called; config is not NULL --------- */

/* check_timers - times of the configuration against a guest's patience. */
void check_timers(struct check *k);
/* check_layout - names, hosts, folders and addresses of the configuration. */
void check_layout(struct check *k);
/* check_reader - may detour-health read file, the configuration? */
void check_reader(struct check *k, const char *file);
/* check_certs - certificates, the key and the revocation list. */
void check_certs(struct check *k);
/* check_multipath - the settings of each LUN's multipath device. */
void check_multipath(struct check *k);
/* check_host - the kernel, sysctls, transports, nbdkit. */
void check_host(struct check *k);
/* check_parts - the installed files, links and sockets that a VM needs. */
void check_parts(struct check *k);
/* check_units - services that run, but would not after a reboot. */
void check_units(struct check *k);
/* check_networks - several ways that lead over one network interface. */
void check_networks(struct check *k);
/* check_firewall - does Proxmox VE's firewall let peers reach this host? */
void check_firewall(struct check *k);
/* check_devices - each LUN's device; learns its identity. */
void check_devices(struct check *k);
/* check_processes - what runs here; learns identities of iscsi LUNs. */
void check_processes(struct check *k);
/* check_lvm - the device on which LVM finds each LUN's volumes. */
void check_lvm(struct check *k);
/* check_users - what uses a LUN without detour. */
void check_users(struct check *k);
/* check_disks - size and scheduler of each /dev/detour/LUN. */
void check_disks(struct check *k);
/* check_peers - each peer, over each network, for each LUN; and its clock. */
void check_peers(struct check *k);

/* check_parents - a new list of the devices above the LUNs' disks in sysfs, such
 * as "session1", "rport-7:0-2" and "nvme2". */
json_t *check_parents(const struct check *k);

#endif
