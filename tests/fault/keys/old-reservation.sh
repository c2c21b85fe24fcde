#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The LUN comes from another cluster, which is long gone and left its reservation.
#
# Goal: the log says so, and goes on saying it now and then, not with each try.
# Timeline: two tries a second, for as long as it lasts.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

# shellcheck disable=SC2034 # the lab reads it
LAB_HOSTS=(a b)
lab_up
gcc -o "$LAB_DIR/leave" -xc - -liscsi <<'END' || lab_failed 'no compiler'
#include <arpa/inet.h>
#include <iscsi/iscsi.h>
#include <iscsi/scsi-lowlevel.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
/* leave PORTAL IQN LUN TYPE - registers a key and reserves */
static int out(struct iscsi_context *c, int lun, int action, int type, int old, int new)
{
    unsigned char cdb[10] = {0x5F, action, type, 0, 0, 0, 0, 0, 24}, p[24] = {0};
    struct iscsi_data d = {24, p};
    p[7] = old, p[15] = new;
    struct scsi_task *t = scsi_create_task(10, cdb, SCSI_XFER_WRITE, 24);
    t = iscsi_scsi_command_sync(c, lun, t, &d);
    return t ? t->status : -1;
}
int main(int n, char **a)
{
    struct iscsi_context *c = iscsi_create_context("iqn.2001-01.old:cluster");
    int lun = atoi(a[3]), type = atoi(a[4]);
    iscsi_set_targetname(c, a[2]);
    iscsi_set_session_type(c, ISCSI_SESSION_NORMAL);
    if (iscsi_full_connect_sync(c, a[1], lun)) return puts(iscsi_get_error(c)), 1;
    while (out(c, lun, 0x06, 0, 0, 7) == 2) ; /* unit attentions */
    return out(c, lun, 0x01, type, 7, 0);
}
END
in_host b "$LAB_DIR/leave" "$(address san san1):3260" "$LAB_IQN" 1 1 || lab_failed 'b cannot reserve the LUN'
launch_plugin a
lines() { grep -vc 'link ' "$LAB_DIR/log/plugin-a-vm"; }
check "it is told" eventually logged plugin-a-vm 'clear that reservation'
nap 3000
before=$(lines)
nap 6000
check "and not with each try" test $(($(lines) - before)) -le 6
lab_end
