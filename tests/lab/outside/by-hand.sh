# SPDX-License-Identifier: BSD-3-Clause
# Two hosts of lvm-cluster.sh adopt detour with the commands of "Without Ansible" in
# docs/libvirt.md.  Read it after debian.sh.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# The certificates come from the lab.  After the first init, TIMERS are appended to
# detour.conf.

# shellcheck source=tests/lab/outside/lvm-cluster.sh
. "$LAB_TOP/tests/lab/outside/lvm-cluster.sh"

LAB_HOSTS=(a b)
VOLUMES=(a b)
TIMERS=(probe_interval=1s probe_timeout=3s io_timeout=3s link_timeout=2s failback_after=1s)

# blocks HEADING - the console blocks of that section, one a line, with tabs for
# their newlines and with the lab's host names.
blocks() {
    awk -v heading="$1" '
        /^#+ / { here = substr($0, index($0, " ") + 1) == heading }
        inside && $0 == "```" { inside = 0; print "" }
        inside { printf "%s\t", $0 }
        here && $0 == "```console" { inside = 1 }' "$LAB_TOP"/docs/libvirt.md |
        sed 's/\bh1\b/a/g; s/\bh2\b/b/g; s/ h3//'
}

# enter HOST COMMAND - init's question is answered, and its commands are run.
enter() {
    local command=$2
    [[ $command != "detourctl init"* ]] ||
        command+=" --yes >/run/init && cat /run/init &&
            sed -n '/^Run these commands next/,\$s/^    //p' /run/init | sh -e"
    [[ $2 != "detourctl init "*=* ]] ||
        command+=" && printf '%s\\n' ${TIMERS[*]} >>/etc/detour/detour.conf"
    SAID=$(machine_sh "$1" "$command") || lab_failed "$1: $2: $SAID"
    pass "$1: $2"
}

# follow HEADING - each block on one host at a time.
follow() {
    local all block lines line h here
    mapfile -t all < <(blocks "$1")
    ((${#all[@]} > 0)) || lab_failed "the page has no commands under: $1"
    for block in "${all[@]}"; do
        IFS=$'\t' read -ra lines <<<"$block"
        for h in "${LAB_HOSTS[@]}"; do
            for line in "${lines[@]}"; do
                case $line in
                "host# "* | "$h# "*) here=1 && enter "$h" "${line#*# }" ;;
                *"# "*) here= ;;
                *) [[ ! $here ]] || is "its output" "$SAID" "$line" ;;
                esac
            done
        done
    done
}

# certified HOST ROOT - for cluster_up: the host's certificate and the writers' program.
certified() {
    install -D -t "$2/lab" "$BUILD/tests/tools/guestload" && machine_config "$1" &&
        rm "$2/etc/detour/detour.conf"
}

# installed HOST ROOT - the same, with the programs of make install.
installed() {
    certified "$@" && debian_install "$1"
}

adopt() {
    local h
    follow "Start detour"
    expect_volumes "$DEVICE" "moved onto detour"
    check_fails "the LUN is not reserved yet" "" reserved
    for h in "${LAB_HOSTS[@]}"; do
        expect_check "$h"
    done
    follow "Reserve the LUN"
    must "the array confirms it" reserved
    expect_writers "reserved"
}

# require_device - the mounts get the option of detour-device(8).
require_device() {
    each "its mount requires detour's device" "sed -i \
        's/nofail/&,x-systemd.requires=detour-device@$LAB_LUN.service/' /etc/fstab &&
        systemctl daemon-reload"
}

# ---- the writers: tests/tools/guestload.c --------------------------------------

writers_start() {
    must "$1: the writers start" machine_sh "$1" "rm -rf /run/end /run/load /mnt/load;
        mountpoint /mnt && mkdir /mnt/load || exit;
        { until [ -e /run/end ]; do sleep 1; done; echo end; } 2>/dev/null |
            /lab/guestload /mnt/load 999 >/run/load 2>&1 &
        until grep -qs . /run/load; do sleep 0.5; done; grep ^ready /run/load"
}

requests() {
    machine_sh "$1" "sed -n 's/^tick.* //p' /run/load | tail -n 1"
}

requests_above() {
    (($(requests "$1") > $2))
}

# writers_go_on HOST N - they get past N requests, and have reported nothing.
writers_go_on() {
    within 120000 requests_above "$1" "$2" &&
        machine_sh "$1" "! grep -vE '^(ready|tick)' /run/load"
}

# expect_writers WHEN - more requests than a tick can be behind.
expect_writers() {
    local h
    local -A before
    for h in "${LAB_HOSTS[@]}"; do
        before[$h]=$(requests "$h")
    done
    for h in "${LAB_HOSTS[@]}"; do
        must "$h writes without an error: $1" writers_go_on "$h" $((before[$h] + 8))
    done
}

# writers_end HOST - they read all their data once more.
writers_end() {
    must "$1: the writers saw no error and no mismatch" machine_sh "$1" "touch /run/end;
        until grep -q ^total /run/load; do sleep 1; done; tail -n 5 /run/load;
        grep -q '^total.* errors 0 mismatches 0' /run/load"
}
