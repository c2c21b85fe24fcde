# SPDX-License-Identifier: BSD-3-Clause
# For make bench: what a single read and a commit cost through ublk and through nbd, and
# pgbench's commits per second.  Plain multipath is on the same paths.
# shellcheck shell=bash

# shellcheck source=tests/lab/inside/guest.sh
. "$(dirname "$0")/guest.sh"
lab_enter "$@"
# shellcheck source=tests/lab/inside/disk.sh
. "$(dirname "$0")/disk.sh"
# shellcheck source=tests/lab/inside/scsi.sh
. "$(dirname "$0")/scsi.sh"
declare -A DISK=([device]=$MAP [ublk]=$DEVICE [nbd]=/dev/detour/nbd)
# The arguments of tests/bench/busy-vms.c
declare -A JOB=([read]="1 1 4 read 400" [write]="1 1 4 write 400" [commit]="1 1 4 sync 400"
    [large-read]="4 16 128 read 600" [large-write]="4 16 128 write 600")
TRANSACTIONS=400 MNT=/mnt
export PGDATA=$MNT/db PGHOST=/tmp PGDATABASE=postgres TZ=GMT

# each_disk COMMAND... - in interleaved rounds; it gets the server and the round too.
each_disk() {
    local round server
    for ((round = 1; round <= BENCH_ROUNDS; round++)); do
        for server in device ublk nbd; do "$@" $server $round; done
    done
}

# record JOB SERVER ROUND MEMBERS
record() {
    printf '# measured {"bench": "commit", "job": "%s", "server": "%s", "round": %s, %s}\n' "$@"
}

# measure_job JOB SERVER ROUND
measure_job() {
    local result
    # shellcheck disable=SC2086 # words
    result=$("$BUILD/tests/bench/busy-vms" "${DISK[$2]}" ${JOB[$1]}) || lab_failed "$2: $1"
    record "$@" "$result"
}

# postgresql PROGRAM ARGUMENT...
postgresql() {
    /lab/setpriv --reuid=65534 --regid=65534 --clear-groups /usr/lib/postgresql/*/bin/"$1" "${@:2}" \
        2>>"$LAB_DIR/log/postgresql"
}

# database_up SERVER
database_up() {
    { mount -t ext4 "${DISK[$1]}" "$MNT" &&
        postgresql pg_ctl start -s -l /tmp/postgresql.log -o '-h "" -k /tmp -c jit=off'; } ||
        lab_failed "no database on $1"
}

# pg_ctl returns before the server has exited.
database_down() {
    { postgresql pg_ctl stop -s && eventually umount "$MNT"; } || lab_failed "the database does not stop"
}

create_database() {
    tar -xf /lab/postgresql.tar -C / || lab_failed "no PostgreSQL"
    echo 'nobody:x:65534:65534::/tmp:/bin/sh' >>/etc/passwd
    chmod 755 /
    chmod 1777 /tmp /dev/shm
    mounted $MAP -E lazy_itable_init=0,lazy_journal_init=0,nodiscard
    chmod 777 "$MNT"
    { postgresql initdb --no-sync --auth=trust >/dev/null && umount "$MNT"; } || lab_failed "initdb"
    database_up device
    postgresql pgbench --initialize || lab_failed "no tables"
    database_down
}

# pgbench CLIENTS TRANSACTIONS - prints how many commit in a second.
pgbench() {
    postgresql pgbench -n -N -M prepared -c "$1" -t $(($2 / $1)) | awk '$1 == "tps" { print $3 }' | grep .
}

# measure_pgbench SERVER ROUND
measure_pgbench() {
    local clients tps
    database_up "$1"
    # The first change of each page reads it, and logs all of it.
    postgresql psql -qc 'update pgbench_accounts set abalance = 0 where aid % 50 = 0' -c 'vacuum' ||
        lab_failed "psql on $1"
    for clients in 1 8; do
        tps=$(pgbench $clients $((TRANSACTIONS * (clients > 1 ? 2 : 1)))) || lab_failed "pgbench on $1"
        record "pgbench-$clients" "$@" "\"tps\": $tps"
    done
    database_down
}

scsi_up 0 dev_size_mb=320 fake_rw=1
both_drivers_up
# udev would read the partition table after each job that writes.
udevadm settle && udevadm control --exit

# Only a constant latency cancels out of a difference.
scsi_latency constant 200
for job in read write commit large-read large-write; do each_disk measure_job $job; done

echo 0 >$SCSI_DEBUG/fake_rw
create_database
scsi_latency scattered 200
each_disk measure_pgbench
lab_end
