# SPDX-License-Identifier: BSD-3-Clause
"""Takes a spare LUN through faults, on hosts that run detour.

Where the user types the command:

    command    options, refusals and the order of it all
    hosts      one connection to each host's agent
    steps      the faults, and what must happen
    watch      what the faults do to the LUNs of the VMs
    report     the plan, the table and the result file

On each host, in the transient unit detour-site-test.service:

    agent      obeys the requests
    spare      the spare LUN: its users, its data and its paths
    instance   a second detour that serves only the spare LUN
    plugins    the counters of the plugins
    changes    records each change before it is made, and undoes it

The installed detour is only ever asked for its configuration and status.

There is one way to clean up.  The agent exits when its connection closes, and systemd
kills it when the heartbeats stop.  However it has ended, systemd then runs changes.undo(),
and removes the run directory.
"""
