#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy; needs: clang-tidy-22 shellcheck mypy
# make lint looks at files that are not listed, in a tree without git.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/lint.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
cp --parents .ci/{lint,unlinted,cmocka.h} .clang-tidy .shellcheckrc "$dir" &&
    cd "$dir" && mkdir lun build || exit 1

write() {
    cat >"lun/late.$1"
    cp "lun/late.$1" "lun/early.$1"
    cp "lun/late.$1" "build/made.$1"
}
lint() { .ci/lint -I. -std=gnu23; }

write c <<'END'
unsigned long
late_offset(int block)
{
    return (unsigned long)(block * 512);
}
END
write sh <<'END'
#!/bin/sh
rm -r $1
END
write py <<'END'
def late(block):
    return block * 512
END
printf '%s\n' lun/early.{c,sh,py} plugin/late.{c,sh,py} >>.ci/unlinted
lint >log 2>&1
is "each finding fails it" "$?" 1
is "in the new files, namesakes of listed ones too, not in listed or built ones" \
    "$(grep -Eo '\b[a-z]+/[a-z]+\.(c|py|sh)\b' log | sort -u)" \
    $'lun/late.c\nlun/late.py\nlun/late.sh'

cat >lun/late.c <<'END'
unsigned long
late_offset(unsigned long block)
{
    return block * 512;
}
END
cat >lun/late.sh <<'END'
#!/bin/sh
rm -r "$1"
END
cat >lun/late.py <<'END'
def late(block: int) -> int:
    return block * 512
END
check "without findings it succeeds" lint

printf 'rm -r $%d\n' 1 >>lun/late.sh
mkdir bin && ln -s "$(command -v bash)" /usr/bin/{awk,cat,dirname,find,grep,nproc,sort,xargs} bin
without_linters() { PATH=$PWD/bin .ci/lint -I. -std=gnu23; }
check "nor does it fail for a linter that is not here" without_linters
is "but says so" "$(without_linters | grep -c 'no .* here: .* files are not looked at')" 3

tap_end
