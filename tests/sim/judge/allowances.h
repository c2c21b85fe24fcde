/* SPDX-License-Identifier: BSD-3-Clause */
/* The listed gaps in detour's promises.  None concerns a wait.
 *
 * Each links to its limitation in the manual; tests/cli/manual.sh checks that.
 */
#ifndef DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H
#define DETOUR_TESTS_SIM_JUDGE_ALLOWANCES_H

/* clang-format off */
#define ALLOWANCES(X) \
    X(EARLY_START, "guarantees.md#early-restart") \
    X(KILLED_VM, "guarantees.md#killed-vm") \
    X(ONE_PATH, "guarantees.md#retry-on-another-path") \
    X(DRAIN_RETURNED, "guarantees.md#stale-writes-with-drain") \
    X(NVME_OWN, "guarantees.md#lost-nvme-controller") \
    X(UNRESERVED, "guarantees.md#missing-reservation") \
    X(SHARED_FLUSH, "guarantees.md#shared-flush-error") \
    X(REFUSED_KEY, "guarantees.md#waiting-for-a-key")
/* clang-format on */

#define AS_ENUM(name, row) ALLOW_##name,
enum allowance {
    NOT_ALLOWED,
    ALLOWANCES(AS_ENUM) ALLOWANCE_COUNT
};

#endif
