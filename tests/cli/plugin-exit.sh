#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The plugin exits when it has no client and is told to.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter_loopback
# shellcheck disable=SC2034 # the lab reads it
LAB_LUN_CONFIG="hosts = a"
lab_up

# A cancelled thread keeps the locks that it holds, such as that of stderr.
for program in nbdkit-detour-plugin.so detour-{proxy,health,device} detourctl; do
    is "$program cancels no thread" \
        "$(nm --dynamic "$BUILD/$program" | grep -c pthread_cancel)" 0
done

# nbdkit sends SIGTERM to the server when the command has finished.
for ((runs = 0; runs < 20; runs++)); do
    # shellcheck disable=SC2016 # for nbdkit
    timeout --kill-after=1 20 "${LAB_WRAP[@]}" nbdkit -U - --run 'nbdinfo --size "$uri"' \
        "$BUILD/nbdkit-detour-plugin.so" lun="$LAB_LUN" client="run$runs" \
        config="$LAB_DIR/a/detour.conf" >>"$LAB_DIR/log/runs" 2>&1 || break
done
is "nbdkit --run exits 20 times in a row" $runs 20
is "and logs no error" "$(grep error "$LAB_DIR/log/runs")" ""

# The plugin does not handle SIGQUIT itself.  bash ignores it in background jobs,
# but nbdkit installs its own handler.
start_plugin a
kill -QUIT "${LAB_PID[plugin-a-vm]}"
check "nbdkit's own shutdown runs the plugin's cleanup" \
    eventually test ! -e "$(control_socket plugin-a-vm)"
lab_end
