#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# detourctl report has the facts and no secret.  fault/admin/drift.sh runs it without paths.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

pki_up >"$dir/pki.log" 2>&1 || bail_out "detour-pki: $(tail -1 "$dir/pki.log")"
host h1 ''
conf=$dir/h1/detour.conf key=$dir/pki/hosts/h1-key.pem
printf '%s\n' '[lun chap]' "device = iscsi://$net.9/iqn.2020-01.test:t/1" 'chap_user = me' \
    "chap_secret_file = $dir/chap" >>"$conf"
(umask 077 && echo opensesame12 >"$dir/chap")
{ echo opensesame12 && cat "$key"; } >"$dir/secrets"
plugin h1 vm1 a local
start h1 plugin-vm1-a
printf '%s\n' "netroot=iscsi:node:Boot0Value@$net.9::::iqn.2020-01.test:t" \
    'root="iscsi:node:two words:array:Reverse0Value@san::::iqn.2020-01.test:t"' 'key DHHC-1:00:c2hvcnQ=:' >"$dir/boot"

# The system's tools are stand-ins that quote the secrets.
mkdir "$dir/bin"
for tool in journalctl systemctl multipath multipathd dmsetup lvm; do
    printf '#!/bin/sh\necho said by %s "$@"; sed "s/^/log: /" %s\n' $tool "$dir/secrets $dir/boot" >"$dir/bin/$tool"
    chmod +x "$dir/bin/$tool"
done
report() { PATH=$dir/bin:$PATH "$BUILD/detourctl" --config "$conf" report "$@"; }

check "a report is written" report "$dir/first"
for fact in "detourctl $version" '[lun chap]' 'plugin lun vm1 client a: local' 'check: ' \
    'said by multipathd' 'said by journalctl' 'keys on LUN vm1'; do
    check "with \"$fact\"" grep -qF "$fact" "$dir/first"
done
is "without a secret" "$(grep -Ff "$dir/secrets" "$dir/first")" ""
is "or one from the kernel's command line" "$(grep -Ff "$dir/boot" "$dir/first")" ""
check "with the kernel's log of the previous boot" grep -q '^said by journalctl.* -k -b -1' "$dir/first"
is "for its owner only" "$(stat -c %a "$dir/first")" 600
check_fails "no file is overwritten" 'File exists' report "$dir/first"

rm "$dir"/bin/*
for tool in journalctl systemctl multipath multipathd dmsetup lvm; do ln -s /bin/false "$dir/bin/$tool"; done
printf '%s\n' '[lun pasted]' "device = iscsi://me%opensesame12@$net.9/iqn.2020-01.test:t/2" \
    'chap_secret_file = opensesame12' 'password = opensesame12' | cat - "$dir/secrets" >>"$conf"
check "a broken configuration is reported too" report "$dir/second"
check "with its errors" grep -q 'detour.conf:[0-9]' "$dir/second"
is "but not the secrets that were pasted into it" "$(grep -Ff "$dir/secrets" "$dir/second")" ""

tap_end
