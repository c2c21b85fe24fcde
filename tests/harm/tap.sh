# SPDX-License-Identifier: BSD-3-Clause
# One seed of make harm as a test of make check-faults.
# shellcheck shell=bash

# shellcheck source=tests/lib/lab.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/lab.sh"

# harm_run ARGUMENT... - leaves the seed's result in HARM_RESULT.
harm_run() {
    HARM_RESULT=$(BUILD=$BUILD "$LAB_TOP/tests/harm/harm" --json --seed 1 --seeds 1 "$@")
    (($? != 77)) || skip_all "$HARM_RESULT"
    harm_says '.once[]? | "# did not recur: " + .'
}

harm_says() {
    jq -r "$1" <<<"$HARM_RESULT"
}

# harm_passes BACKEND EPISODE...
harm_passes() {
    local kind what
    harm_run --backend "$1" --episodes "${@:2}"
    for kind in "wrong data" "false error" "false status" crash stuck unrest lab; do
        is "no failure of the kind: $kind" "$(harm_says ".failures[\"$kind\"][:3][]?")" ""
    done
    for what in "held writes" overwritten failovers failbacks; do
        is "the seed has $what" "$(harm_says ".counts[\"$what\"] > 0")" true
    done
    harm_says '.pauses[] | "# pause: " + .'
    ((TAP_FAILED == 0)) || diag "$(harm_says '.story[], .logs')"
}
