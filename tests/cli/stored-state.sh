#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces sfdisk
# Plugins and proxies start on the files of releases: tests/stored/README.md.

LAB_LUN_SIZE=64M
# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
# shellcheck source=tests/array/san.sh
. "$LAB_TOP/tests/array/san.sh"
# shellcheck source=tests/stored/vhost-disk.sh
. "$LAB_TOP/tests/stored/vhost-disk.sh"
LAB_HOSTS=(a b) STORED=$LAB_TOP/tests/stored

lab_up
cp "$STORED"/b65dcf5/iscsi/state/* "$LAB_DIR/a/state"
cp "$STORED"/7092e02c/iscsi/run-of-b/* "$LAB_RUN/b"
mark=("$LAB_RUN"/b/*.sessions)
start_proxy a
start_plugin a
waits_for_b() { [[ $(status plugin-a-vm route.phase 'route.suspects.*') == $'queueing\nb' ]]; }
check "a host that crashed with the first release waits for the peer that it used" eventually waits_for_b
start_proxy b
start_plugin b
is "and then writes again" "$(vm "$(writes 1 0)") $(on_lun 0)" "ok 1"
is "its generation continues" $((($(status plugin-a-vm route.generation) - 1799401738) / 100)) 0
is "and so does its epoch" $(((10#$(<"$LAB_DIR/a/state/disk.epoch") - 2858811) / 100)) 0
check "a proxy clears its predecessor's mark of sessions" eventually test ! -e "${mark[0]}"

stop_plugin a
stop_proxy a
rm "$LAB_DIR"/a/state/*
cp "$STORED"/720de84c/iscsi/state/* "$LAB_DIR/a/state"
start_proxy a
start_plugin a
is "a host that crashed with 0.7.0 writes again" "$(vm "$(writes 2 0)") $(on_lun 0)" "ok 2"
is "its generation continues" $((($(status plugin-a-vm route.generation) - 1799569098) / 100)) 0
is "and so does its epoch" $(((10#$(<"$LAB_DIR/a/state/disk.epoch") - 2918828) / 100)) 0

stored_partitions
for release in 7092e02c e087deae; do
    stop_plugin a
    stored_serve "$STORED/$release/vhost/vm.conf"
    eventually stored_has_disk
    was=$(<"$STORED/$release/vhost/disk.json")
    is "a VM gets the disk that $release made of its file" \
        "$(stored_disk | jq -c --argjson was "$was" 'with_entries(select(.key | in($was)))')" "$was"
done
lab_end
