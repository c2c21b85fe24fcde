#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# The status page in a real browser: what each state looks like, on a desktop
# and on a telephone, with and without JavaScript.
#
# Leaves screenshots in $BUILD/screenshots.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/page.sh
. "$TOP/tests/lib/page.sh"

# ---- states --------------------------------------------------------------------

for h in h1 h2; do
    host $h ''
    plugin $h vm1 a local 4000
    proxy $h
    start $h plugin-vm1-a
    start $h proxy
    start_health $h
done
in_time "both hosts are seen" "$PATIENCE_MS" h1 /cluster \
    '[.hosts[].status] == ["pass", "pass"]'

browse size 1280 900 >/dev/null
check "the page opens" browse open "$(url h1 /)"
check "it says so" browse wait 1000 "$(marked header pass pass)"
shows "local" 1000 "$(marked '.matrix td' pass local)"
check "no word of trouble" browse wait 1000 \
    '!document.querySelector(".outlook")'
# whoever reloads the page loses this
browse value 'window.unchanged = true' >/dev/null
pictures local

incident() { # AGE-S DURATION-S WAIT-MS CAUSE
    echo "{\"time\": $((EPOCHSECONDS - $1)), \"duration_s\": $2, \"longest_wait_ms\": $3, \"cause\": \"$4\"}"
}
INCIDENTS="$(incident 64800 8640 900 'no path is left'), $(incident 45 171 171000 '<b>late</b>')" \
    plugin h2 vm1 a local 4000
shows "another host's incidents are on its time line" 9000 \
    '[...document.querySelectorAll("#incidents-h2 rect")].map(
         e => e.getAttribute("class") + " " + Math.round(e.x.baseVal.valueInSpecifiedUnits)).join() ==
     "wait-pass 25,wait-fail 99" && !document.querySelector("#incidents-h1 rect")'
shows "with their causes as text" 1000 \
    'document.querySelector("#incidents-h2 li").textContent.includes("<b>late</b>; longest wait 2 min 51 s")'
shows "each path has its state" 1000 "$(marked .paths pass 'sdb good') && $(marked .paths pass 'sdc good')"
pictures incidents

plugin h1 vm1 a redirected 75 0 'no path is left' '"h2"'
is "each host's page is a click away" "$(browse value \
    'document.querySelector(".matrix th:last-child a").href')" \
    "ok \"$(url h2 /)\""
shows "what VMs feel stands first" 5000 \
    'document.querySelector("header + #now > .outlook")?.innerText.includes("through h2")'
shows "redirected, by itself" 5000 "$(marked '.matrix td' warn redirected)"
shows "with its reason" 1000 'document.querySelector(".matrix").innerText
    .includes("through h2: no path is left")'
pictures redirected

plugin h1 vm1 a queueing 9 8000 'no peer can serve'
shows "queueing" 5000 "$(marked '.matrix td' fail queueing)"
check "details are folded" browse wait 100 '!document.querySelector("details[open]")'
browse value 'document.querySelectorAll("details").forEach(e => e.open = true) ||
    (document.getElementById("content").dataset.old = 1)' >/dev/null
shows "and stay open once opened" 5000 '!document.getElementById("content").dataset.old &&
    !document.querySelector("details:not([open])")'
shows "curves are drawn" 1000 \
    'document.querySelectorAll("polyline").length == 2'
pictures queueing

kill_it h1 plugin-vm1-a
kill_it h2 health
column='.matrix td:nth-child'
shows "unknown: a process" 6000 "$(marked "$column(2)" unknown unknown)"
shows "and in its place" 1000 "$(marked article unknown unknown)"
shows "unknown: a host" 9000 "$(marked "$column(3)" unknown unknown)"
pictures unknown
check "it is the same page still" browse wait 100 window.unchanged

evil='<img src=x onerror=alert(1)><script>alert(1)</script>'
says h1 proxy "{\"process\": \"proxy\", \"luns\": [{\"lun\": \"$evil\"}]}"
shows "hostile text is text" 5000 'document.body.innerText.includes("onerror")'
check "and nothing else" browse wait 100 \
    '!document.querySelector("img, main script")'

# ---- the page itself -------------------------------------------------------------

browse errors >/dev/null
is "the console is silent" "$answer" 'ok []'
browse value 'performance.getEntriesByType("resource")
    .filter(e => !e.name.startsWith(location.origin)).length' >/dev/null
is "nothing comes from elsewhere" "$answer" 'ok 0'
kill -STOP "${PIDS[h1/health]}"
shows "an old page says that it is old" 9000 \
    'document.body.classList.contains("stale") &&
     document.getElementById("note").innerText.includes("No response")'
browse shot "$shots/stale.png" >/dev/null
kill -CONT "${PIDS[h1/health]}"
shows "until it is not" 9000 '!document.body.classList.contains("stale")'

browse script off >/dev/null
check "without JavaScript" browse open "$(url h1 /)"
shows "all is there" 1000 "$(marked '.matrix td' unknown unknown)"

browser_stop
tap_end
