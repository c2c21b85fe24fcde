#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Each fault scenario has its line in the list, and the lab has the functions that its page names.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

list=$(tests/list-scenarios)
is "the list has every scenario" "$(cut -d ' ' -f 1 <<<"$list")" "$(cd tests/fault && printf '%s\n' */*.sh)"
is "each with a sentence" "$(grep -vE '^\S+ +(root|-) +\S+ .*\.$' <<<"$list")" ""
check "a word selects lines" grep -q '^examples/template.sh  *-  *A template' <(tests/list-scenarios TEMPLATE)
check_fails "a word that selects none is named" 'no scenario mentions: frob' tests/list-scenarios frob

# shellcheck disable=SC2016 # Markdown's backquotes
is "the page names only functions that exist" "$(
    grep '^| `' tests/lib/README.md | grep -oP '`\K[a-z]+_[a-z_]+' | while read -r name; do
        grep -q "^$name()" tests/lib/*.sh || echo "$name"
    done
)" ""
tap_end
