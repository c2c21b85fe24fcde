#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# The directories are the architecture: no include or call runs against the tables
# below, and no directory of the product has more than 40 files.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

# A directory, and what its files may include besides their own directory and
# common/.  "lun/" stands for that directory and those below it, "lun" for its
# own files only.
layers='
common/
lun/disk        lun/lun.h
lun/keys        lun/lun.h
lun/helper      lun/disk
lun             lun/disk lun/fence lun/keys
lun/fence       lun lun/keys
lun/block/      lun lun/block/ lun/disk lun/fence lun/keys
lun/iscsi       lun lun/disk lun/fence lun/keys
lun/paths       lun/
health/judge    lun/
health/daemon   lun/ health/
plugin/incident
plugin/route/   lun/ plugin/incident plugin/route/
plugin/io       lun/ plugin/route/
plugin/front    lun/ plugin/io plugin/route/
plugin/socket   lun/ plugin/front plugin/io plugin/route/ plugin/ublk
plugin/ublk     lun/ plugin/front plugin/io plugin/route/
plugin/vhost    lun/ plugin/front plugin/io plugin/route/
plugin          lun/ plugin/
proxy/          lun/ proxy/
device
ctl/            lun/ health/ ctl/
'

# violations - of the lines FILE:#include "HEADER" on standard input
violations() {
    awk -F'[:"]' -v layers="$layers" '
        function directory(path) { sub(/\/[^\/]*$/, "", path); return path }
        function within(path, part) {
            return path == part || directory(path) == part ||
                   (part ~ /\/$/ && index(path, part) == 1)
        }
        BEGIN { n = split(layers, rows, "\n") }
        {
            allowed = within($3, "common/") || within($3, directory($1))
            known = 0
            for (i = 1; i <= n; i++) {
                if (!(m = split(rows[i], parts, " ")) || !within($1, parts[1]))
                    continue
                known = 1
                for (j = 2; j <= m; j++)
                    allowed = allowed || within($3, parts[j])
            }
            if (!known || !allowed)
                print $1 " includes " $3
        }'
}

product=(common ctl device health lun plugin proxy)
is "a backend that includes the other one is found" \
    "$(violations <<<'lun/block/a.c:#include "lun/iscsi/b.h"')" \
    "lun/block/a.c includes lun/iscsi/b.h"
is "so is a directory that the table lacks" \
    "$(violations <<<'lun/new/a.c:#include "common/log.h"')" \
    "lun/new/a.c includes common/log.h"
is "no include runs against the layers" \
    "$(grep -r --include='*.[ch]' '^#include "' "${product[@]}" | violations)" ""
is "no directory has more than 40 files" \
    "$(find "${product[@]}" -type f -printf '%h\n' | sort | uniq -c |
        awk '$1 > 40')" ""

# Each row is a stack of layers, from the top.  A file belongs to the layer that
# names it, or else to that of its directory.  It may use only later layers.
stacks='
lun/paths lun/open lun/block lun/block/io lun/block/watch lun/block/key \
    lun/block/lost lun/block/disks lun/block/machine lun/block/base lun/iscsi lun/registration \
    lun/fence/runner lun/reservation lun lun/fence lun/keys lun/helper lun/disk
plugin plugin/socket plugin/ublk plugin/vhost plugin/front plugin/io plugin/route \
    plugin/route/peers plugin/route/gate plugin/route/decide plugin/incident
ctl ctl/route ctl/lun ctl/show ctl/gone ctl/settled ctl/gone/decide ctl/init ctl/check \
    ctl/prove ctl/nexus ctl/base ctl/system
proxy proxy/transmit proxy/share
'

# upward - the lines "USER USED" on standard input that run against the stacks
upward() {
    awk -v stacks="${stacks//\\$'\n'/}" '
        function layer(path) {
            sub(/\.[cho]$/, "", path)
            if (!(path in depth))
                sub(/\/[^\/]*$/, "", path)
            return path
        }
        BEGIN {
            n = split(stacks, names, " ")
            for (i = 1; i <= n; i++)
                depth[names[i]] = i
        }
        !(layer($1) in depth) || !(layer($2) in depth) ||
            depth[layer($1)] > depth[layer($2)]'
}

# calls DIRECTORY - a line "CALLER CALLEE" for each object below it that uses a
# function or variable of another
calls() {
    find "$1" -name '*.c' | sed 's/c$/o/' |
        (cd "${BUILD:-build}" && xargs nm -gA) | awk '
        { file = $1; sub(/:.*/, "", file) }
        $(NF - 1) == "U" { used[file, $NF] }
        $(NF - 1) ~ /[TDRB]/ { home[$NF] = file }
        END {
            for (pair in used)
                if (split(pair, p, SUBSEP) && p[2] in home)
                    print p[1], home[p[2]]
        }' | sort -u
}

# includes DIRECTORY - a line "FILE HEADER" for each include within it
includes() {
    grep -r --include='*.[ch]' "^#include \"$1/" "$1" | awk -F'[:"]' '{ print $1, $3 }'
}

for directory in ctl lun plugin proxy; do
    found=$(calls $directory)
    is "no call in $directory runs against the order" "$(upward <<<"$found")" ""
    check "the same calls are found if they are reversed" \
        test -n "$(awk 'NF { print $2, $1 }' <<<"$found" | upward)"
done
for directory in ctl lun/block plugin proxy; do
    is "no include in $directory runs against the order" \
        "$(includes $directory | upward)" ""
    is "and none reaches the state of another directory" \
        "$(includes $directory | grep '_impl\.h$' | grep -Ev '^(.*)/[^/]* \1/[^/]*$')" ""
done

router=$(calls plugin/route)
is "the calls between the router's files are found" \
    "$(grep -c '/router\.o .*/route\.o$' <<<"$router")" 1
is "the router's files do not call each other in a circle" \
    "$(tsort <<<"$router" 2>&1 >/dev/null)" ""

# writers - lines on standard input that change the route or the suspects
writers() {
    grep -E '(->|\.)(route|suspects)\.[]a-z_.[]+( [-+|&^]?= |\+\+|--)|printf\(r->route\.'
}
is "an assignment to the route is found" \
    "$(writers <<<'r->route.tried &= 1;')" "r->route.tried &= 1;"
is "only route.c writes the route, and only suspects.c the suspects" \
    "$(cat plugin/route/router*.c | writers)" ""

tap_end
