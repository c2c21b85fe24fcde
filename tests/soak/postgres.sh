# SPDX-License-Identifier: BSD-3-Clause
# Finds PostgreSQL, inside and outside the hosts.
# shellcheck shell=bash

# use_postgres DIRECTORY - the newest server that is installed, or else unpacked there.
# Its client programs can be in either place.
use_postgres() {
    local server programs
    server=$({ compgen -G '/usr/lib/postgresql/*/bin/postgres' ||
        compgen -G "$1/usr/lib/postgresql/*/bin/postgres"; } | sort -V | tail -n 1)
    [[ $server ]] || return 1
    programs=${server#"$1"} programs=${programs%/*}
    PATH=$programs:$1$programs:$PATH
    unset "${!PG@}" # the caller's settings could lead to another server
    export LD_LIBRARY_PATH=$1/usr/lib/x86_64-linux-gnu:$1/lib/x86_64-linux-gnu
    export LC_ALL=C PGUSER=nobody PGDATABASE=postgres PGSSLMODE=disable PGGSSENCMODE=disable
}
