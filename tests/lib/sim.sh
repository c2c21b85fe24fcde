# SPDX-License-Identifier: BSD-3-Clause
# For the simulator's written stories, tests/sim/stories/sim-*.sh.  All times are virtual.
#
# A story must hold for any seed, so it names none.
#
#   SIM_SEED=N      the first seed (default: 1)
#   SIM_SEEDS=N     play each story so often, instead of its own seeds=
#   SIM_REPORTS=F   append every report to this file
# shellcheck shell=bash
set -u

cd "${BASH_SOURCE[0]%/*}/../.." || exit 1
. tests/lib/tap.sh

[[ ${SANITIZE-} != *thread* ]] || skip_all "the simulator has only one thread"
SIM=${SIM_PROGRAM:-${BUILD:-build}/sim/sim}

# shellcheck disable=SC2034 # for the stories
{
    COSTLY=(aborts=silent pr_ms=100 pr_order=serial)
    # Linux gives a silent path up after 4 s, and uses every path.
    HASTY=(noop_s=2 fast_io_fail_s=2 polling_s=1 selector=round-robin)
    UNNOTICED='failovers + pr_out + resets == 0 && excess < 1'
}

# holds CONDITION SETTING... - every seed keeps the hard rules, and its report meets
# this condition of awk.  h[N] is the longest wait on host N.
holds() {
    local report fields name
    report=$("$SIM" "${@:2}" "seed=${SIM_SEED:-1}" ${SIM_SEEDS:+"seeds=$SIM_SEEDS"}) ||
        { tail -n 3 <<<"$report" && return 1; }
    printf '# %s\n%s\n' "$*" "$report" >>"${SIM_REPORTS:-/dev/null}"
    # awk would take a misspelt field for 0.
    # shellcheck disable=SC2013 # words
    for name in $(grep -oE '\b[a-z_]{2,}\b' <<<"$1" | grep -vx allowed); do
        [[ " $report" == *" $name="* ]] || { echo "no field $name" && return 1; }
    done
    while read -ra fields; do
        awk "END { split(waits, h, \",\"); exit !($1) }" "${fields[@]}" /dev/null ||
            { echo "${fields[*]}" && return 1; }
    done <<<"$report"
}

# finds FINDING SETTING... - some seed fails so.  The search ends at the first.
finds() {
    "$SIM" "${@:2}" "seed=${SIM_SEED:-1}" seeds=200 | grep "^FAILED $1"
}
