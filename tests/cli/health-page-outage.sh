#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# The status page in a real browser during an outage: its advice is true for each
# host, the present comes first, and a refresh does not disturb the reader.
#
# Three hosts have a real detour-health, two addresses each, and made-up
# processes.  Then one has 40 LUNs, and 31 made-up peers.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/page.sh
. "$TOP/tests/lib/page.sh"

# reports HOST JQ-FILTER - its plugin's answer is that change of a healthy one.
reports() {
    says "$1" plugin-vm1-a "$(jq ".peers = [(\"h1\", \"h2\", \"h3\") as \$h | select(\$h != \"$1\") |
        .peers[0] | .host = \$h] | $2" "$dir/healthy")"
}

# reads NAME SELECTOR TEXT - a check: an element that it finds has that text.
reads() {
    shows "$1" "$PATIENCE_MS" "[...document.querySelectorAll('$2')].some(e => e.innerText.includes(\"$3\"))"
}

# health_says NAME HOST REGEX
health_says() {
    in_time "$1" "$PATIENCE_MS" "$2" /health "(.output // \"\") | test(\"$3\")"
}

# refreshed - waits until the page has been refreshed twice.
refreshed() {
    for _ in 1 2; do
        browse value 'window.time = document.querySelector("header small").innerText'
        browse wait "$PATIENCE_MS" 'document.querySelector("header small").innerText != window.time'
    done >/dev/null
}

# select_command TEXT - with the mouse.
select_command() {
    local code="[...document.querySelectorAll('code')].find(e => e.innerText == '$1')" x y
    browse value "(r => r.x + r.width / 2 + ' ' + (r.y + r.height / 2))($code.getBoundingClientRect())" >/dev/null ||
        return
    read -r _ x y <<<"${answer//\"/}"
    browse click "$x" "$y" >/dev/null
}

first='section:first-of-type:not(details > *)'
lost='.lun_status.verdict += {state: "lost", reason: "a probe timed out"}'
stalled='.queue += {stall_ms: 6000, oldest_inflight_ms: 6000}'
unstable='.failures = {total: 3, hour: 3, age_s: 9}'
h3_is_gone='(.peers[] | select(.host == "h3")) += {state: "not ready", cause: "other", links: []}'

"$TOP/deploy/detour-pki" -d "$dir/pki" issue h3 "$net.3" >>"$dir/pki.log" 2>&1
plugin h1 vm1 a local
cp "$dir/h1/plugin-vm1-a/status.json" "$dir/healthy"
for h in h1 h2 h3; do
    host $h ''
    more_hosts $h 3
    # The others first ask h2 at an address on which it does not listen.
    [[ $h == h2 ]] || sed -i "s/^address = $net.2\$/address = $net.102 $net.2/" "$dir/$h/detour.conf"
    sed -i '/^\[lun vm2/,/^hosts/d' "$dir/$h/detour.conf"
    reports $h .
    proxy $h
    start $h plugin-vm1-a
    start $h proxy
done

# ---- a host is not called dead too early ---------------------------------------

start_health h2
start_health h3
eventually get h2 /health
eventually get h3 /health
start_health h1
seen=
all_are_heard() {
    get h1 / || return 1
    seen+=$(grep -o 'power it off' "$dir/body")
    get h1 /cluster && holds 'all(.hosts[]; .answers)'
}
eventually all_are_heard
is "after a start, and with one network down, no host is to be powered off" "$seen" ""

browse size 1280 900 >/dev/null
check "the page opens" browse open "$(url h1 /)"
shows "its title has the host and its status" "$PATIENCE_MS" 'document.title.includes("h1: pass")'

# ---- advice is true for each host ----------------------------------------------

reports h2 ".lun_status.paths[0]$unstable"
reports h3 ".lun_status.paths[1]$unstable"
reads "two hosts with unstable paths share a warning" h2 "h2 and h3: Unstable path"
reads "one is told its own path" p "on h2: Check the cable, optics and switch port of path sdb"
reads "and so is the other" p "on h3: Check the cable, optics and switch port of path sdc"

# ---- the page, /health and detourctl agree on a path ---------------------------

paths() { "$BUILD/detourctl" --config "$dir/h1/detour.conf" paths; }
reports h1 '.lun_status.paths[0] += {name: "192.168.100.200:3260", detail: "completes no commands; not in use"}'
shows "a path that completes nothing is not good" "$PATIENCE_MS" "$(marked .paths warn ':3260 stalled')"
reads "the cause names it" "$first" "Restore path 192.168.100.200:3260"
health_says "so does /health" h1 "Restore path 192.168.100.200:3260"
check "and detourctl paths" grep -q ':3260 stalled' <(paths)
browse value 'document.querySelectorAll("#processes, article details").forEach(e => e.open = true)' >/dev/null
for size in '360 800' '1280 900'; do
    browse size "$size" >/dev/null
    shows "its name is in one piece, at $size" 1000 '(e => {
        const at = e.data.indexOf("192."), range = new Range();
        range.setStart(e, at);
        range.setEnd(e, at + 20);
        return range.getClientRects().length == 1;
    })(document.querySelector(".paths .mark").firstChild) &&
        document.querySelector("article .name").offsetHeight < 30'
done
pictures stalled-path
reports h1 '.lun_status.verdict += {state: "degraded", lossy_path: "sdc"}'
shows "nor is a path that loses commands" "$PATIENCE_MS" "$(marked .paths warn 'sdc lossy')"
reads "its command has its name" code "multipathd fail path sdc"
reports h1 "$lost | .route += {phase: \"redirected\", peer: \"h2\"}"
reads "with all paths down" "$first" "h1: All paths down"
check "none is good" browse wait 100 '!document.querySelector(".paths .mark.pass")'

# ---- a stall leads -------------------------------------------------------------

reports h1 "$lost | $stalled | .route += {phase: \"redirected\", peer: \"h2\"} |
    .peers[] += {state: \"not ready\", cause: \"stalled\"}"
reads "a stall leads the page while it only warns" "$first.warn" "does not complete (6.0 s)"
health_says "and /health, with the array" h1 "^I/O to vm1 does not complete.*Check the array"

# ---- a host dies ---------------------------------------------------------------

reports h1 ".stalls.time_ms = {hour: 25000, age_s: 9} | .restarts = {hour: 3, age_s: 9} | $h3_is_gone"
reports h3 ".incidents = [{time: $((EPOCHSECONDS - 8)), duration_s: 8.3, longest_wait_ms: 900,
    cause: \"no path\", ongoing: true}]"
incident_has() { echo "document.querySelector('#incidents-h3 li')?.textContent.includes('$1')"; }
shows "an incident is ongoing" "$PATIENCE_MS" "$(incident_has 'ongoing for 8.3 s')"
kill_it h3 health
reads "a dead host comes before three warnings about the past" "$first" "h3: No response on any address"
shows "its incident is no longer said to go on" 1000 "$(incident_has 'lasted at least 8.3 s')"

# ---- a refresh does not disturb ------------------------------------------------

command='detourctl gone h3'
selected="getSelection().toString().trim() == '$command'"
browse value 'scrollTo(0, 0)' >/dev/null
select_command "$command"
check "a click selects a command" browse wait 1000 "$selected"
refreshed
check "a refresh keeps it" browse wait 100 "$selected"
for h in h1 h2; do
    reports $h "$lost | $stalled | .route.phase = \"queueing\" |
        .peers[] += {state: \"not ready\", cause: \"no_paths\"} | $h3_is_gone"
done
reads "the array is suspected although a host is dead" section \
    "h1 and h2: All paths down for vm1 on every host that responds (h3 does not)"
check "new causes keep the selection too" browse wait 100 "$selected"
pictures dead-host

browse value 'document.querySelector(".matrix a").focus()' >/dev/null
for next in h2 h3; do
    browse key Tab >/dev/null
    refreshed
    check "Tab reaches $next, and a refresh keeps the focus" browse wait 100 \
        "document.activeElement.innerText == '$next'"
done

browse size 1280 300 >/dev/null
top='Math.round(document.querySelector(".paths").getBoundingClientRect().top)'
browse value "document.activeElement.blur(), document.querySelector('.paths').scrollIntoView(), window.was = $top" >/dev/null
reports h1 "$h3_is_gone"
reports h2 "$h3_is_gone"
shows "causes end" "$PATIENCE_MS" 'document.querySelectorAll("section").length == 1'
check "and what is being read stays in place" browse wait 100 "Math.abs($top - window.was) <= 1"
kill -STOP "${PIDS[h1/health]}"
shows "the banner for old data is in view, wherever that is" "$PATIENCE_MS" \
    '(r => r.height > 0 && r.top >= 0)(document.getElementById("note").getBoundingClientRect()) &&
     scrollY > 0 && document.title.startsWith("Out of date")'
kill -CONT "${PIDS[h1/health]}"
browse errors >/dev/null
is "the console is silent" "$answer" 'ok []'
stop h1 health
stop h2 health

# ---- 32 hosts with 40 LUNs -----------------------------------------------------

host h1 ''
sed -i '/^\[lun /,$d' "$dir/h1/detour.conf"
more_hosts h1 32
reports h1 "$lost | .route += {phase: \"redirected\", peer: \"h2\"}"
text=$(<"$dir/h1/plugin-vm1-a/status.json")
for i in {1..40}; do
    printf '[lun vm%s]\ndevice = /dev/mapper/vm%s\n' "$i" "$i" >>"$dir/h1/detour.conf"
    ((i > 1)) || continue
    says h1 "plugin-vm$i-a" "${text/\"vm1\"/\"vm$i\"}"
    start h1 "plugin-vm$i-a"
done
start_health h1
in_time "one host has lost 40 LUNs" "$PATIENCE_MS" h1 '/status?summary' '.causes[0].about | length == 40'
cp "$dir/body" "$dir/own"
start_peers 32
# Ten have the same fault, for other times.  Each of the rest has another unstable path.
for i in {2..11}; do
    peer_says "h$i" ".causes[0].text |= sub(\"12 s\"; \"$((10 + i)) s\")" "$dir/own"
done
for i in {12..31}; do
    peer_says "h$i" ".status = \"warn\" | .carries = [] | .luns[] += {status: \"pass\", state: \"local\", peer: null} |
        .causes = [{status: \"warn\", past: true, text: \"Unstable path.\", advice: \"Disable sd$i.\"}]" "$dir/own"
done
browse size 1280 900 >/dev/null
check "the page of 32 hosts opens" browse open "$(url h1 /)"
reads "the dead one comes first" "$first" "? h32: No response on any address"
reads "one cause has the range of its hosts' times" h2 "h1 to h11: All paths down for 40 LUNs (12 to 21 s)"
reads "and one step" p "on h1 to h11: Check each host's links"
shows "each of the others has its own step" "$PATIENCE_MS" '(steps => steps.length == 20 &&
    steps.every(e => /on h(\d+): Disable sd\1\./.test(e.textContent)))(
        [...document.querySelectorAll("section:nth-child(3) p")])'
shows "the matrix begins on the first screen" 1000 \
    'document.querySelector(".matrix").getBoundingClientRect().top < 700'
select_command 'detourctl paths'
peer_says h12 '.causes = [{status: "fail", text: "One."}, {status: "fail", text: "Two."}]' "$dir/own"
reads "worse causes appear" h2 "h12: One."
check "the selected command moves with its cause, and stays in view" browse wait 100 \
    'getSelection().toString().trim() == "detourctl paths" &&
     getSelection().anchorNode.parentElement.closest("#now > details[open]") != null'
pictures large
stop h1 health

browser_stop
tap_end
