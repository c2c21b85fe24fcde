#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces
# The CHAP secret is changed while sessions are open.
#
# Goal: when the array's ports restart later, the host logs in with the new one.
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
start_plugin a
check "logged in with the first secret" eventually paths_are a "good good"
secret other-secret-34
reset_path a 1
reset_path a 2
check "the sessions are gone" eventually paths_are a "failed failed"
heal_paths a
check "logged in with the new one" eventually paths_are a "good good"

lab_end
