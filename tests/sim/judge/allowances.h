/* SPDX-License-Identifier: BSD-3-Clause */
/* Where detour may do worse than it promises, or than the control.
 *
 * Each links to its limitation in the manual; tests/cli/manual.sh checks that.
 */
#ifndef DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H
#define DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H

/* clang-format off */
#define ALLOWANCES(X) \
    X(EARLY_START, "guarantees.md#early-restart") \
    X(ONE_PATH, "guarantees.md#retry-on-another-path") \
    X(PATH_FENCE_MISSED, "guarantees.md#retry-on-another-path") \
    X(DRAIN_RETURNED, "guarantees.md#stale-writes-with-drain") \
    X(NVME_OWN, "guarantees.md#lost-nvme-controller") \
    X(UNRESERVED, "guarantees.md#missing-reservation") \
    X(EARLIER_ABORT, "guarantees.md#unfinished-abort") \
    X(NO_DISK, "guarantees.md#unnoticed-loss-of-keys") \
    X(UNNAMED, "guarantees.md#unfenced-dead-host") \
    X(BULK, "guarantees.md#large-trims-and-zeroes") \
    X(NVME_ABORT, "guarantees.md#overlapping-writes") \
    X(NVME_SWITCH, "guarantees.md#needless-failover") \
    X(PEER_WAS_AWAY, "guarantees.md#needless-failover") \
    X(SHARED_FLUSH, "guarantees.md#shared-flush-error") \
    X(PLUGIN_DOWN, "guarantees.md#plugin-restart") \
    X(FENCED_HOST, "guarantees.md#fenced-host") \
    X(RESET, "guarantees.md#lun-reset") \
    X(SLOW_ARRAY, "guarantees.md#slow-reservation-commands") \
    X(MUST_REGISTER, "guarantees.md#waiting-for-a-key") \
    X(PATH_FENCE, "guarantees.md#cost-of-path-fencing") \
    X(PEER, "guarantees.md#dependence-on-a-peer") \
    X(STATE_DIRECTORY, "guarantees.md#unwritable-state-directory") \
    X(DRAIN_WAITS, "guarantees.md#overlapping-writes") \
    X(START_FENCES, "guarantees.md#fence-at-vm-start")
/* clang-format on */

#define AS_ENUM(name, row) ALLOW_##name,
enum allowance {
    NOT_ALLOWED,
    ALLOWANCES(AS_ENUM) ALLOWANCE_COUNT
};

#endif
