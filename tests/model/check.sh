# SPDX-License-Identifier: BSD-3-Clause
# tier: model; needs: spin
# The fencing rules of docs/internals/design.md section 5, searched by Spin: no ghost and
# no client left waiting with all of them, a ghost without any one.
#
#   check.sh        full searches of a small bound: with MODEL_FAULTS faults, 2
#                   in `make check T=model/` (a minute), 3 in `make model` (some)
#   check.sh large  a bitstate search of a larger one
# shellcheck shell=bash disable=SC2034
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=tests/lib/tap.sh
. "$here/../lib/tap.sh"
work=$(mktemp -d "${TMPDIR:-/tmp}/model.XXXXXX") || exit 1
trap 'rm -rf "$work"' EXIT

SEARCHED=0 # states, in all searches that found nothing

# search NAME DEFINES [CFLAGS] - what Spin says goes to $work/NAME.
search() {
    local folder="$work/$1.d"

    mkdir "$folder"
    # shellcheck disable=SC2086
    (cd "$folder" && spin -a $2 "$here/${model:-fencing}.pml" &&
        gcc -w -DSAFETY -DVECTORSZ=256 ${3--O0 -DCOLLAPSE} -o pan pan.c &&
        ./pan -m100000 "-w${bits:-20}") >"$work/$1" 2>&1
    rm -rf "$folder"
}

states() { sed -nE 's/^ *([0-9]+) states, stored.*/\1/p' "$work/$1"; }

# holds NAME TEXT - no ghost, and in the end the client is served.
holds() {
    if grep -q 'errors: 0' "$work/$1" &&
        ! grep -Eq 'out of memory|depth too small' "$work/$1"; then
        SEARCHED=$((SEARCHED + $(states "$1")))
        pass "$2: $(states "$1") states"
    else
        fail "$2" "$(<"$work/$1")"
    fi
}

# fails NAME TEXT DEFINES - Spin finds an assertion violated.
fails() {
    search "$1" "$3"
    if grep -q 'assertion violated' "$work/$1"; then
        pass "$2"
    else
        fail "$2" "$(<"$work/$1")"
    fi
}

RULES=0 NEEDED=0
# needs BACKEND DEFINES RULE FAULTS [WHAT] - without the rule there is a ghost.
needs() {
    local failed=$TAP_FAILED

    RULES=$((RULES + 1))
    fails "$1-$3" "$1: without $3 there is ${5-a ghost}" \
        "$2 -DBROKEN -DFAULTS=$4 -DNO_RULE_$3"
    ((TAP_FAILED > failed)) || NEEDED=$((NEEDED + 1))
}

# rules BACKEND DEFINES <<RULES
rules() {
    local rule faults what

    for what in FENCED ABORTED HOME READ EARLY; do
        fails "$1-$what" "$1: the searches come to $what" \
            "$2 -DFAULTS=3 -DREACH_$what"
    done
    while read -r rule faults; do
        needs "$1" "$2" "$rule" "$faults"
    done
}

COMMON='STEP1 3
OLDER 2
WAIT 2
FENCE 1
ABORT 1
SUSPECT_SELF 1
SUSPECT_PEER 2
CLOSE 2
DRAIN 1
ANSWER 3
HOME_FENCE 2
DISK_SUSPECTS 1
DISK_GENERATION 2
DISK_HOME 3
FINAL 1
EARLY 2'

# The first reservation, and the change from fence = drain to pr.
first() {
    local model=first rule

    fails first-FENCED "first: the searches come to FENCED" -DREACH_FENCED
    for rule in ALL_HOSTS RESTORE RESERVED KEYLESS UNFENCED; do
        needs first '' "$rule" 2 "a violation"
    done
}

# Aborts, lost sessions and resets in the iscsi backend.
recovery() {
    local model=iscsi_recovery rule

    for rule in RESEND SAME_SESSION REINSTATE TRUST; do
        needs recovery '' "$rule" 3 "a violation"
    done
}

# What a fencer concludes from two readings of the keys.
memory() {
    local model=memory rule

    for rule in GAP RESTART FORGET UNRESERVED SAME_NEXUS LATE_RESET \
        SAME_READING EXPIRY; do
        needs memory '' "$rule" 0
    done
    fails quick "memory: a reservation that returns unnoticed hides a write" \
        -DQUICK_RESTORE
}

# Only the abort of a host's one ordinary key is a complete fence.
key_order() {
    local model=key_order rule

    for rule in MARK BOOT_MARK LEDGER LEDGER_FIRST RESUME TEMPORARY UNSEAL IN_PLACE \
        ABORT_ENDED LEFTOVERS UNBROKEN ORDINARY COMPLETED REQUESTED RECEIPT_KEY \
        NO_GAP SAME_READING; do
        needs order "-DWITHOUT=$rule" "$rule" 2
    done
    needs sessions '-DSESSIONS -DWITHOUT=SESSION' SESSION 1
    needs sessions '-DSESSIONS -DWITHOUT=ORDINARY' ORDINARY 1
    needs sessions '-DSESSIONS -DUPGRADED -DWITHOUT=NO_SESSION' NO_SESSION 1
    fails late-register "order: a late REGISTER brings an old key back" -DLATE_REGISTER
}

# A write that Linux has repeated after the loss of a SCSI path.
lost_path() {
    local model=lost_path rule

    for rule in LOST_PATH CURRENT_VIEW SUCCESSOR ABORT_ENDED KEY_LISTED; do
        needs path "-DWITHOUT=$rule" "$rule" 3
    done
    for rule in RESET_LAST SHARED_BEGAN SHARED_ENDED; do
        needs path "-DNO_ABORT -DWITHOUT=$rule" "$rule" 3
    done
    for rule in FC_LOGIN FC_KEEPS_KEY FC_SECOND_ROUND FC_ONLY_PATH FC_SUCCESSOR; do
        needs path "-DFC -DWITHOUT=$rule" "$rule" 3
    done
    needs path '-DFC -DPEER -DWITHOUT=FC_EACH_KEY' FC_EACH_KEY 3
    fails path-quick "path: a write that Linux repeats at once goes unnoticed" -DQUICK
    fails path-blip "path: so does one that it repeats on the same path" '-DFC -DBLIP'
    fails path-rival "path: a second fencer hides the write under a temporary key" '-DFC -DPEER -DRIVAL'
}

# The same after the loss of an NVMe controller.
lost_controller() {
    local model=lost_controller rule

    for rule in LOST_PATH EACH_LOSS LAST_LOSS SUCCESSOR ABORTED SAME_KEY; do
        needs nvme "-DWITHOUT=$rule" "$rule" 3
    done
    fails nvme-slow "nvme: a target keeps a write beyond the quiesce time" -DSLOW_TARGET
    fails nvme-unread "nvme: an unread write passes under the next key" -DUNREAD
}

# The start of a dead host's VM.
starts() {
    local model=gone rule

    for rule in GONE_FENCE NEW_KEY IN_DOUBT CLOSE; do
        needs gone '' "$rule" 0
    done
    needs gone '' SPACED 0 "a series of fences"
    needs gone -DLEASE LEFT_BEHIND 0
}

# The searches with all rules: NAME|MODEL|DEFINES|TEXT
FULL="block|fencing|-DFAULTS=${MODEL_FAULTS:-2}|no ghost, everybody is served
dead|fencing|-DFAULTS=2 -DDEATHS|also with paths lost for good
fails|fencing|-DFAULTS=2 -DFAILS|also if a peer's kernel fails a write in flight
iscsi|fencing|-DISCSI -DFAULTS=${MODEL_FAULTS:-2}|no ghost, everybody is served
conflict|fencing|-DISCSI -DFAULTS=2 -DFAILS|also if a conflict fails a write in flight
first|first|-DFAULTS=${MODEL_FAULTS:-2}|no write is refused or stale, the LUN ends up reserved
recovery|iscsi_recovery|-DFAULTS=3|no stale write, no reset causes another
gone|gone||no write survives a start, one fence for each fault
gone-lease|gone|-DLEASE|no write in a peer survives a lease
memory|memory||no write survives a fence
path|lost_path|-DPEER|no copy survives its write's answer, or a peer's fence
path-reset|lost_path|-DNO_ABORT|the same without PREEMPT AND ABORT
path-fc|lost_path|-DFC -DPEER|the same if a path returns with its old login
path-fc-reset|lost_path|-DFC -DNO_ABORT|the same with both
nvme|lost_controller||no copy survives its write's answer
order|key_order|-DFAULTS=2|no old write survives a fence or a new key
sessions|key_order|-DFAULTS=3 -DSESSIONS|no old write survives the fence of a host whose keys are all temporary
sessions-upgraded|key_order|-DFAULTS=3 -DSESSIONS -DUPGRADED|the same beside a key from before an upgrade"

small() {
    local name file defines text level

    # Meanwhile, on another processor.  Only large searches repay the optimiser.
    while IFS='|' read -r name file defines text; do
        [[ $file == fencing && $defines == *FAULTS=3 ]] && level=-O2 || level=-O0
        model=$file search "$name-full" "$defines" "$level -DCOLLAPSE"
    done <<<"$FULL" &
    rules block '' <<<"$COMMON"$'\nLOCK 1\nPREDECESSOR 1\nLATE_PATH 2'
    needs block -DFAILS REOPEN 2
    needs block -DFAILS UNFINISHED 2
    rules iscsi -DISCSI <<<"$COMMON"$'\nJOIN 3\nGRAVES 1\nAGAIN 2\nEPOCH 2'
    needs iscsi '-DISCSI -DFAILS' UNENDED 2
    first
    recovery
    memory
    starts
    key_order
    lost_path
    lost_controller
    wait
    while IFS='|' read -r name file defines text; do
        holds "$name-full" "$name: $text"
    done <<<"$FULL"
}

large() {
    local bits=32 # 512 MiB

    search block-large "-DFAULTS=4 -DDEATHS" "-O2 -DBITSTATE"
    holds block-large "block, bitstate"
    search iscsi-large "-DISCSI -DFAULTS=4" "-O2 -DBITSTATE"
    holds iscsi-large "iscsi, bitstate"
}

"${1:-small}"
tap_end || exit 1
[[ ${1-} ]] || echo "model: ok, $SEARCHED states," \
    "$NEEDED of $RULES rules needed"
