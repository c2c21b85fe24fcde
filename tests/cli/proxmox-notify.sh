#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# When the notifier for Proxmox VE reports, on a clock of the test's own.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

# reports SECONDS:[STATUS/CAUSE/LUN]... - the times of the reports during these phases.
reports() {
    perl -we 'require "./deploy/proxmox/notify";
        my ($state, $now, @times) = ({}, 0);
        for (@ARGV) {
            my ($seconds, $status, $cause, $lun) = split m{[:/]};
            for (1 .. $seconds) {
                my @causes = $status
                    ? { status => $status, cause => $cause, about => [$lun], text => "for $now s" } : ();
                if (is_due($state, $now, @causes)) {
                    set_reported($state, $now, @causes);
                    push @times, $now;
                }
                $now++;
            }
        }
        print "@times"' "$@" 2>&1
}
down=warn/paths_down/a frozen=fail/no_route/a
flaps=("10:$down" 10: "10:$down" 10: "10:$down" 10:)

is "a healthy node is silent" "$(reports 100:)" ""
is "so is a short fault" "$(reports 5:$down 100: 5:$down 100:)" ""
is "a failover, a freeze and the recovery, once each" \
    "$(reports 100:$down 100:$frozen 100:)" "6 106 206"
is "another LUN is a change" "$(reports 100:$down 100:warn/paths_down/b)" "6 106"
is "so is another severity" "$(reports 100:$down 100:fail/paths_down/a)" "6 106"
is "causes that never settle are reported too" "$(reports "4:$down"{1..10})" 30
is "flapping is damped, and the last state still arrives" \
    "$(reports "${flaps[@]}" "${flaps[@]}" 5000:$down 10:)" "6 16 26 36 46 56 656 5126"
is "the first freeze is not damped" \
    "$(reports "${flaps[@]}" 10:$frozen 10:)" "6 16 26 36 46 56 66"
tap_end
