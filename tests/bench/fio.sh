# SPDX-License-Identifier: BSD-3-Clause
# fio on a host of the lab, for benchmarks on the test array.
# shellcheck shell=bash

: "${BENCH_ROUNDS=3}"
command -v fio >/dev/null || bail_out "fio is not installed: run deploy/install-deps bench"

# fio_round NAME OPTION... - runs on host a, and adds a round to the results of NAME.
fio_round() {
    in_host a "$(command -v fio)" --max-jobs=20 --output-format=json "--output=$LAB_DIR/fio" \
        --thread --time_based --disk_util=0 "${@:2}" >>"$LAB_DIR/log/fio" 2>&1 ||
        lab_failed "fio fails on $1"
    sed -n '/^{/,$p' "$LAB_DIR/fio" >>"$LAB_DIR/rounds.$1"
}

# fio_median NAME FILTER - of what jq's FILTER finds in each round, as an integer.
fio_median() {
    jq -s "map($2) | sort | .[length / 2 | floor] | round" "$LAB_DIR/rounds.$1"
}
