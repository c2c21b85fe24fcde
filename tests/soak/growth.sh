# SPDX-License-Identifier: BSD-3-Clause
# What the survivor uses, at the start and after each round.
# shellcheck shell=bash

sample_growth() {
    local state=$LAB_DIR/$SURVIVOR/state samples=$LAB_DIR/log/growth
    echo sample >>"$samples"
    on "$SURVIVOR" resources >>"$samples" || lab_failed "the processes cannot be measured"
    printf '%s\t%d\n' >>"$samples" \
        'state directory: files' "$(find "$state" -mindepth 1 | wc -l)" \
        'state directory: KiB' "$(du -sk "$state" | cut -f1)" \
        'array: registered keys' "$(array keys | wc -l)"
}

# report_growth - since the first round, which fills pools and caches.  Processes of the
# same name are added up.
report_growth() {
    awk -F '\t' -v host="$SURVIVOR" '
        $0 == "sample" { last++; next }
        !seen[$1]++ { names[++count] = $1 }
        { value[$1, last] += $2 }
        END {
            row = "%-40s %9s %9s %9s %9s %9s\n"
            printf row, "host " host, "start", "round 1", "halfway", "end", "growth"
            gsub(/9s/, "9d", row)
            for (i = 1; i <= count; i++) {
                name = names[i]
                printf row, name, value[name, 1], value[name, 2], value[name, 1 + int(last / 2)],
                    value[name, last], value[name, last] - value[name, 2]
            }
        }' "$LAB_DIR/log/growth"
}
