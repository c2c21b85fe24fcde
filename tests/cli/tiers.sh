#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Every script is in a tier, and tests/run hides neither a skip nor a failure.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/tiers.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

line='^# tier: (quick|faults|deploy|model|long)(; needs:( [a-z0-9_.-]+)+)?$'
is "every script names its tier in its first three lines" "$(
    for script in tests/{cli,fault/*,lab,model,sim/stories}/*.sh; do
        head -n 3 "$script" | grep -qE "$line" || echo "$script"
    done
)" ""
is "every fault has a subject, or make would not find it" "$(find tests/fault -maxdepth 1 -type f)" ""

# script NAME NEEDS COMMANDS
script() {
    printf '# tier: quick; needs: %s\n. tests/lib/tap.sh\n%s\ntap_end\n' "$2" "$3" >"$dir/$1.sh"
}
script good bash "sleep 1; touch $dir/done; pass good"
script alone idle "check 'runs last' test -e $dir/done"
script lacking "bash frobnicate" "fail ran"
script bad idle "fail bad"

out=$(tests/run "$dir"/{alone,good,lacking}.sh 2>&1)
is "a missing program is a skip, and an idle test runs last" \
    "$? ${out##*$'\n'}" "0 2 passed, 0 failed, 1 skipped"
check "the end says why, and how to run it" \
    grep -Pz 'frobnicate is not installed.*install-deps.*\n +make check T=.*lacking' <(echo "$out")
check_fails "in CI it is a failure" '^FAILED: .*lacking' \
    env NEED_PACKAGES=1 tests/run "$dir/lacking.sh"
check_fails "the end names the failed check" 'bad.sh: not ok 1 - bad$' \
    tests/run "$dir/bad.sh"
check_fails "a failure in a later group counts" '^1 passed, 1 failed' \
    tests/run "$dir"/{good,bad}.sh
script sim-story bash "check built test -e $dir/built"
check_fails "so does a failed story of the simulator" '^0 passed, 1 failed' tests/run "$dir/sim-story.sh"
check "the simulator is built before its stories" \
    env "MAKE_SIMULATOR=touch $dir/built" tests/run "$dir/sim-story.sh"
check_fails "and a failed build counts" '^FAILED: .*simulator' \
    env MAKE_SIMULATOR=false tests/run "$dir/sim-story.sh"
check_fails "a name that matches nothing is an error" 'no test matches' tests/run
script hangs bash "pass begun; sleep 60"
check "a test that the end of the run stops is skipped" \
    grep -E '^[01] passed, 0 failed, 1 skipped' <(STOP_AT=$((EPOCHSECONDS + 2)) tests/run "$dir/hangs.sh")
script tidies bash "pass begun; trap 'sleep 60' EXIT"
check "one that it stops after the plan does not fail" \
    env STOP_AT=$((EPOCHSECONDS + 2)) tests/run "$dir/tidies.sh"
script interrupted bash "fail data; kill \$(ps -o ppid= \$PPID); sleep 60"
JOURNAL=$dir/journal tests/run-one "$dir/interrupted.sh"
is "an interruption loses no failure" "$(<"$dir/journal")" "0 1 0 $dir/interrupted.sh"

# spoiled NAME COMMANDS - a script with one good check and these fails under both runners.
spoiled() {
    script spoiled bash "pass good"$'\n'"$2"
    check_fails "$1 fails its script" '^FAILED: .*spoiled' tests/run "$dir/spoiled.sh"
    check_fails "also under make fault" '^spoiled .* FAILED' tests/run-faults "$dir/spoiled.sh"
}
spoiled "a mistyped check" 'at_mots stall 9 1'
spoiled "a mistyped command whose message is discarded" '! frobnicate 2>/dev/null'
spoiled "a mistyped command before a skip" 'frobnicate 2>/dev/null; skip_all why'
spoiled "a failed check inside another check" 'check outer is inner 1 2'
# shellcheck disable=SC2016 # for the script
{
    spoiled "a check with a syntax error in its argument" 'at_most stall $((9 - )) 1'
    spoiled "a mistyped variable in a subshell" 'set -u; is empty "$(echo "$nothing")" ""'
}
spoiled "an exit before the plan" 'exit 0'
script empty bash :
check_fails "a script without a check fails" '^FAILED: .*empty' tests/run "$dir/empty.sh"

tap_end
