#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The manual: its links, the commands, options, keys and metrics that it names,
# the alert runbook and the word limits.
#
# Needs $BUILD with the programs.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/manual.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT

mapfile -t pods < <(find common ctl deploy device docs health plugin proxy -name '*.pod')
manual=(README.md NEWS.md CONTRIBUTING.md docs/{,internals/}*.md tests/bench/README.md "${pods[@]}")

# faults CHECK FILE... - one line for each fault
faults() {
    python3 tests/lib/manual.py "$BUILD" "$@" 2>&1
}

# Prints each shipped unit that has no entry in detour(7), and each entry whose
# capabilities are not those of its unit.
unlisted_units() {
    local file unit entry
    for file in deploy/systemd/*.{service.in,timer} debian/*.service; do
        unit=$(basename "$file" .in)
        unit=${unit#detour-proxmox.}
        entry=$(sed -n "/^=item .*F<${unit/@/@[A-Z]*}>/,/^=/p" docs/detour.7.pod)
        if [[ -z $entry ]]; then
            echo "$unit"
        elif [[ $unit == *.service ]]; then
            cmp -s <(grep -o 'CAP_[A-Z_]*' <<<"$entry" | sort -u) \
                <(grep ^CapabilityBoundingSet= "$file" | grep -o 'CAP_[A-Z_]*' | sort -u) ||
                echo "$unit: capabilities"
        fi
    done
}

# ---- each check finds what it is for ------------------------------------------

cat >"$dir/bad.md" <<'END'
# A heading
[good](#a-heading), [bad](#no-heading), [bad](none.md), `docs/none.md`, detour-none(8)
`detourctl --json status vmstore`, `detourctl frob`, `detourctl gone h3 --frob`
`detour-pki -d /root/pki frob`, `detour-proxy --frob`, `make frob`
`fence = pr`, `frob = 1`, `probe_frob`, `detour_route_state`, `detour_frob_total`

    [lun disk]
    device = /dev/null
    frobs = 2
END
found() { faults "$1" "$dir/bad.md" | sed 's/^[^ ]* //' | paste -sd,; }
is "bad links are found" "$(found links)" \
    "#no-heading,none.md,docs/none.md,detour-none(8)"
is "bad commands are found" "$(found commands)" \
    "detourctl frob,detourctl --frob,detour-pki frob,detour-proxy --frob,make frob"
is "bad names are found" "$(found names)" "frob,frobs,detour_frob_total,probe_frob"

# ---- the manual -----------------------------------------------------------------

is "links and anchors exist" \
    "$(faults links "${manual[@]}" tests/README.md tests/*/*.md)" ""
deploy/install-manual "$dir/installed"
is "so do those of the installed copy" \
    "$(faults links "$dir"/installed/*.md "$dir"/installed/docs/{,internals/}*.md)" ""
is "commands and options exist" "$(faults commands "${manual[@]}")" ""
is "keys, fields and metrics exist" "$(faults names "${manual[@]}")" ""
check "the manual pages are valid POD" podchecker -warnings "${pods[@]}"

is "sources and scripts name only pages that exist" \
    "$(grep -rIohE '\bdocs/[a-z/-]+\.md' --exclude=manual.sh common ctl debian \
        deploy device health lun plugin proxy tests | sort -u |
        xargs ls 2>&1 >/dev/null)" ""
is "the README links to every page" \
    "$(for page in docs/{,internals/}*.md; do grep -qF "($page)" README.md || echo "$page"; done)" ""
is "detour(7) names every manual page" \
    "$(basename -s .pod "${pods[@]}" | sed -E 's/\.(.)$/(\1)/' | grep -vxF 'detour(7)' |
        while read -r name; do grep -qF "L<$name>" docs/detour.7.pod || echo "$name"; done)" ""
is "detour(7) lists every systemd unit, with its capabilities" "$(unlisted_units)" ""
is "the runbook has one entry for each alert" \
    "$(sed -n 's/^### \(Detour\)/\1/p' docs/monitoring.md | sort)" \
    "$(sed -n 's/^ *- alert: //p' deploy/prometheus/detour.rules.yml | sort)"
is "each allowance of a judge names a limitation" \
    "$(grep -ohE 'guarantees\.md#[^"]*' tests/sim/judge/allowances.h tests/harm/judge.py |
        sed "s,.*,[x]($PWD/docs/&)," >"$dir/allowed.md" && faults links "$dir/allowed.md")" ""
is "each gap in the internals has an entry in the guarantees" \
    "$(grep '^### ' docs/internals/gaps.md | grep -vxFf docs/guarantees.md)" ""
is "a user's page links to the internals at most once" \
    "$(grep -oF '](internals/' docs/*.md | uniq -d)" ""
# tests/fault/deploy/proxmox-setup.sh runs the command of the Proxmox VE page.
check "the README has the same command for the set-up" \
    grep -xF "$(sed -n 's/^ *\(h1# detour-proxmox setup\) STORAGE/\1 san/p' README.md | grep . || echo none)" docs/proxmox.md
# libvirt refuses an error policy on a vhost-user disk.
is "every libvirt disk example pauses on errors" \
    "$(sed "/<disk type='vhostuser'/,/<\/disk>/d" "${manual[@]}" deploy/examples/*.xml |
        tr '\n' ' ' | grep -o "<driver name=.qemu[^>]*>" |
        grep -v " error_policy='stop'")" ""

at_most "the README is short" "$(wc -w <README.md)" 900 words

tap_end
