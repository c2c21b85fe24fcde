#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# detour-device from outside, as far as it goes without the kernel's nbd driver:
# tests/lab/device.sh has that.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

program=$BUILD/detour-device
page=device/detour-device.8.pod
dir=$(mktemp -d "${TMPDIR:-/tmp}/device.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

# What it says, and its exit status.
run() {
    "$program" "$@" 2>&1
    echo "$?"
}

check "the page is good POD" podchecker -warnings "$page"
is "it has the options of --help, and no others" \
    "$(sed -n '/^=head1 OPTIONS/,/^=head1 SIGNALS/s/^=item //p' "$page" |
        grep -o -- '--[a-z]*' | sort -u)" \
    "$("$program" --help | grep -o -- '--[a-z]*' | sort -u)"
is "it describes this version" \
    "$(grep -c "detour-device $("$program" --version | cut -d' ' -f2 | sed 's/[~+].*//')\.$" "$page")" 1
is "a name is needed" "$(run | sed -n '1p;$p')" \
    $'detour-device: exactly one LUN name is required\n2'
is "of which a file can be made" "$(run ../vm7 | sed -n '1p;$p')" \
    $'detour-device: NAME: a letter or digit, then up to 62 letters, digits, \'.\', \'_\' and \'-\'\n2'
is "a dot is allowed, as in detour.conf" "$(run --end nobody.has-this)" 0
is "an unknown driver is refused" "$(run --driver loop vm7 | sed -n '$p')" 2
is "--end without a device is no mistake" "$(run --end nobody-has-this)" 0

# It waits for its plugin, and ends when it is asked to.
echo "[lun" >"$dir/broken.conf"
"$program" --config "$dir/broken.conf" --socket "$dir/nobody.nbd" nobody-has-this 2>"$dir/log" &
pid=$!
for ((i = 0; i < 100; i++)); do
    grep -qs "waiting for $dir" "$dir/device-nobody-has-this.json" && break
    sleep 0.1
done
is "it says what it waits for" "$(grep -c "waiting for $dir/nobody.nbd" "$dir/log")" 1
is "despite a broken configuration, and records it" \
    "$(jq -r .state "$dir/device-nobody-has-this.json")" waiting
kill -TERM $pid
wait $pid
is "SIGTERM ends it meanwhile" "$?" 0
check "and its record is removed" test ! -e "$dir/device-nobody-has-this.json"
tap_end
