#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: python3
# What detour-site-test decides without a cluster: its options, and what counts as data.
# tests/fault/deploy/site-test*.sh run it on hosts.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/site-test.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
touch "$dir/file"

site_test() { python3 -B deploy/site-test/detour-site-test "$@"; }

# refuses PATTERN OPTION... - the LUN is a file, so that no case can reach a device.
refuses() {
    check_fails "it refuses ${*:2}" "$1" site_test "$dir/file" "${@:2}"
}

refuses 'not a whole multipath device' --yes
refuses 'both --cut and --restore' --cut true
refuses 'both --cut and --restore' --cut-one true --restore true
refuses '--restore is empty' --cut true --restore ' '
refuses 'either' --cut true --restore true --by-hand
refuses '1 to 3600' --outage 0
refuses 'no step frob' --steps quiet,frob
refuses '--steps is empty' --steps ,
refuses 'TITLE=COMMAND' --event title
refuses 'unrecognized' --y

options() { grep -oE -- '--[a-z-]+' | sort -u | xargs; }
is "the manual page has each option" "$(grep '^=item B<--' deploy/site-test/*.pod | options)" "$(COLUMNS=200 site_test --help | options)"

truncate -s 32M "$dir/loaded"
# shellcheck disable=SC2016 # for nbdkit
nbdkit -U - file "$dir/loaded" \
    --run '"$BUILD/tests/tools/blockcheck" --requests 500 --range 1m+512k "$uri"' >"$dir/log" ||
    bail_out "blockcheck does not run"
check "its decisions" env PYTHONPATH=deploy/site-test "PATH=$BUILD:$PATH" python3 -B tests/cli/site-test-decisions.py "$dir"
tap_end
