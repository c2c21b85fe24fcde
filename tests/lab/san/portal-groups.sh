# SPDX-License-Identifier: BSD-3-Clause
# A fenced host registers anew over one path, and its other path writes.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: LIO takes that write if both portals are in one group, and refuses it if
# each has its own, as docs/san.md asks; `detourctl check' tells which it is.
# The portals can be regrouped as that page says, while VMs write.
#
# Timeline, on LUN 1 and with sg_persist alone: a registers both paths; b takes
# their key away; a registers the first.  The second writes after each step.
# Between the two rounds, with all hosts under load: the second portal moves, and
# one host after the other logs that path out and in.

# on HOST N COMMAND - with $disk, that path to LUN 1.
on() {
    machine_sh "$1" "(set -- /sys/class/scsi_disk/*:1/device/block/*;
        disk=/dev/\${$2##*/}; $3)"
}

# persist HOST N OPTION... - again after a unit attention.
persist() {
    within 10000 on "$1" "$2" "sg_persist --out ${*:3} \$disk"
}

# written LETTER - over a's second path; prints what b reads afterwards.
written() {
    on a 2 "echo $1 | dd of=\$disk bs=4096 conv=sync oflag=direct" &>/dev/null
    on b 1 "dd if=\$disk bs=4096 count=1 iflag=direct 2>/dev/null | head -n 1"
}

registered() {
    persist b 1 --register-ignore --param-sark=0xb &&
        persist b 1 --reserve --param-rk=0xb --prout-type=5 &&
        persist a 1 --register-ignore --param-sark=0xa1 &&
        persist a 2 --register-ignore --param-sark=0xa1
}

warnings() {
    local said
    said=$(in_host a detourctl --config "$LAB_DIR/a/detour.conf" check)
    (($? <= 2)) && [[ $said ]] &&
        grep -c '^warning: .*share a portal group' <<<"$said"
}

# round SETTINGS LETTER WARNINGS
round() {
    is "$1: warnings of detourctl check" "$(warnings)" "$3"
    check "$1: a and b register" registered
    is "$1: a writes" "$(written A)" A
    check "$1: b fences a" \
        persist b 1 --preempt --param-rk=0xb --param-sark=0xa1 --prout-type=5
    is "$1: a is refused" "$(written B)" A
    check "$1: a registers one path" \
        persist a 1 --register-ignore --param-sark=0xa2
    is "$1: the other writes G, and the LUN holds $2" "$(written G)" "$2"
    persist a 2 --register-ignore --param-sark=0xa2
    is "$1: registered, it writes" "$(written R)" R
    must "$1: the keys are cleared" persist b 1 --clear --param-rk=0xb
}

key_of() {
    value "plugin-$1-vm" lun_status.registration.key
}

# renewed HOST KEY - a condition: it has another one, on both paths.
renewed() {
    local key
    key=$(key_of "$1") && [[ $key != "$2" ]] &&
        [[ $(machine_sh san "array keys" | grep -c "$key") == 2 ]]
}

regroup() {
    local h key node="iscsiadm -m node -p ${SAN_PORTALS#* }"
    start_hosts
    must "all serve" san_calm
    for h in "${LAB_HOSTS[@]}"; do
        load_start "$h" --rate 20 --depth 4
    done
    must "the second portal moves" machine_sh san "array settings recommended"
    for h in "${LAB_HOSTS[@]}"; do
        key=$(key_of "$h")
        must "$h logs that path out" machine_sh "$h" "$node --logout"
        must "$h logs it in" machine_sh "$h" "$node --login"
        check "$h registers both anew" within 60000 renewed "$h" "$key"
        check "all serve" san_calm
    done
    for h in "${LAB_HOSTS[@]}"; do
        expect_no_error "$h"
    done
    story_stop
}

story_up
must "all log in to one group" san_settings default
round default G 1
regroup
round recommended A 0
story_end
