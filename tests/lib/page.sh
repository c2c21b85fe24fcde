# SPDX-License-Identifier: BSD-3-Clause
# The hosts of health.sh, and a browser for their status pages.
# shellcheck shell=bash

# shellcheck source=tests/lib/health.sh
. "$(dirname "${BASH_SOURCE[0]}")/health.sh"
# shellcheck source=tests/lib/browser.sh
. "$(dirname "${BASH_SOURCE[0]}")/browser.sh"

cp "$BUILD/detour-health" "$dir"
pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
browser_start
