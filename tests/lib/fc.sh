# SPDX-License-Identifier: BSD-3-Clause
# Puts the hosts of kernel.sh on Fibre Channel: Linux's FC transport class, libfc and
# software FCoE.  There is no HBA and no switch.
# shellcheck shell=bash
#
#     LAB_BACKEND=kernel KERNEL_ARRAYS=1; . lab.sh; . fc.sh; lab_enter "$@"; lab_up
#
#     each host ==links 1 and 2== gateway (tcm_fc) --iSCSI-- ports 1 and 2 of the test array
#
# Each link has its own target port in the gateway, and its own session to the array, under
# the host's initiator name.  So the array keeps the reservations, and its rules work as
# usual.  Only a LUN RESET and the abort of a single command end in the gateway.
#
# A cut path is a loss of light, which the host sees.  The hosts also get the array's MORE_LUNS.
#
# tcm_fc hangs for good if a login ends while it has a command (ft_recv_seq() leaks it).
# So a link loses new commands a moment before it fails.  The array must not hold a command
# across a LIP, or for more than 10 s: the gateway then notices that a host is gone.

# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"

# fc_guest HOST FUNCTION ARGUMENT... - of kernel-fc.  The gateway is the host gw.
fc_guest() {
    timeout -s KILL 120 "$AGENT" run "$(kernel_agent "$1")" "$LAB_TOP/tests/lib/kernel-fc" "${@:2}" </dev/null
}

fc_gateway_up() {
    local h n luns KERNEL_CABLES=(san1 san2 admin)
    array set tas on || return 1 # the gateway must get an answer to each command
    for h in "${LAB_HOSTS[@]}" $LAB_CONTROL; do
        for n in 1 2; do
            KERNEL_CABLES+=("fc-$h$n")
            ip link add "fc-$h$n" up type bridge || return 1
        done
    done
    kernel_boot gw && kernel_wait gw || return 1
    for h in "${LAB_HOSTS[@]}" $LAB_CONTROL; do
        luns=(1 "${MORE_LUNS[@]}")
        [[ $h != "$LAB_CONTROL" ]] || luns=(2)
        for n in 1 2; do
            fc_guest gw serve "$h" $n "$(kernel_mac "$h" $((n - 1)))" "${luns[@]}" || return 1
        done
    done >>"$LAB_DIR/log/gateway" 2>&1
}

kernel_plug() {
    local n dir=$LAB_DIR/kernel-$1
    if [[ $1 == gw ]]; then
        echo GATEWAY=yes >>"$dir/settings"
        sed 's/scan = auto/scan = manual/' "$LAB_TOP/tests/lab/machine/iscsid-default.conf" >"$dir/iscsid.conf"
        return
    fi
    echo FC=host >>"$dir/settings"
    running kernel-gw || fc_gateway_up || return 1
    fc_guest gw restart "fc-$1"{1,2} || return 1
    for n in 1 2; do # Fibre Channel sends no frame again, so no queue may overflow
        printf 'link set %s txqueuelen 20000\n' "$1-san$n master fc-$1$n" "gw-fc-$1$n"
    done | ip -batch -
}

kernel_unplug() {
    fc_disconnect "$1" 1 2
}

# lose_commands HOST N... - the links stay up, and logins and aborts still work.  LOSE_ONLY
# can name opcodes, such as '0x28, 0x2a'.
lose_commands() {
    local n fcoe='ether type 0x8906' command='@ll,224,8 0x06' # R_CTL in the frame's header
    command+=${LOSE_ONLY:+ @ll,512,8 { $LOSE_ONLY \}}
    for n in "${@:2}"; do
        echo "table netdev fc-$1$n { chain lose {
            type filter hook ingress device $1-san$n priority 0; $fcoe $command drop; }; }"
    done | nft -f -
}

# pass_commands HOST N...
pass_commands() {
    local n
    for n in "${@:2}"; do
        printf '%s\n' {add,delete}" table netdev fc-$1$n"
    done | nft -f -
}

# fc_disconnect HOST N... - frames vanish.  Both ends first get the time to transfer the
# data of writes that have begun, also on a busy machine.
fc_disconnect() {
    local n
    lose_commands "$@" && nap 200 && in_host gw true && in_host "$1" true || return 1
    for n in "${@:2}"; do ip link set "$1-san$n" nomaster; done
    pass_commands "$@"
}

# links_down HOST N...
links_down() {
    local links=("${@:2}")
    fc_disconnect "$@" && fc_guest "$1" ports disable "${links[@]/#/san}"
}

# links_up HOST N... - no switch has told the gateway of the loss, so its ports restart.
links_up() {
    local n down=()
    pass_commands "$@" || return 1
    for n in "${@:2}"; do
        [[ $(ip link show "$1-san$n") == *' master '* ]] || down+=("$n")
    done
    ((${#down[@]} > 0)) || return 0
    fc_guest gw restart "${down[@]/#/fc-$1}" || { diag "the gateway hangs" && return 1; }
    for n in "${down[@]}"; do ip link set "$1-san$n" master "fc-$1$n"; done
    fc_guest "$1" ports enable "${down[@]/#/san}"
}

# fc_each FUNCTION HOST N... - the host "san" stands for all that run, at the same time.
fc_each() {
    local h job jobs=() status=0
    for h in "${LAB_HOSTS[@]}" $LAB_CONTROL; do
        [[ $2 == san || $2 == "$h" ]] || continue
        running "kernel-$h" || continue
        "$1" "$h" "${@:3}" &
        jobs+=($!)
    done
    for job in "${jobs[@]}"; do wait "$job" || status=1; done
    return $status
}

cut_path() { fc_each links_down "$@"; }
heal_path() { fc_each links_up "$@"; }
black_hole() { cut_path "$1" 1 2; }
heal_paths() { heal_path "$1" 1 2; }

# lip HOST - both of its ports reset their links, and log in again.
lip() {
    lose_commands "$1" 1 2 && nap 200 && in_host gw true && in_host "$1" true &&
        fc_guest gw wait_idle "fc-$1"{1,2} && fc_guest "$1" lip && pass_commands "$1" 1 2
}
