#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults
# A secret that is pasted into detour.conf appears in no answer over HTTP, log line,
# mail or report.  test_config_secrets.c tries more forms on the parser alone.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"
# shellcheck source=tests/lib/sanitizer.sh
. "$TOP/tests/lib/sanitizer.sh"

S=Sesame123
conf=$dir/h1/detour.conf good=$dir/good.conf
LAB_DIR=$dir sanitizer_wrap

ctl() { "$BUILD/detourctl" --config "$conf" "$@"; }
run_plugin() { # CLIENT OPTION...
    exec "${LAB_WRAP[@]}" nbdkit --foreground --unix "$dir/$1.nbd" "${@:2}" \
        "$BUILD/nbdkit-detour-plugin.so" config="$conf" lun=vm1 client="$1"
}

# The report gets our log as the journal, and nothing else of this machine.
mkdir "$dir/bin"
printf '#!/bin/sh\ncat %s\n' "$dir/h1/log" >"$dir/bin/journalctl"
chmod +x "$dir/bin/journalctl"
for tool in systemctl multipath multipathd dmsetup lvm; do ln -s /bin/false "$dir/bin/$tool"; done
PATH=$dir/bin:$PATH

pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 ''
mkdir "$dir/h1/state"
truncate -s 16M "$dir/disk"
(umask 077 && echo "$S" >"$dir/chap")
sed -i -e '/^\[lun vm2]/,$d' -e "/^rundir/a statedir = $dir/h1/state" \
    -e "s,^device = .*,device = $dir/disk\nfence = drain," "$conf"
# Not one of ours, because the periodic check rests while a LUN is down.
printf '%s\n' '[lun chap]' 'hosts = h2' "device = iscsi://$net.9/iqn.2020-01.test:t/1" 'chap_user = me' \
    "chap_secret_file = $dir/chap" >>"$conf"
ctl config >"$good" || bail_out "the configuration has errors"

"$BUILD/detour-health" --config "$conf" >>"$dir/h1/log" 2>&1 &
PIDS[health]=$!
"$BUILD/detour-proxy" --config "$conf" >>"$dir/h1/log" 2>&1 &
PIDS[proxy]=$!
run_plugin a >>"$dir/h1/log" 2>&1 &
PIDS[plugin]=$!
in_time "the host runs" 20000 h1 /status '[.processes[].answer.process] | sort == ["plugin", "proxy"]'

# Everything that the programs say about the present file.  The mail of
# deploy/proxmox/notify is made of "status --json", and Alertmanager's of /metrics.
collect() {
    local page
    ctl check --save
    ctl reload
    kill -HUP "${PIDS[health]}"
    (run_plugin b --run true)
    "$BUILD/detour-proxy" --config "$conf" --check
    "$BUILD/detour-health" --config "$conf" --check
    ctl check
    ctl status --json
    ctl report "$dir/report" && cat "$dir/report"
    for page in / /health /status /cluster /metrics; do
        get h1 "$page" && cat "$dir/body" && echo "got $page"
    done
    cat "$dir/h1/log" "$dir"/h1/run/*.json
    : >"$dir/h1/log"
    rm -f "$dir/report" "$dir/b.nbd"
}

# hides NAME REGEX - REGEX shows that the programs have seen the file.
hides() {
    collect >"$dir/said" 2>&1
    if ! grep -Eq "$2" "$dir/said" || (($(grep -c 'got /[a-z]*$' "$dir/said") != 5)); then
        fail "$1" "no /$2/, or a page is missing: $(head -c 2000 "$dir/said")"
    else
        is "$1" "$(grep -aioE ".{0,80}$S.{0,40}" "$dir/said" | sort -u)" ""
    fi
}

# with_value VALUE KEYS - KEYS is a regular expression.
with_value() { sed -E "s,^(# )?($2) (=|is not set).*,\2 = $1," "$good" >"$conf"; }

# A file reports 20 errors at most, so the keys go in groups.
mapfile -t groups < <(sed -nE 's/^(# )?([a-z_]+) (=|is not set).*/\2/p' "$good" |
    awk '!seen[$0]++' | xargs -n 8 | tr ' ' '|')
check "the keys are listed" test "${#groups[@]}" -ge 6
for keys in "${groups[@]}"; do
    for value in "$S" "iscsi://me%$S@$net.9/iqn.2020-01.test:t/1"; do
        with_value "$value" "$keys"
        hides "${value%%%*} in $keys" 'detour.conf:[0-9]+: '
    done
done

{
    cat "$good"
    printf '%s\n' "chap_secret = $S" "chap_secret_file $S" "$S" "$S==" "$S:" "[$S]" "[lun $S]" "[$S"
} >"$conf"
hides "mistyped keys, section names and lines without =" 'detour.conf:[0-9]+: no such key'
in_time "monitoring gets the file and the line" 20000 h1 /health \
    'tostring | test("detour.conf:[0-9]+ has an error")'
is "and no more" "$(grep -o 'no such key' "$dir/body")" ""

# These forms pass the parser.
with_value "/$S" 'ca|cert|key|crl'
hides "as the path of each TLS file" 'ca: the file: No such file'
with_value "/$S" chap_secret_file
sed -i -e '0,/^chap_secret_file/{/^chap_secret_file/d}' -e 's/^hosts = h2/hosts = h1/' "$conf"
hides "as the path of the secret" 'chap_secret_file: the file: No such file'
sed -e "s/^chap_user = me/chap_user = me%$S/" -e "s/^# group is not set/group = $S/" \
    -e "s,^# ca is not set,ca = /$S," "$good" >"$conf"
hides "in a valid file, as the CHAP user, the group and an unused CA" 'no such group'

tap_end
