/* SPDX-License-Identifier: BSD-3-Clause */
/* What one lost path costs on an array, in the words of prove and check. */
#include "ctl/base/lost_path.h"

/* Without a reset, dropped commands cost nothing here: a host aborts its old key
 * only after Linux has returned its writes. */
const char *
lost_path_cost(struct lost_path_facts facts)
{
    if (facts.nvme)
        return "a write that was in flight on a lost controller waits for "
               "three "
               "keep alive timeouts and the quiesce time, 25 s by default";
    if (facts.resets && facts.drops)
        return "a path that is lost with writes in flight can cause a LUN "
               "RESET, and every host then stalls on its dropped commands";
    if (facts.resets)
        return "a path that is lost with writes in flight can cause a LUN "
               "RESET, and every host then retries its commands in flight";
    if (facts.serial)
        return "each host that loses a path with writes in flight replaces its "
               "key, and the I/O of all hosts waits meanwhile";
    return nullptr;
}
