# SPDX-License-Identifier: BSD-3-Clause
# A fenced host registers anew over one path, and its other path writes.
# shellcheck shell=bash disable=SC2034 # what the lab reads
#
# Goal: LIO takes that write if both portals are in one group, and refuses it if
# each has its own, as docs/multipath.md asks; `detourctl check' tells which it is.
#
# Timeline, on LUN 1 and with sg_persist alone: a registers both paths; b takes
# their key away; a registers the first.  The second writes after each step.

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
    in_host a detourctl --config "$LAB_DIR/a/detour.conf" check |
        grep -c '^warning: .*one portal group'
}

# round SETTINGS LETTER WARNINGS
round() {
    must "$1: all log in" san_settings "$1"
    is "$1: warnings of detourctl check" "$(warnings)" "$3"
    check "$1: a and b register" registered
    is "$1: a writes" "$(written A)" A
    check "$1: b fences a" \
        persist b 1 --preempt --param-rk=0xb --param-sark=0xa1 --prout-type=5
    is "$1: a is refused" "$(written B)" A
    check "$1: a registers one path" \
        persist a 1 --register-ignore --param-sark=0xa2
    is "$1: the other writes G, and the LUN holds $2" "$(written G)" "$2"
    must "$1: the keys are cleared" persist b 1 --clear --param-rk=0xb
}

story_up
round default G 1
round recommended A 0
story_end
