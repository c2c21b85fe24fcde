#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: root namespaces setpriv
# Plugin and proxy run as another user, to whom rundir and statedir belong.
#
# Goal: they use root's configuration and keys, and take over from root's processes.
# Root follows no link in those directories, and trusts no file of that user.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
user=$(id -u nobody)
as_user() { setpriv --reuid="$user" --regid="$(id -g nobody)" --clear-groups "$@"; }
as_user true 2>/dev/null || skip_all "this root cannot become another user"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up
chmod 700 "$LAB_DIR"
for h in a b; do
    mkdir -m 700 "$LAB_RUN/$h-state"
    sed -i "s|^statedir.*|statedir = $LAB_RUN/$h-state|" "$LAB_DIR/$h/detour.conf"
done
chmod 755 "$LAB_RUN"
state=$LAB_RUN/a-state conf=$LAB_DIR/a/detour.conf

uid_of() { awk '/^Uid/ { print $3 }' "/proc/${LAB_PID[$1]}/status"; }
owner() { stat -c %u "$1"; }

rmdir "$LAB_RUN/b" && umask 077
DETOUR_USER=no-such-user start_proxy b
umask 022
is "the proxy creates rundir for all users" "$(stat -c %a "$LAB_RUN/b")" 755
check "without the user, the proxy serves as root" logged proxy-b 'as root, .* no user no-such-user'
export DETOUR_USER=nobody
start_plugin a
check "without its directories, so does the plugin" logged plugin-a-vm 'as root, .* does not belong'
expect_route a local
kill_proxy b
kill_plugin a

chown nobody "$LAB_RUN"/[ab]{,-state}
echo secret >/run/secret && echo linked >/run/linked && chmod 600 /run/{secret,linked}
ln -s /run/secret "$LAB_RUN/b-state/arrays"
start_proxy b
is "it stays root to read a linked result of prove" "$(uid_of proxy-b)" 0
kill_proxy b
rm "$LAB_RUN/b-state/arrays"
ln -s /run/secret "$state/link" && ln /run/linked "$state/hard-link"
start_proxy b
DETOUR_SOCKET=$LAB_RUN/a/vm.fast start_plugin a
is "both take over from killed processes of root" "$(uid_of proxy-b) $(uid_of plugin-a-vm)" "$user $user"
is "links give the user no file" "$(owner /run/secret) $(owner /run/linked)" "0 0"
peers_stand_by a b
expect_route a local

truncate -s 16M "$LAB_DIR/second"
printf '[lun second]\ndevice = %s\nfence = drain\n[health]\ngroup = daemon\n' "$LAB_DIR/second" |
    tee -a "$conf" >>"$LAB_DIR/b/detour.conf"
second_is_served() { [[ $(status proxy-b luns.1.state) == serving ]]; }
check "the proxy reloads" env "MAINPID=${LAB_PID[proxy-b]}" "$BUILD/detour-proxy" --reload
check "and serves a new LUN that only root can open" eventually second_is_served
chown -hR root "$state" "$LAB_RUN/a"
check "the plugin reloads after an older release has taken the directories" ctl a reload
is "the control socket gets the new group" "$(stat -c '%G %a' "$(control_socket proxy-b)")" "daemon 660"
check "the last good configuration is saved" cmp "$conf" "$state/last-good-config"
is "by root" "$(owner "$state/last-good-config")" 0
peers_stand_by a b

pki revoke a
check "the proxy reloads its TLS files" env "MAINPID=${LAB_PID[proxy-b]}" "$BUILD/detour-proxy" --reload
check "and applies the new CRL" eventually logged proxy-b revoked
stop_plugin a

sed -i '/^fence/a driver = ublk' "$conf"
start_plugin a
is "a plugin for ublk becomes the user too" "$(uid_of plugin-a-vm)" "$user"
stop_plugin a

as_user ln -sf /run/secret "$state/$LAB_LUN.epoch"
: >/run/secret
in_host a timeout 3 "$BUILD/detourctl" --config "$conf" reserve "$LAB_LUN" --force &>/dev/null
check "detourctl does not write through a link" test ! -s /run/secret
echo typo >>"$conf"
check_fails "it uses root's last good configuration" 'using the last good' \
    "$BUILD/detourctl" --config "$conf" status
chown nobody "$state/last-good-config"
check_fails "but not the user's" 'last-good-config: Operation not permitted' \
    "$BUILD/detourctl" --config "$conf" status
lab_end
