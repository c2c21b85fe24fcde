#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The watchdog notices a deadlock in each loop of the plugin and the proxy.
#
# Goal: the process is killed, and its log names the loop.  No other process is killed.
# Timeline: one thread at a time deadlocks, at last while a is redirected through b.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
[[ ! ${SANITIZE-} ]] || skip_all "a sanitizer must be the first to wrap pthread_mutex_lock"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
LAB_HOSTS=(a b)

watched() { DETOUR_WATCHDOG=3s DEADLOCK=$LAB_DIR LD_PRELOAD=$BUILD/tests/tools/deadlock.so "$@"; }
reads() { timeout 2 qemu-io -r -f raw -c 'read 0 4k' "$(uri a)"; }
connects() { in_host a bash -c ": </dev/tcp/$(address b net1)/$(lab_port)"; }
redirects() { eventually peers_serve a && ctl a redirect "$LAB_LUN" b >&2; }

# deadlock PROCESS THREAD LOOP [COMMAND] - COMMAND makes the thread run.
deadlock() {
    local kind host before
    IFS=- read -r kind host _ <<<"$1"
    before=$(wc -l <"$LAB_DIR/log/$1")
    touch "$LAB_DIR/${LAB_PID[$1]}-$2"
    "${@:4}" &>/dev/null
    check "$1 is killed when its thread $2 deadlocks" eventually gone "$1"
    check "it names $3" grep -q "watchdog: $3 has hung" <(tail -n "+$((before + 1))" "$LAB_DIR/log/$1")
    lab_kill "$1" KILL
    watched "start_$kind" "$host"
}

lab_up
watched start_hosts
deadlock plugin-a-vm router_start 'the router'
deadlock plugin-a-vm socket 'an event loop' reads
deadlock plugin-a-vm monitor 'a path monitor'
eventually peers_serve a
deadlock plugin-a-vm link_pool 'the standby loop'
eventually peers_serve a
deadlock proxy-b park 'the standby loop'
deadlock proxy-b detour-proxy 'the main loop' connects
redirects
deadlock plugin-a-vm link_live 'a peer connection' reads
redirects
deadlock proxy-b conn 'a peer connection' reads
is "nothing else was killed" "$(cat "$LAB_DIR"/log/p* | grep -c 'watchdog:')" 8
lab_end
