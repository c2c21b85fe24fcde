#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: git
# CI runs each test whose subject has changed since the last release.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
dir=$(mktemp -d "${TMPDIR:-/tmp}/relevance.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
export GIT_{AUTHOR,COMMITTER}_NAME=test GIT_{AUTHOR,COMMITTER}_EMAIL=test@example.org

is "each subject exists" "$(
    sed -n 's/^# subject: //p' tests/*/*.sh tests/fault/*/*.sh | xargs ls -d 2>&1 >/dev/null
)" ""

cp --parents .ci/by-relevance "$dir" && cd "$dir" || exit 1
mkdir -p tests/{cli,fault/ha} ctl/{check,init}
printf '# tier: deploy\n# subject: common ctl/check\n' >tests/cli/check.sh
printf '# tier: deploy\n# subject: ctl/init\n' >tests/fault/ha/init.sh
echo '# tier: deploy' >tests/cli/role.sh
echo '# tier: quick' >tests/cli/quick.sh

# commit SUBJECT FILE - changes the file.
commit() {
    echo '#' >>"$2" && git add . && git commit -q -m "$1"
}

# parts - the names of the due tests, and those of the rest.
parts() {
    local part
    for part in due rest; do
        echo "$part:" && .ci/by-relevance $part | sed 's|.*/||; s/\.sh$//' | sort
    done | xargs
}

is "without a history, each test with a subject is due" "$(parts)" "due: check init rest: role"
git init -q && commit 'release: 1.0' NEWS && commit 'docs: change' README
is "an unchanged subject is not due" "$(parts)" "due: rest: check init role"
commit 'release: repair its runner' ctl/check/a.c && commit 'docs: change' README
is "a changed one is, also after later commits" "$(parts)" "due: check rest: init role"
commit 'release: 1.1' NEWS
is "and in the commit of the next release" "$(parts)" "due: check rest: init role"
commit 'tests: change' tests/fault/ha/init.sh
is "a changed test is due" "$(parts)" "due: init rest: check role"

tap_end
