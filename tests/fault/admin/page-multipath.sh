#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: kernel-hosts
# The status page in a browser, for hosts with dm-multipath.  Path sda of host b loses
# commands, and so does path sdb of host c.
#
# Goal: the page gives each host the command for its own bad path, and that command
# works as it is.  /health and detourctl agree.
# Timeline: Linux times the commands out after 2 s.  The page shows that within 15 s.

LAB_BACKEND=kernel KERNEL_SELECTOR=service-time
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/browser.sh
. "$LAB_TOP/tests/lib/browser.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
declare -A bad_disk=([b]=sda [c]=sdb)

page_of() { echo "http://$(address "$1" admin):8080"; }
health_says() { curl --silent --noproxy '*' --max-time 5 "$(page_of "$1")/health" | grep -q "$2"; }
paths_say() { ctl "$1" paths | grep -Eq "$2"; }

# port_of HOST DISK - the sessions log in in any order.
port_of() {
    local portal
    portal=$(in_host "$1" sh -c "cat /sys/block/$2/device/../../connection*/iscsi_connection/*/address") || return
    [[ $portal == "$(address san san1)" ]] && echo 1 || echo 2
}

# command_for HOST - an expression for the command that the page gives it.
command_for() {
    echo "[...document.querySelectorAll('section p')].find(e => e.innerText.includes('on $1:'))" \
        "?.querySelector('code')?.innerText"
}

lab_up
start_hosts
within 30000 none_pending || lab_failed "the LUN is not reserved"
for h in "${LAB_HOSTS[@]}"; do
    lab_start "health-$h" "$h" "$BUILD/detour-health" --config "$LAB_DIR/$h/detour.conf"
    lab_start "page-$h" "$h" "$AGENT" forward "$(address "$h" admin):8080" "$(address "$h" net1):10811"
done
within 30000 health_says a . || lab_failed "detour-health does not respond"
browser_start
browse size 1280 900 >/dev/null
check "the page of a opens" browse open "$(page_of a)/"
shows "it has no cause" 30000 '!document.querySelector("section.warn, section.fail")'

for h in b c; do
    port=$(port_of $h "${bad_disk[$h]}") || lab_failed "$h has no ${bad_disk[$h]}"
    in_host $h sh -c "echo 2 >/sys/block/${bad_disk[$h]}/device/timeout"
    load_start $h --rate 10 --writes 0
    array rule "initiator=*:$h" "port=$port" op=read count=3 hold=before for=5000 >/dev/null
done
for h in b c; do
    shows "$h is told its own bad path" 45000 "$(command_for $h) == 'multipathd fail path ${bad_disk[$h]}'"
    check "its /health says the same" within 5000 health_says $h "multipathd fail path ${bad_disk[$h]}"
    check "and so does detourctl paths" paths_say $h "${bad_disk[$h]} +lossy"
done
check "a is told nothing" browse wait 100 "!$(command_for a)"
pictures lossy-paths

browse value "$(command_for b)" >/dev/null
pasted=${answer#ok }
check "b's own page opens" browse open "$(page_of b)/"
shows "the path is not good there" 15000 "$(marked .paths warn "${bad_disk[b]} lossy")"
pictures lossy-path
check "the command runs as it is" in_host b sh -c "${pasted//\"/}"
shows "the page shows the path as failed" 15000 "$(marked .paths warn "${bad_disk[b]} failed")"
check "and so does detourctl paths" paths_say b "${bad_disk[b]} +failed"
expect_io b
check "b keeps its local route" route_is b local
browse errors >/dev/null
is "the console is silent" "$answer" 'ok []'
browser_stop
expect_no_error b
expect_no_error c
lab_end
