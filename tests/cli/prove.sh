#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# detourctl prove: a good array passes, and each lie is found by the rule that it
# breaks.  All arrays are tried at once.
set -u

cd "$(dirname "$0")/../.." || exit 1
# shellcheck source=tests/lib/tap.sh
. tests/lib/tap.sh
# shellcheck source=tests/lib/sanitizer.sh
. tests/lib/sanitizer.sh

# A network of our own, with loopback only.
if [[ -z ${PROVE_INSIDE-} ]]; then
    for as in "" "--user --map-root-user"; do
        # shellcheck disable=SC2086 # two words, or none
        if unshare $as --net true 2>/dev/null; then
            PROVE_INSIDE=1 exec unshare $as --net bash "$0" "$@"
        fi
    done
    skip_all "no network namespace of our own"
fi
ip link set lo up || exit 1

B=${BUILD:-$PWD/build}
DIR=$(mktemp -d "${TMPDIR:-/tmp}/prove.XXXXXX") || exit 1
trap '{ kill -KILL $(jobs -p); wait; rm -rf "$DIR"; } 2>/dev/null' EXIT
NUMBER=0 ARRAYS=()

# array_up NAME SAY... - an array with three ports; its device is in $device.
array_up() {
    local name=$1 say
    shift
    NUMBER=$((NUMBER + 1))
    ARRAYS+=("$name")
    device=iscsi://127.1.$NUMBER.1,127.1.$NUMBER.2,127.1.$NUMBER.3/iqn.2026-11.test:prove/1
    truncate -s 40M "$DIR/$name.1" "$DIR/$name.2"
    "$B/tests/tools/array" --control "$DIR/$name" --target iqn.2026-11.test:prove \
        --port "127.1.$NUMBER.1:3260" --port "127.1.$NUMBER.2:3260" \
        --port "127.1.$NUMBER.3:3260" \
        "$DIR/$name.1" "$DIR/$name.2" 2>"$DIR/$name.log" &
    until tell "$name" held >/dev/null 2>&1; do sleep 0.01; done
    tell "$name" set tas on
    for say; do
        tell "$name" "$say" >/dev/null
    done
}

tell() {
    # shellcheck disable=SC2086 # words
    "$B/tests/tools/array" --say "$DIR/$1" $2 "${@:3}"
}

prove() {
    timeout 180 "$B/detourctl" prove "$@" 2>&1
}

# judged NAME [RULE|...] - what was not passed: "fail strangers note flush"; these
# rules are left out.
judged() {
    grep -Ev "^[a-z]+: (${2-latency}|fence-cost):" "$DIR/$1.said" |
        sed -nE 's/^(fail|note|skip): ([a-z-]+): .*/\1 \2/p' | paste -sd ' '
}

# left NAME - what a proof has left on the LUN.
left() {
    tell "$1" keys | grep -v '^ok$'
    cmp -s -n 41943040 "$DIR/$1.1" /dev/zero || echo data
}

# ---- lies ------------------------------------------------------------------------

# So that writes of the first host are under way when it is cut off: three times
# four rounds of 32.
# The time is less than a proof waits for what comes late.
SLOW='rule op=write port=1 lba=0-16383 count=384 hold=before for=1300'

# lie NAME WANT SAY... - begin with one; WANT is what it must be judged.
declare -A WANT PID
LIES=()
lie() {
    local name=$1
    WANT[$name]=$2
    LIES+=("$name")
    shift 2
    array_up "$name" "$@" "$SLOW"
    mkdir "$DIR/$name.state"
    sed "s,/tmp/detour-try\$,$DIR/$name.state," deploy/examples/try.conf \
        >"$DIR/$name.conf"
    { prove --config "$DIR/$name.conf" "$device" >"$DIR/$name.said"; } &
    PID[$name]=$!
}

# where no write is under way when a host is cut off
mark='lba=16384-16511'

lie none ""
# Hosts use ports 1 and 2.  What is said about port 3 concerns one rule only, not the
# look at the LUN over each port before anything is written (skip=1).
lie many "fail identity fail size fail flush note fua note latency note power-loss \
fail keys-everywhere fail generation fail strangers-trim fail cut-off note reset-told note abort-told" \
    "rule op=inquiry port=3 skip=1 count=1 data=20:ff" \
    "rule op=capacity port=3 count=1 data=6:0000" \
    "rule op=flush sense=5/20/00" \
    "rule op=mode data=2:00" \
    "rule op=read port=3 hold=before for=200" \
    "rule op=pr-out sa=6 count=1 sense=5/26/00" \
    "rule op=pr-in sa=0 port=3 skip=1 count=1 data=4:00000000" \
    "rule op=pr-in sa=0 data=0:00000001" \
    "rule op=same check=no" \
    "rule op=pr-out sa=4 skip=1 count=1 do=no status=good" \
    "set tas off"
lie strangers "fail same-data fail strangers fail cut-off fail path-returns" \
    "rule op=read port=3 $mark skip=1 count=1 volume=2" "rule op=write $mark check=no"
# LUN RESETs help where the abort lies, and the last rule is detour with them.
lie abort-none "note abort-holder note abort-other note lost-path" \
    "rule op=pr-out sa=5 abort=none" \
    "rule op=write lba=16512-20607 count=32 hold=before for=1300"
lie abort-holder "note abort-other note lost-path" "rule op=pr-out sa=5 abort=holder"
lie abort-late "note abort-holder note abort-other note lost-path" "rule op=pr-out sa=5 abort=late"
lie abort-refused "note abort-holder note abort-other note lost-path" "rule op=pr-out sa=5 sense=5/24/00"
lie reset-none "note abort-holder note abort-other fail reset note lost-path" \
    "rule op=pr-out sa=5 sense=5/24/00" "rule op=reset abort=none"
lie refused-silent "note abort-holder note abort-other note reset-told note abort-told note lost-path" \
    "rule op=pr-out sa=5 sense=5/24/00" "set tas off"
lie reset-refused "fail reset fail reset-keys skip reset-told" "rule op=reset response=5"
lie key-by-hba "fail key-each skip keys-everywhere skip generation skip strangers \
skip strangers-trim skip cut-off skip holder-cut-off skip cut-off-harmless \
skip late-preempt skip attention skip path-returns skip abort-holder \
skip abort-other skip reset skip reset-keys skip reset-told skip abort-told \
skip lost-path skip detour" "set by-hba on"

# An answer that takes seconds is late, and not missing.
SLOW=${SLOW/1300/3000} lie late-answers "note abort-holder note abort-other note lost-path" \
    "rule op=pr-out sa=5 abort=none"
lie slow-keys "" "rule op=pr-out sa=6 hold=before for=100"
lie serial "note power-loss note lost-path" "set serial on" "set no-aptpl on" "rule op=pr-out sa=6 hold=before for=100"
lie uncounted "fail generation" "set skips-replace on"
lie spdk "note power-loss" "set skips-replace on" "set no-aptpl on" "set vendor NVMe" "set product SPDK"
# Like FreeBSD's second controller, port 3 has the right keys only until a PREEMPT.
lie wrong-victim "fail keys-everywhere" "rule op=pr-in sa=0 port=3 skip=2 count=1 data=4:00000000"

# A port that carries no data is no fault of the array.
SLOW=${SLOW/port=1/port=2} lie standby "note paths" "port 1 2"
lie standby-keys "note paths fail keys-everywhere skip detour" "port 3 2" \
    "rule op=pr-in sa=0 port=3 data=4:00000000"
lie unavailable "skip paths skip identity skip keys-everywhere skip detour" "port 2 3"

# What a busy machine may add to a lie; to all others a latency.
declare -A BUSY=([many]=nothing [reset-refused]="latency|detour")

array_up silent "rule op=read hold=before"
prove "$device" >"$DIR/silent.said" &
silent=$!

for name in "${LIES[@]}"; do
    wait "${PID[$name]}"
    rc=$?
    want=0
    [[ ${WANT[$name]} != *fail* ]] || want=1
    [[ $name != unavailable ]] || want=2
    is "$name: found" "$rc $(judged "$name" "${BUSY[$name]-latency}")" \
        "$want ${WANT[$name]}"
    is "$name: nothing is left on the LUN" "$(left "$name")" ""
done

# kept NAME - what hosts are told of the array.
kept() {
    sed '/^#/d' "$DIR/$1.state/arrays" | cut -f 1,4,6- | sed 's/\taborts-answered//; s/\tdrops-nothing//'
}
is "kept: of a good array" "$(kept none)" $'DETOUR\tfit'
is "kept: of one that takes LUN RESETs" "$(kept abort-none)" $'DETOUR\tfit+reset'
is "kept: of one that is not fit" "$(kept reset-none)" $'DETOUR\tunfit'
is "kept: of one that refuses LUN RESET" "$(kept reset-refused | cut -f 2)" unfit
check "the advice is to allow it" grep -q 'must allow LUN RESET' "$DIR/reset-refused.said"
is "kept: of one with a standby port" "$(kept standby)" $'DETOUR\tfit'
check "kept: that aborts are answered" grep -q 'aborts-answered$' "$DIR/none.state/arrays"
is "kept: but not if each fence takes a reset" "$(grep -c aborts-answered "$DIR/abort-refused.state/arrays")" 0
check "kept: that such an array drops nothing" grep -q 'drops-nothing$' "$DIR/abort-refused.state/arrays"
check "kept: silent aborts, and no APTPL" grep -q $'aborts-silent\tno-aptpl$' "$DIR/many.state/arrays"
check "slow reservation commands are timed" \
    grep -Eq '^note: fence-cost: .*REGISTER [0-9]{3}.* continues' "$DIR/slow-keys.said"
check "and it is noticed if all hosts wait" grep -q '^note: fence-cost: .*all hosts waits' "$DIR/serial.said"
check "a lost path pauses nobody else on a good array" grep -q '^pass: lost-path:' "$DIR/none.said"
check "it costs a reset where aborts are refused" \
    grep -q '^note: lost-path: .*LUN RESET.*retries' "$DIR/abort-refused.said"
check "and a stall where commands are dropped too" \
    grep -q '^note: lost-path: .*LUN RESET.*stalls' "$DIR/refused-silent.said"
check "the advice for silent aborts outlasts a reset" grep -q 'sdparm .*--save' "$DIR/many.said"
check "SPDK's missing setting is named" grep -q ptpl_file "$DIR/spdk.said"
check "wrong keys after a PREEMPT are named" grep -q 'wrong keys after a PREEMPT' "$DIR/wrong-victim.said"
check "an incomplete test names its cause" grep -q '^prove: the rule paths was not tested' "$DIR/unavailable.said"
check "and the next command" grep -q '^prove: next: .*detourctl prove iscsi:' "$DIR/unavailable.said"
check "nothing is kept of an incomplete test" test ! -e "$DIR/unavailable.state/arrays"

wait "$silent"
is "an array that hangs is given up" "$? $(head -n 2 "$DIR/silent.said" | tail -n 1)" \
    "2 prove: cannot read the LUN: Connection timed out"

# ---- a target that others wrote --------------------------------------------------

# tgtd_up PORTAL... - tgtd with a LUN of its own
tgtd_up() {
    local IFS=, adm=(tgtadm -C 1 --lld iscsi)
    export TGT_IPC_SOCKET=$DIR/ipc
    tgtd -f -C 1 --iscsi "${*/#/portal=}" >"$DIR/tgtd" 2>&1 &
    until tgtadm -C 1 --op show --mode sys >/dev/null 2>&1; do sleep 0.05; done
    truncate -s 40M "$DIR/tgt.1"
    "${adm[@]}" --op new --mode target --tid 1 -T iqn.2026-11.test:tgt
    "${adm[@]}" --op new --mode logicalunit --tid 1 --lun 1 -b "$DIR/tgt.1"
    "${adm[@]}" --op bind --mode target --tid 1 -I ALL
}

if command -v tgtd >/dev/null; then
    tgtd_up 127.2.0.1:3260 127.2.0.2:3260
    prove iscsi://127.2.0.1,127.2.0.2/iqn.2026-11.test:tgt/1 >"$DIR/tgtd.said"
    is "tgtd passes, with what is known of it" "$? $(judged tgtd)" \
        "0 note power-loss note strangers-trim note abort-holder note abort-other note lost-path"
else
    pass "tgtd passes # SKIP tgtd is not installed"
fi

# ---- who uses it -----------------------------------------------------------------

array_up used
printf x | dd of="$DIR/used.1" bs=1 seek=41943039 conv=notrunc status=none
check_fails "a LUN that holds data is refused" 'the LUN holds data; --overwrite' \
    prove "$device"
is "and is as it was" "$(tail -c 1 "$DIR/used.1")" x
check "unless it may be overwritten" prove --overwrite "$device"

# With fence = drain no key shows that a LUN is served.
array_up served
printf LABELONE | dd of="$DIR/served.1" bs=1 seek=512 conv=notrunc status=none
cp "$DIR/served.1" "$DIR/before"
check_fails "a signature is named" 'holds an LVM physical volume' prove "$device"
mkdir "$DIR/run"
sed "s,/tmp/detour-try\$,$DIR/run," deploy/examples/try.conf >"$DIR/without.conf"
sed "s|^device *=.*|device = $device|" "$DIR/without.conf" >"$DIR/with.conf"
check_fails "a configured LUN is not overwritten" 'the LUN is disk in' \
    prove --config "$DIR/with.conf" --overwrite "$device"
LAB_DIR=$DIR sanitizer_wrap
"${LAB_WRAP[@]}" nbdkit -f -U "$DIR/run/nbd" "$B/nbdkit-detour-plugin.so" \
    config="$DIR/with.conf" lun=disk 2>"$DIR/plugin.log" &
until [[ -s $DIR/run/disk@wwid && -S $DIR/run/plugin-disk-main.sock ]] ||
    ! kill -0 "$!"; do sleep 0.05; done
device=${device/127.1.$NUMBER.1,/}
check_fails "nor a served LUN under another device name" 'serves the LUN as disk' \
    prove --config "$DIR/with.conf" --overwrite "$device"
check_fails "nor one that has left the configuration" 'serves the LUN as disk' \
    prove --config "$DIR/without.conf" --overwrite "$device"
{ kill "$!" && wait "$!"; } 2>/dev/null
check_fails "after a stop the recorded WWID protects it" 'the LUN is disk in' \
    prove --config "$DIR/with.conf" --overwrite "$device"
check "its data are unchanged" cmp "$DIR/served.1" "$DIR/before"

# A read can fail without a SCSI status that says so.
array_up unread
printf x | dd of="$DIR/unread.1" bs=1 seek=65535 conv=notrunc status=none
cp "$DIR/unread.1" "$DIR/before"
for answer in "op=read residual=512" "op=read response=1" "op=pr-in response=1"; do
    overwrite=()
    [[ $answer == op=read* ]] || overwrite=(--overwrite)
    tell unread forget all >/dev/null
    tell unread "rule $answer" >/dev/null
    check_fails "$answer does not make a LUN look unused" 'cannot read the LUN' \
        prove "${overwrite[@]}" "$device"
    check "which is as it was" cmp "$DIR/unread.1" "$DIR/before"
done

array_up unwritten "rule op=flush response=1 status=good residual=0 do=no"
check_fails "a flush that fails by its response code is no pass" 'skip: flush' \
    prove "$device"

# A killed proof leaves keys.  One of them looks foreign once each path was checked.
array_up late "rule name=reserve op=pr-out sa=1 hold=before do=no"
"$B/detourctl" prove "$device" >/dev/null &
until [[ $(tell late held reserve) == 1* ]]; do sleep 0.01; done
{ kill -KILL "$!" && wait "$!"; } 2>/dev/null
tell late forget all >/dev/null
tell late "rule op=pr-in sa=0 skip=3 data=8:1234" >/dev/null
printf x | dd of="$DIR/late.1" bs=1 conv=notrunc status=none
cp "$DIR/late.1" "$DIR/before"
check_fails "a key that appears after the checks stops --overwrite" \
    'another initiator registered the key 1234' prove --overwrite "$device"
check "before it wipes anything" cmp "$DIR/late.1" "$DIR/before"

array_up keyless "rule op=pr-in sa=0 skip=3 sense=4/44/00"
printf x | dd of="$DIR/keyless.1" bs=1 conv=notrunc status=none
cp "$DIR/keyless.1" "$DIR/before"
check_fails "so do keys that cannot be read after the checks" 'cannot read the LUN' \
    prove --overwrite "$device"
check "before it wipes anything" cmp "$DIR/keyless.1" "$DIR/before"

array_up lio "set vendor LIO-ORG"
check_fails "LIO is not tried over iscsi://" 'does not work on LIO.*open-iscsi' \
    prove "$device"

array_up renamed "set id 1 60014055a5a000100000000000000000" \
    "rule op=inquiry port=1 skip=1 count=1 hold=before"
check_fails "nor under another name, when a path is silent about its identity" \
    'does not work on LIO' prove "$device"

array_up mixed "rule port=3 volume=2"
printf x | dd of="$DIR/mixed.2" bs=1 seek=8388608 conv=notrunc status=none
cp "$DIR/mixed.2" "$DIR/before"
check_fails "a port that leads to another LUN" 'leads to another LUN' \
    prove --overwrite "$device"
check "which is as it was" cmp "$DIR/mixed.2" "$DIR/before"
tell mixed forget all >/dev/null
tell mixed "rule op=inquiry port=3 volume=1" >/dev/null
tell mixed "rule port=3 volume=2" >/dev/null
check_fails "also where both have the same identity" 'leads to another LUN' \
    prove --overwrite "$device"
check "which is as it was" cmp "$DIR/mixed.2" "$DIR/before"

array_up unchecked "rule port=3 op=read count=1000 volume=2 residual=512" \
    "rule port=3 volume=2" "rule first=yes op=inquiry port=3 volume=1"
prove "$device" >"$DIR/unchecked.said"
check "a port that could not be checked keeps detour off the LUN" \
    grep -q '^skip: detour: .*not checked' "$DIR/unchecked.said"

array_up blind "rule name=now op=flush hold=before"
prove "$device" >"$DIR/blind.said" &
until [[ $(tell blind held now) == 1* ]]; do sleep 0.01; done
printf LABELONE | dd of="$DIR/blind.1" bs=1 seek=512 conv=notrunc status=none
tell blind "rule op=read lba=0 sense=3/11/00" >/dev/null
tell blind forget now >/dev/null
tell blind release >/dev/null
wait "$!"
check "a LUN whose first blocks cannot be read" grep -q 'cannot clean up' "$DIR/blind.said"
is "is not wiped" "$(dd if="$DIR/blind.1" bs=1 skip=512 count=8 status=none)" LABELONE
is "but loses the keys" "$(tell blind keys | grep -v '^ok$')" ""

# Without a key of his own, so that nothing but his data tells of him.
array_up newcomer "rule name=now op=flush hold=before"
prove "$device" >"$DIR/newcomer.said" &
until [[ $(tell newcomer held now) == 1* ]]; do sleep 0.01; done
printf LABELONE | dd of="$DIR/newcomer.1" bs=1 seek=512 conv=notrunc status=none
tell newcomer release >/dev/null
wait "$!"
is "somebody begins to use the LUN: the exit status" $? 2
check "he is told" grep -q '^prove: another host has begun to use' "$DIR/newcomer.said"
is "his label stays" "$(dd if="$DIR/newcomer.1" bs=1 skip=512 count=8 status=none)" \
    LABELONE
is "and nothing keeps him out" "$(tell newcomer keys | grep -v '^ok$')" ""

array_up stopped "rule op=write hold=before for=200"
"$B/detourctl" --json prove "$device" >"$DIR/json" &
until [[ $(tell stopped held) != 0* ]]; do sleep 0.01; done
kill "$!"
wait "$!"
is "ended by a signal: the exit status" $? 2
is "as JSON" "$(jq -r '[.verdict, .reason, .array.vendor] | join(", ")' "$DIR/json")" \
    "unknown, stopped, DETOUR"
tell stopped forget all >/dev/null
is "nothing is left on the LUN" "$(left stopped)" ""

is "every rule of the arrays has fired" \
    "$(for name in "${ARRAYS[@]}"; do tell "$name" unfired 2>&1 | sed "s/^/$name: /"; done)" ""
tap_end
