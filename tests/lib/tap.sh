# SPDX-License-Identifier: BSD-3-Clause
# TAP for scripts: one line for each check, the plan at the end.
# shellcheck shell=bash

# shellcheck source=tests/lib/path.sh
. "${BASH_SOURCE[0]%/*}/path.sh"

TAP_DONE=0
TAP_FAILED=0
# A subshell cannot count a failure, and its output may be discarded.  So it leaves a
# line in this file, and tap_end fails the script.
TAP_LOST=${TMPDIR:-/tmp}/tap-lost.$SRANDOM
# A subshell whose results do get counted sets this to its own level.
TAP_SHELL=0

# Bash calls this in a subshell.  To find out whether a program exists, use command -v.
command_not_found_handle() {
    local message="${BASH_SOURCE[1]-$0}: line ${BASH_LINENO[0]}: $1: command not found"
    echo "$message" >&2
    echo "$message" >>"$TAP_LOST"
    return 127
}

# pass NAME, fail NAME [WHY] - the result of one check.
pass() {
    TAP_DONE=$((TAP_DONE + 1))
    echo "ok $TAP_DONE - $1"
}

fail() {
    TAP_DONE=$((TAP_DONE + 1))
    TAP_FAILED=$((TAP_FAILED + 1))
    echo "not ok $TAP_DONE - $1"
    if [[ -n ${2-} ]]; then diag "$2"; fi
    ((BASH_SUBSHELL == TAP_SHELL)) || echo "failed in a subshell: $1" >>"$TAP_LOST"
}

# diag TEXT - for people; each line becomes a comment.
diag() {
    printf '%s\n' "$*" | sed 's/^/# /'
}

# check NAME COMMAND... - passes when the command succeeds; what it prints is
# shown only when it fails.
check() {
    local name=$1 out
    shift
    if out=$("$@" 2>&1 </dev/null); then
        pass "$name"
    else
        fail "$name" "failed ($?): $*"$'\n'"$out"
    fi
}

# check_fails NAME PATTERN COMMAND... - passes when the command fails and says
# why: its output matches the extended regular expression.
check_fails() {
    local name=$1 pattern=$2 out
    shift 2
    if out=$("$@" 2>&1 </dev/null); then
        fail "$name" "succeeded: $*"$'\n'"$out"
    elif grep -Eq -- "$pattern" <<<"$out"; then
        pass "$name"
    else
        fail "$name" "does not say /$pattern/: $*"$'\n'"$out"
    fi
}

# is NAME GOT WANT - passes when both are the same text.
is() {
    if [[ $2 == "$3" ]]; then
        pass "$1"
    else
        fail "$1" "got:    $2"$'\n'"wanted: $3"
    fi
}

# at_most NAME GOT LIMIT [UNIT] - passes when the number is not above the limit.
at_most() {
    if [[ $2 =~ ^[0-9]+$ ]] && (($2 <= $3)); then
        pass "$1 ($2 of $3 ${4-ms})"
    else
        fail "$1" "got $2 ${4-ms}, the limit is $3"
    fi
}

# The limit of a wait for a state.  It is generous, yet shorter than a SCSI timeout,
# which would bring many states about without detour's own reaction.
PATIENCE_MS=${PATIENCE_MS:-20000}

# eventually COMMAND... - waits until it succeeds, with the lab's within.
eventually() {
    within "$PATIENCE_MS" "$@"
}

# listens PID PATH - a condition.  A socket's file exists before it accepts clients.
listens() {
    awk -v path="$2" '$4 == "00010000" && $8 == path { found = 1 } END { exit !found }' \
        "/proc/$1/net/unix"
}

# skip_all REASON - end the script: it cannot run here.  That hides no earlier failure.
skip_all() {
    if [[ -e $TAP_LOST ]] || ((TAP_FAILED > 0)); then
        tap_end
        exit 1
    fi
    echo "$1"
    exit 77
}

# bail_out REASON - end the script: it could run here, but its set-up has failed.
bail_out() {
    echo "Bail out! $1"
    exit 1
}

# set_up COMMAND... - or end the script with its output as the reason.  Status 1
# means that this machine lacks something, and skips.
set_up() {
    local why
    why=$("$@") && return
    (($? == 1)) || bail_out "$why"
    skip_all "$why"
}

# tap_end - print the plan; the script's last command.
tap_end() {
    if [[ -e $TAP_LOST ]]; then
        fail "every command has run, and every result was counted" "$(sort -u "$TAP_LOST")"
        rm -f "$TAP_LOST"
    fi
    ((TAP_DONE > 0)) || fail "the script has run a check"
    echo "1..$TAP_DONE"
    ((TAP_FAILED == 0))
}
