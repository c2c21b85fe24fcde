# SPDX-License-Identifier: BSD-3-Clause
# A browser for status pages.  Screenshots go to $BUILD/screenshots.
# shellcheck shell=bash

for program in chromium chromium-browser google-chrome; do
    found=$(command -v "$program") && break
done
[[ $found ]] || skip_all "chromium is not installed"
shots=$BUILD/screenshots
mkdir -p "$shots"
declare -A PIDS

browser_start() {
    coproc BROWSER { exec python3 "$(dirname "${BASH_SOURCE[0]}")/browser.py"; }
    PIDS[browser]=$BROWSER_PID
}

# browse COMMAND... - its answer is in $answer.
browse() {
    local command=$*
    echo "${command//$'\n'/ }" >&"${BROWSER[1]}"
    read -r -t 60 answer <&"${BROWSER[0]}" || answer="failed: it says nothing"
    echo "$answer"
    [[ $answer == ok* ]]
}

# shows NAME MS EXPRESSION - one line of TAP.
shows() {
    check "$1" browse wait "$2" "$3"
}

# A mark of that class and word stands in what the selector finds.
marked() { # SELECTOR CLASS WORD
    echo "[...document.querySelectorAll('$1 .mark.$2')].some(" \
        "e => e.textContent.includes('$3'))"
}

# pictures NAME - on a desktop and on a telephone, where nothing is cut off.
pictures() {
    browse size 360 800 >/dev/null
    check "$1 fits a telephone" browse wait 1000 \
        'document.documentElement.scrollWidth <= innerWidth &&
         [...document.querySelectorAll(".matrix td")].every(
             e => e.getBoundingClientRect().right <= innerWidth)'
    check "$1 on a telephone is pictured" browse shot "$shots/$1-phone.png"
    browse size 1280 900 >/dev/null
    check "$1 is pictured" browse shot "$shots/$1.png"
}

browser_stop() {
    kill "${PIDS[browser]}" # its end of the pipe is its standard input
    wait "${PIDS[browser]}" 2>/dev/null
    unset "PIDS[browser]"
}
