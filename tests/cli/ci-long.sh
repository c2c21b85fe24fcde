#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# CI takes the scripts of the tier long in turn, and stays with one that fails.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/ci.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

# A make that records its test, and fails while the file "broken" exists.
# shellcheck disable=SC2016 # for sh
printf '#!/bin/sh\necho "${2#T=}" >>%s/ran\ntest ! -e %s/broken\n' "$dir" "$dir" >"$dir/make"
chmod +x "$dir/make"

# ci SECONDS - prints the tests that a run with so much spare time has started.
ci() {
    local status
    : >"$dir/ran"
    PATH=$dir:$PATH TALLY=$dir/tally XDG_CACHE_HOME=$dir/cache \
        .ci/long $((EPOCHSECONDS + $1)) >/dev/null
    status=$?
    cat "$dir/ran"
    return $status
}

all=$(ci 600)
is "with enough time, each script runs once" "$(sort <<<"$all")" \
    "$(grep -rl --include='*.sh' '^# tier: long' tests | sort)"
is "without spare time, one script runs" "$(ci -1)" "$(sed -n 1p <<<"$all")"
is "the next run takes the next one" "$(ci -1)" "$(sed -n 2p <<<"$all")"

touch "$dir/broken"
failed=$(ci 600)
is "a failure ends the run" "$? $failed" "1 $(sed -n 3p <<<"$all")"
is "and the next run repeats that script" "$(ci 600)" "$failed"

rm "$dir/broken"
echo tests/fault/deleted.sh >"$dir/cache/detour/next-long-test"
is "a deleted script counts as no record" "$(ci -1)" "$(sed -n 1p <<<"$all")"

tap_end
