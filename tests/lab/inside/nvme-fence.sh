# SPDX-License-Identifier: BSD-3-Clause
# A fenced host's write that hangs in Linux's NVMe target (6.13 or later).
# shellcheck shell=bash disable=SC2034 # what the lab's words read
#
# Goal: with fence = pr the write never lands on newer data.  Without the fence it
# does.  The target has another model name, and is set up so that its abort works;
# nvme-unfit.sh leaves it as it comes.
# Timeline of a round: a's write is held below the target; a's port becomes
# inaccessible; b fences a and serves it; the write is sent again and a newer one
# follows; the held write is released; the port is back and a fails back.
#
#   nbdkit, with tests/tools/holdwrites.c -> /dev/nbd1 -> the target
#   port 1: a, /dev/nvme0n1        port 2: b, /dev/nvme1n1
#
# One kernel plays both hosts, so its native multipath must be off: it would join
# them into one device.  Hence this scenario needs a guest of its own.

export BUILD=/lab/build
# shellcheck source=tests/lib/ghost.sh
. /lab/tests/lib/ghost.sh
GHOST_PROXIES=(b)
# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
# shellcheck source=tests/lab/inside/nvme-target.sh
. "$(dirname "$0")/nvme-target.sh"
lab_enter "$@"
MODEL=${MODEL:-LABARRAY}

heal_everything() {
    ana 1 optimized
}

calm() {
    release_all
    heal_everything
    within 60000 ready
}

ready() {
    proxy_is b serving && route_is a local && peers_serve a
}

both_have_it() {
    [[ -b /dev/nvme0n1 && -b /dev/nvme1n1 ]]
}

hung() {
    hold old at=medium "offset=$GHOST_AT" count=4096 max=1
    vm a write old 0 O
    caught old || return
    ana 1 inaccessible
    overtake a old && content a 0
}

load_modules nbd
while read -r module; do
    options=()
    [[ $module != nvme-core.ko ]] || options=(multipath=N)
    insmod "/modules/$module" "${options[@]}" 2>/dev/null
done </modules/order.nvme
disk_that_holds 64M || lab_failed "no disk"
{ nvme_target /dev/nbd1 "$MODEL" && nvme_connect 1 a && nvme_connect 2 b &&
    within 10000 both_have_it; } || lab_failed "no namespace for each host"
[[ $MODEL == Linux ]] || { nvme_abort_works && within 10000 both_have_it; } ||
    lab_failed "the namespace does not return"
LAB_DEVICE=([a]=/dev/nvme0n1 [b]=/dev/nvme1n1)
host_config a
host_config b

if [[ $MODEL == Linux ]]; then
    programs ""
    expect_clean "a write that hangs in a target that cannot abort" hung
    is "nobody was fenced" "$(value proxy-b luns.0.fences)" 0
    check "a fails back" calm
    lab_end
    exit
fi
programs fence
expect_corrupt "a write that hangs in the NVMe target" fence hung
programs ""
expect_clean "a write that hangs in the NVMe target" hung
check "b has fenced a each time" \
    test "$(value proxy-b luns.0.fences)" -ge "$GHOST_ROUNDS"
check "a fails back" calm
lab_end
