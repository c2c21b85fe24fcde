#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# The CHAP secret is changed while sessions are open.
#
# Goal: when the array's ports restart later, the host logs in with the new one.  No page,
# log or report has a secret, whether the array accepts it or not.
# Timeline: 0 the secret changes, at the array and in chap_secret_file; both paths
# are reset; <= 15 s they are good again.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up

secret() { # SECRET
    tgt --op delete --mode account --user vms 2>/dev/null
    tgt --op new --mode account --user vms --password "$1"
    tgt --op bind --mode account --tid 1 --user vms
    (umask 077 && echo "$1" >"$LAB_DIR/secret")
}

secret first-secret-12
LAB_LUN_CONFIG+="
chap_user = vms
chap_secret_file = $LAB_DIR/secret"
host_config a

# The report gets our log as the journal, and nothing else of this machine.
mkdir "$LAB_DIR/bin"
printf '#!/bin/sh\ncat %s/log/plugin-a-vm\n' "$LAB_DIR" | install /dev/stdin "$LAB_DIR/bin/journalctl"
for tool in systemctl multipath multipathd dmsetup lvm; do ln -s /bin/false "$LAB_DIR/bin/$tool"; done
admin() { PATH=$LAB_DIR/bin:$PATH in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" "$@"; }

# hides WHEN - mails are made of "status --json" and of /metrics.
hides() {
    local page
    {
        admin check
        admin config
        admin status --json
        admin report "$LAB_DIR/report-$1" && cat "$LAB_DIR/report-$1" && echo "got it"
        for page in '' health status cluster metrics; do
            in_host a curl -s "http://$(address a net1):10811/$page" && printf '\ngot it\n'
        done
        cat "$LAB_DIR"/log/*-a*
    } >"$LAB_DIR/said" 2>&1
    is "nothing quotes a secret that is $1" \
        "$(grep -ac '^got it$' "$LAB_DIR/said") $(grep -aEo '.{0,80}-secret-[0-9]+' "$LAB_DIR/said")" "6 "
}

start_plugin a
lab_start health-a a "$BUILD/detour-health" --config "$LAB_DIR/a/detour.conf"
check "logged in with the first secret" eventually paths_are a "good good"
eventually in_host a curl -s "http://$(address a net1):10811/health"
hides right
secret other-secret-34
reset_path a 1
reset_path a 2
check "the sessions are gone" eventually paths_are a "failed failed"
echo wrong-secret-56 >"$LAB_DIR/secret"
heal_paths a
check "a wrong secret is refused" eventually logged plugin-a-vm '[Aa]uthenticat|CHAP'
hides wrong
echo other-secret-34 >"$LAB_DIR/secret"
check "logged in with the new one" eventually paths_are a "good good"

lab_end
