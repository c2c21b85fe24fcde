#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: git
# subject: tests .ci/check
# make release-check omits no script, repeats no pass, and forgets no failure.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh
top=$PWD
dir=$(mktemp -d "${TMPDIR:-/tmp}/release-check.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
export BUILD=build GIT_{AUTHOR,COMMITTER}_NAME=test GIT_{AUTHOR,COMMITTER}_EMAIL=test@example.org
export GIT_COMMITTER_DATE='2026-01-01 00:00 +0000' # one for all, as after a rebase

commit() { git add . && git commit -q --allow-empty -m change; }
change() { mkdir -p "${1%/*}" && echo "${2-$SRANDOM}" >>"$1" && commit; }

# new_tree NAME - a repository with the runners, whose first commit is the last release.
new_tree() {
    mkdir -p "$dir/$1" && cd "$dir/$1" && git init -q && echo build >.gitignore &&
        git config color.ui always && git config grep.lineNumber true &&
        (cd "$top" && cp -a --parents .ci/check tests/{release,run,run-one} tests/lib/*.{sh,awk} "$dir/$1") &&
        commit && export BASE=HEAD
}

# ---- the real table ------------------------------------------------------------

new_tree real || bail_out "cannot make a repository"
scripts=$(cd "$top" && grep -rlE --include='*.sh' '^# tier: (faults|deploy|model|long)' tests | sort)
(cd "$top" && xargs cp --parents -t "$dir/real") <<<"$scripts" && commit
is "each new script outside make check is due in a step" \
    "$(for table in steps searches; do BASE=HEAD~ LIST=1 V=1 tests/release/check $table; done |
        sed -n 's/^    //p' | sort -u)" "$scripts"
is "each subject exists" "$(
    cd "$top" && awk -F '|' '!/^#/ && $4 !~ /always/ { print $4 }' tests/release/{steps,searches} |
        xargs -n 1 | while read -r path; do [[ $(find . -path "./$path" -print -quit) ]] || echo "$path"; done
)" ""

# ---- a small table -------------------------------------------------------------

new_tree small || bail_out "cannot make a repository"
cat >tests/release/steps <<'END'
seeds | 10 | first  | always | make seeds
labs  | 40 | 1      | always | scripts \.sh.long !/third
END
cat >tests/release/searches <<'END'
fresh | 30 | -      | always | make fresh
soak  | 90 | -      | lun/io | make soak
END
# Each test notes that it has run, and then runs the commands in a file of its name.
act="echo \$name >>$dir/ran; [ ! -e $dir/\$name ] || . $dir/\$name"
# shellcheck disable=SC2016 # for make
printf 'check:\n\t@tests/run $(T)\nseeds soak fresh:\n\t@name=$@; %s\n' "${act//\$/\$\$}" >Makefile
mkdir tests/fault
for name in first second third; do
    printf '# tier: long\n. tests/lib/tap.sh; name=%s; %s\npass ran; tap_end\n' \
        "$name" "$act" >"tests/fault/$name.sh"
done
change lun/io/a.c '#include "a.h"'
BASE=$(git rev-parse HEAD)

# release_check - prints its exit status, and the tests that it has started.
release_check() {
    : >"$dir/ran"
    setsid --wait tests/release/check >"$dir/out" 2>&1
    echo $? "$(sort "$dir/ran" | xargs)"
}

# searches - the same, in their order.
searches() {
    : >"$dir/ran"
    tests/release/check searches >"$dir/out" 2>&1
    echo $? "$(xargs <"$dir/ran")"
}

is "a list runs nothing" "$(LIST=1 release_check)" "0 "
check "it has the expected time" grep -x 'Expected time: 0 h 50 min' "$dir/out"
echo false >"$dir/seeds"
is "nothing follows a failed first step" "$(release_check)" "1 seeds"
rm "$dir/seeds"
# shellcheck disable=SC2016 # for that script
echo 'kill -TERM -- "-$(ps -o sid= $$ | xargs)"; sleep 10' >"$dir/second"
is "a run is interrupted" "$(release_check)" "143 first second seeds"
echo 'fail data' >"$dir/second"
is "the next one continues there, and reports a failure" "$(release_check)" "1 second"
rm "$dir/second"
is "the next one repeats only that script" "$(release_check)" "0 second"
check "and still names its failure" grep -E '^failed in the step labs .*/second.sh' "$dir/out"

change lun/page.md
git mv lun/io/a.c lun/io/b.c && commit
is "nothing is due after a move or a change of the manual" "$(release_check)" "0 "
change tests/fault/first.sh :
is "a script that has changed is due" "$(release_check)" "0 first"
before=$(git rev-parse HEAD~3)
change lun/io/b.c
is "after a late fix, only the first steps are due" "$(SINCE=$before release_check)" "0 seeds"
is "otherwise a change of the product voids all passes" "$(release_check)" "0 first second"

check "the release names the searches that lack a pass" grep 'searches T="fresh soak"$' "$dir/out"
is "a search whose subject is unchanged does not run" "$(BASE=HEAD searches)" "0 fresh"
is "one without a pass comes first" "$(searches)" "0 soak fresh"
is "and then the one with the oldest pass" "$(searches)" "0 soak fresh"
T=soak searches >/dev/null
is "whichever that is" "$(searches)" "0 fresh soak"
change lun/io/b.c
LIST=1 release_check >/dev/null
is "their passes outlast a change of the product" "$(grep 'No pass' "$dir/out")" ""
echo false >"$dir/fresh"
is "a search that fails stops no other" "$(searches)" "1 fresh soak"
is "but it stops the release" "$(release_check)" "1 first second seeds"
check "which names that failure" grep '^failed in the step fresh' "$dir/out"
check "and the search as lacking a pass" grep 'searches T="fresh"$' "$dir/out"

change lun/io/b.c
printf '# tier: quick; needs: no-such-program\n' >"$dir/lacking.sh"
echo "env >$dir/environment; tests/run $dir/lacking.sh" >"$dir/seeds"
is "only the named step runs" "$(SINCE=HEAD T=seeds V=1 release_check)" "0 seeds"
is "it inherits no variable that means something else to tests" \
    "$(grep -E '^(BASE|RELEASE_TREE|SINCE|T|V)=' "$dir/environment")" ""
check "a test that its make has skipped is named" grep -E '^skipped.*/lacking.sh' "$dir/out"

echo : >>lun/io/b.c
check_fails "uncommitted changes are refused" 'commit your changes' tests/release/check
check_fails "so is an unknown step" 'no step laps' env T=laps tests/release/check
check_fails "and an unknown commit" 'BASE=nothing is not' env BASE=nothing tests/release/check

tap_end
