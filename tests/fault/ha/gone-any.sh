#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# A redirected host is reset while its peer holds a write, and boots again.
#
# Goal: the VM hook waits for that write whether or not the host responds.  A
# healthy redirected host, and one that booted without paths, block no start.
# Timeline: b is redirected through c; the target holds its write; b loses power
# and boots without paths; c's proxy is replaced; the write ends; a VM starts.

# shellcheck source=tests/lib/ghost.sh
. "$(dirname "$0")/../../lib/ghost.sh"
lab_enter "$@"

LAB_LUN_CONFIG="io_timeout = 25s
failback_after = 30m
failback_max = 30m
switch_limit = 0"
san_that_holds
GHOST_AT=1048576

# any_says STATUS REGEX [HOST] - detourctl gone --any exits so, and prints that.
any_says() {
    local host=${3:-a} said
    said=$(in_host "$host" "$BUILD/detourctl" \
        --config "$LAB_DIR/$host/detour.conf" gone --any 2>>"$LAB_DIR/log/gone")
    said+=$'\n'"exit status $?"
    echo "$said"
    [[ $said =~ $2.*"exit status $1"$ ]]
}

all_respond() {
    [[ ! $(in_host a "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" unreachable) ]]
}

lab_up
start_hosts
mkdir "$LAB_DIR/bin"
printf '#!/bin/sh\nexec %s --config %s "$@"\n' "$BUILD/detourctl" \
    "$LAB_DIR/a/detour.conf" >"$LAB_DIR/bin/detourctl"
chmod +x "$LAB_DIR/bin/detourctl"
{ vm_open a && vm_open b && redirect b c; } || lab_failed "$GHOST_WHY"

check "an idle redirected host blocks no start" any_says 0 '^all clear'

pki issue --not-before "2 days ago" --not-after "1 day ago" expired "$(address a net1)" "$(address a net2)"
sed -E "s#/a-(cert|key).pem#/expired-\1.pem#" "$LAB_DIR/a/detour.conf" >"$LAB_DIR/expired.conf"
check_fails "with an expired certificate, a start fails at once and names the remedy" \
    'not clear: .*renew the certificates' \
    in_host a timeout 30 "$BUILD/detourctl" --config "$LAB_DIR/expired.conf" gone --any --wait 5m
check_fails "it has fenced nobody" '' grep 'fenced [bc],' "$LAB_DIR/log/proxy-a"

hold_write old medium '' max=1
vm b write old 0 O
caught old || lab_failed "$GHOST_WHY"
route_is b "redirected c" || lab_failed "b has left c, so c does not hold that write"
check "one whose write hangs does, since its VM may have been killed" \
    any_says 1 'peer b, lun disk: not clear: a write of its plugin'
check "a start on that host itself does not wait" any_says 0 '^all clear' b

# b's new kernel does not reset the old connections, so c has to go by silence.
power_off b
power_on b
black_hole b
in_host b nft -f - <<'END' || lab_failed "no nft"
table ip lab { chain out { type filter hook output priority 0; }; }
END
lose_resets b
for h in a c; do
    in_host "$h" ip neighbour flush all # b has new MAC addresses
done
start_proxy b
check "b responds again" eventually all_respond
check "c still has its connection" any_says 1 \
    'peer c, lun disk: not clear: a session of b is open'
check "c's own proxy reports the same" any_says 1 'peer c, .*session of b' c
lab_start hook a env "PATH=$LAB_DIR/bin:$PATH" sh "$LAB_TOP/deploy/ha/vm-hook" \
    100 pre-start
check "the hook waits, and says why" eventually logged hook 'peer c, .*not clear'
check "it has not let the VM start" running hook
release old
check "the write has ended: the hook returns" within 30000 gone hook
wait "${LAB_PID[hook]}"
is "the VM starts, although b has no paths" $? 0
unset 'LAB_PID[hook]'
vm a write new 0 N
{ answered a new && settle && content a 0; } || GHOST_GOT=$GHOST_WHY
is "its write stays" "$GHOST_GOT" N

redirect a c || lab_failed "$GHOST_WHY"
post proxy-a /drain >/dev/null # so that no host can fence c
black_hole c
kill_proxy c
start_proxy c
check "a killed proxy's sessions count until its successor has registered" \
    any_says 1 'peer c, lun disk: not clear'
post proxy-a /undrain >/dev/null
check "or is fenced" eventually any_says 0 '^all clear'
heal_paths c
check "c serves again" eventually proxy_is c serving
check "and is clear" within 30000 any_says 0 '^all clear'
lab_end
