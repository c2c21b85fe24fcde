/* SPDX-License-Identifier: BSD-3-Clause */
/* Where detour may do worse than it promises, or than the control.
 *
 * Each text is from a row of the guarantees; tests/cli/sim.sh checks that.
 */
#ifndef DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H
#define DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H

/* clang-format off */
#define ALLOWANCES(X) \
    X(EARLY_START, "A dead host's VMs start elsewhere too early") \
    X(ONE_PATH, "The kernel retries on another path without a fence") \
    X(PATH_FENCE_MISSED, "The write is acknowledged, as with plain multipath") \
    X(DRAIN_RETURNED, "The kernel fails a write that the array still holds") \
    X(NVME_OWN, "An NVMe controller stays unreachable with a write") \
    X(UNRESERVED, "Until detour restores it, a fenced host can write") \
    X(EARLIER_ABORT, "A host is fenced while an earlier fence's abort still") \
    X(UNNAMED, "nobody has reported that host as off") \
    X(BULK, "During a large trim or zero, silent paths are noticed") \
    X(NVME_ABORT, "After an NVMe abort has failed, writes that overlap") \
    X(NVME_SWITCH, "A switch that fails for all hosts can cause such a") \
    X(SHARED_FLUSH, "One failed flush is reported") \
    X(PLUGIN_DOWN, "A crash or upgrade of the plugin pauses its VMs") \
    X(FENCED_HOST, "A fence pauses all VMs of the fenced host") \
    X(RESET, "A fence can pause every host") \
    X(SLOW_ARRAY, "On a slow array, a failover") \
    X(MUST_REGISTER, "A host that must register has no local I/O") \
    X(PEER, "Redirected VMs depend on the peer and the network") \
    X(BREAKING, "A host whose peer connections keep breaking") \
    X(STATE_DIRECTORY, "With a read-only state directory") \
    X(DRAIN_WAITS, "writes that overlap those of a lost peer wait") \
    X(START_FENCES, "A VM's start pauses the VMs of a host that is alive")
/* clang-format on */

#define AS_ENUM(name, row) ALLOW_##name,
enum allowance {
    NOT_ALLOWED,
    ALLOWANCES(AS_ENUM) ALLOWANCE_COUNT
};

#endif
