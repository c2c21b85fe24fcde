# SPDX-License-Identifier: BSD-3-Clause
# Sums lines "PASSED FAILED SKIPPED NAME", and fails if a check has failed.  A test
# that ran twice counts once, with its last run, but no failure is forgotten.
{ passed[$4] = $1; failed += $2; skipped[$4] = $3 }
$2 > 0 { print "FAILED: " $2 " in " $4 }
END {
    for (name in passed) {
        p += passed[name]
        s += skipped[name]
    }
    printf "%d passed, %d failed, %d skipped\n", p, failed, s
    exit failed > 0
}
