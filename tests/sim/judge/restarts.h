/* SPDX-License-Identifier: BSD-3-Clause */
/* The stale writes that the guarantees allow after a dead host's VM has moved. */
#ifndef DETOUR_TESTS_SIM_JUDGE_RESTARTS_H
#define DETOUR_TESTS_SIM_JUDGE_RESTARTS_H

#include "tests/sim/judge/judge.h"

/* restarts_allowance - may t overwrite this cell, which a later run of its VM
 * has written? */
enum allowance restarts_allowance(const struct task *t, unsigned cell);

/* restarts_between - the kinds of fault that have restarted the VM between t and
 * the cell's present contents. */
uint64_t restarts_between(const struct task *t, unsigned cell);

/* restarts_home - where the VM ran when it wrote that version. */
const struct host *restarts_home(const struct volume *v, uint32_t version);

#endif
