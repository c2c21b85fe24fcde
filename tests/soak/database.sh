# SPDX-License-Identifier: BSD-3-Clause
# The database, its clients and its checks.  The clients run outside the hosts, and their
# logs are the record of acknowledged commits.
# shellcheck shell=bash

# shellcheck source=tests/soak/postgres.sh
. "$SOAK/postgres.sh"

PRIMARY= # the host that runs the database
CLIENTS=(client1 client2)
PSQL=(psql --no-psqlrc --quiet --no-align --tuples-only --set ON_ERROR_STOP=1)

find_programs() {
    local program advice="is not installed; run deploy/install-deps soak"
    use_postgres "$LAB_TOP/build/packages/postgresql" || skip_all "PostgreSQL $advice"
    for program in psql pg_amcheck lvm mkfs.xfs; do
        command -v $program >/dev/null || skip_all "$program $advice"
    done
}

sql() {
    limited "${PSQL[@]}" --command "$1"
}

wal_position() {
    sql 'select pg_current_wal_flush_lsn()'
}

# database_start HOST
database_start() {
    PRIMARY=$1 PGHOST=$(address "$1" admin)
    export PGHOST
    must "$1 cannot mount the file system" on "$1" attach
    lab_start "postgres-$1" "$1" "$SOAK/host" as_owner postgres
    await "the database does not start" pg_isready
}

database_stop() {
    clients_stop
    must "the database does not stop" on "$PRIMARY" as_owner pg_ctl stop --timeout 600
    lab_kill "postgres-$PRIMARY" KILL
}

# database_move HOST - by a clean shutdown.  It leaves nothing in any cache.
database_move() {
    database_stop
    must "$PRIMARY cannot unmount the file system" on "$PRIMARY" detach
    database_start "$1"
}

database_create() {
    must "the database cannot be created" on "$SURVIVOR" create "/dev/detour/$LAB_LUN"
    database_start "$SURVIVOR"
    must "the tables cannot be created" sql "$(<"$SOAK/schema.sql")"
    clients_start
    await_commits
}

clients_start() {
    local name
    for name in "${CLIENTS[@]}"; do
        : >>"$LAB_DIR/log/$name"
        "${PSQL[@]}" --file "$SOAK/client.sql" &>>"$LAB_DIR/log/$name" &
        # shellcheck disable=SC2034 # the lab's
        LAB_PID["$name"]=$!
    done
}

clients_stop() {
    local name
    for name in "${CLIENTS[@]}"; do lab_kill "$name" KILL; done
}

acknowledged() {
    grep -Ehx '[0-9a-f-]{36}' "$LAB_DIR"/log/client*
}

commits() {
    acknowledged | wc -l
}

commits_reach() {
    (($(commits) >= $1))
}

# await_commits - enough of them to fill a page of the write-ahead log.
await_commits() {
    await "the database makes no progress" commits_reach $(($(commits) + 30))
}

# check_data - while no client runs.
check_data() {
    local lost=$LAB_DIR/log/lost-commits
    sql 'select id from payments' >"$LAB_DIR/stored" || lab_failed "the payments cannot be read"
    comm -23 <(acknowledged | sort) <(sort "$LAB_DIR/stored") >"$lost"
    [[ ! -s $lost ]] || lab_failed "$(wc -l <"$lost") acknowledged commits are lost"
    [[ $(sql 'select count(*) from wrong_balances') == 0 ]] ||
        lab_failed "the balances do not match the payments"
}

no_errors_logged() {
    ! grep -aE 'error, dev ublkb|XFS.*([Ee]rror|[Cc]orrupt)|PANIC|invalid page|verification failed' \
        "$LAB_DIR"/log/{kernel,postgres}-*
}

# check_at_rest - on another host, which has to read everything from the LUN.
check_at_rest() {
    database_move "${VICTIMS[0]}"
    check_data
    must "pg_amcheck fails" limited pg_amcheck --heapallindexed --parent-check
    database_stop
    must "pg_checksums fails" on "$PRIMARY" as_owner pg_checksums --check
    must "xfs_repair fails" on "$PRIMARY" check_file_system
    must "Linux or PostgreSQL has logged an error" no_errors_logged
    must "a program has crashed" lab_logs_clean
}
