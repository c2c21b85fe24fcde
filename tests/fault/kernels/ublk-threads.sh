#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: guest qemu-nbd
# Four threads on one ublk device, in a guest with several processors:
# tests/lab/inside/threads.sh.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
# shellcheck source=tests/lib/release.sh
. "$LAB_LIB/release.sh"
release_needed

plugin=nbdkit-detour-plugin.so
export LAB_KERNEL=${LAB_KERNEL:-6.17+} LAB_DRIVER=ublk LAB_UBLK_THREADS=4 BOOT_CPUS=${BOOT_CPUS:-2}
export LAB_SCENARIOS=threads LAB_PROGRAMS=qemu-nbd
export LAB_FILES=$RELEASE_TREE/build/$plugin:lab/release/$plugin
exec bash "$LAB_TOP/tests/lab/one-guest.sh"
