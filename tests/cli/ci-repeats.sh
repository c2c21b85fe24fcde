#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# CI repeats a script for a missed time limit, and for nothing else.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/ci.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

# A make that runs one script, which fails only the first time.
printf '#!/bin/sh\nexec tests/run-one %s/flaky.sh\n' "$dir" >"$dir/make"
chmod +x "$dir/make"

# ci FIRST-RUN - the exit status of CI.
ci() {
    rm -rf "$dir/ran"
    echo ". tests/lib/tap.sh; if mkdir $dir/ran; then $1; else pass again; fi
        tap_end" >"$dir/flaky.sh"
    PATH=$dir:$PATH TALLY=$dir/tally .ci/check &>/dev/null
    echo $?
}

is "a missed time limit is forgiven" "$(ci 'at_most stall 9 1')" 0
is "wrong data is not" "$(ci 'is data 1 2')" 1
is "nor beside a missed time limit" "$(ci 'at_most stall 9 1; is data 1 2')" 1
is "nor a count that is too high" "$(ci 'at_most resets 9 1 resets')" 1
is "nor a script that ends early" "$(ci 'at_most stall 9 1; exit 1')" 1

tap_end
