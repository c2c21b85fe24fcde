# SPDX-License-Identifier: BSD-3-Clause
# Linux's NVMe target before 7.3 as it comes: PREEMPT AND ABORT leaves writes in flight.
# shellcheck shell=bash
#
# Goal: detour knows that, and waits for a held write instead of fencing it.
# Timeline: as in nvme-fence.sh.  It needs a guest of its own as well.

MODEL=Linux
# shellcheck source=tests/lab/inside/nvme-fence.sh
. "$(dirname "$0")/nvme-fence.sh"
