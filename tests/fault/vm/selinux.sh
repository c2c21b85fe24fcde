#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest secilc
# A confined QEMU connects to the plugin's sockets under enforcing SELinux, in a
# guest: tests/lab/inside/selinux.sh.
top=$(realpath "$(dirname "$0")/../../..")
policy=${TMPDIR:-/tmp}/policy
secilc --output="$policy" --filecontext=/dev/null "$top/tests/lab/inside/selinux.cil" || exit 1
stat=$(command -v stat) # that of BusyBox prints no labels
export LAB_SCENARIOS=selinux BOOT_OPTIONS=security=selinux LAB_FILES="$policy:/lab/policy $stat:/lab/stat" \
    LAB_OURS=tests/vhost/nbdkit-vhost-plugin.so
exec bash "$top/tests/lab/one-guest.sh"
