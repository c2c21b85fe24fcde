#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: deploy
# The resource agents ocf:detour:lun and ocf:detour:VirtualDomain, called as
# Pacemaker calls them.  Stand-ins: a plugin whose answers are made up, an
# attrd_updater that writes down what it is told, and ocf:heartbeat:VirtualDomain.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/health.sh
. "$TOP/tests/lib/health.sh"

agent=lun instance=vm1:0
export OCF_ROOT=/usr/lib/ocf
[[ -e $OCF_ROOT/lib/heartbeat/ocf-rarun ]] ||
    skip_all "resource-agents is not installed"

# ---- what the agent finds -----------------------------------------------------

mkdir -p "$dir/bin" "$dir/tmp" "$dir/h1/run"
cat >"$dir/bin/detourctl" <<END
#!/bin/sh
[ "\$1" != can-host ] || { echo "\$*"; exit "\${CAN_HOST:-0}"; }
[ -z "\${SILENT-}" ] || { sh -c "\$4 \$SILENT" && is=off || is=on; echo "not clear: \$SILENT is \$is"; exit 1; }
[ "\$1 \$2" != 'gone --any' ] || ! echo "\$* \${HELD-}" || exec test -z "\${HELD-}"
exec "$BUILD/detourctl" --rundir "$dir/h1/run" "\$@"
END
cat >"$dir/bin/attrd_updater" <<END
#!/bin/sh
echo "\$*" >>"$dir/attribute"
# As the real one does, whose --all means this node where Pacemaker names it.
case \$* in *--query*) grep "host=\"\$OCF_RESKEY_CRM_meta_on_node" "$dir/others" ;; esac
END
chmod +x "$dir"/bin/*
: >"$dir/others"

# run ACTION [NAME=VALUE...] - the agent's exit status is in $status.
run() {
    : >"$dir/attribute"
    env PATH="$dir/bin:$PATH" HA_RSCTMP="$dir/tmp" HA_LOGFACILITY=none \
        OCF_RA_VERSION_MAJOR=1 OCF_RESOURCE_PROVIDER=detour \
        OCF_RESOURCE_TYPE="$agent" OCF_RESOURCE_INSTANCE="$instance" \
        OCF_RESKEY_CRM_meta_timeout="${timeout:-3000}" \
        OCF_RESKEY_CRM_meta_on_node=h1 \
        OCF_RESKEY_lun=vm1 OCF_RESKEY_client=a env "${@:2}" \
        "$TOP/deploy/ha/$agent" "$1" >"$dir/out" 2>"$dir/err"
    status=$?
}

# ends NAME STATUS REGEX ACTION [NAME=VALUE...] - a check: the agent ends so, and
# says that, which crm_mon will show.
ends() {
    run "${@:4}"
    if ((status == $2)) && [[ $(<"$dir/err") =~ $3 ]]; then
        pass "$1"
    else
        fail "$1" "exit status $status, wanted $2 with /$3/
$(cat "$dir/out" "$dir/err")"
    fi
}

# told NAME REGEX - a check: Pacemaker's attribute was changed so.
told() {
    check "$1" grep -Eqx -- "$2" "$dir/attribute"
}

ways() { # VALUE
    echo "--name detour-vm1 --update $1 --delay 30s"
}

# has JQ - the plugin says it from now on, changed so.
has() {
    plugin h1 vm1 a local
    says h1 plugin-vm1-a "$(jq ".route.suspects = [] | .queue += {held: 0,
        inflight: 0, oldest_inflight_ms: 0, orphans: 0, given_up: false} |
        ${1:-.}" "$dir/h1/plugin-vm1-a/status.json")"
}

# ---- what it says of itself ---------------------------------------------------

# valid_metadata - a check, where there is somebody to judge.
valid_metadata() {
    run meta-data
    is "$agent has metadata" "$status" 0
    command -v xmllint >/dev/null || return
    check "they are valid" xmllint --noout --nonet \
        --dtdvalid /usr/share/resource-agents/ra-api-1.dtd "$dir/out"
}
valid_metadata
ends "a LUN must be named" 6 'lun: required parameter not set' \
    validate-all --unset=OCF_RESKEY_lun
ends "not like this" 6 'invalid name' validate-all \
    OCF_RESKEY_lun='vm1; reboot'
ends "standstill is a number" 6 'standstill is not a number' validate-all \
    OCF_RESKEY_standstill=soon
ends "all is well" 0 '^$' validate-all
ends "an action that is none" 3 'not supported' dance

# ---- start and probe ----------------------------------------------------------

ends "it is not started" 7 '^$' monitor OCF_RESKEY_CRM_meta_interval=0
ends "without a plugin it does not start" 1 \
    'ocf-exit-reason:LUN vm1: no plugin serves it' start
ends "which leaves nothing to be stopped" 0 '^$' stop
has
start h1 plugin-vm1-a
ends "with one it does" 0 '^$' start
told "in two ways the node reaches the LUN" "$(ways 2)"
ends "it is started" 0 '^$' monitor OCF_RESKEY_CRM_meta_interval=0
ends "another plugin's is not" 7 '^$' monitor OCF_RESKEY_client=b

# ---- what is no failure -------------------------------------------------------

has '.peers += [.peers[0] | .host = "h3" | .state = "not ready"]'
ends "a peer is missing: it runs" 0 '^$' monitor
told "and has one way less than peers" "$(ways 2)"
has '.peers = []'
ends "no peer is left: it runs" 0 '^$' monitor
told "and has one way" "$(ways 1)"
has '.route.phase = "redirected" | .lun_status.verdict.state = "lost"'
ends "its paths are lost, a peer serves: it runs" 0 '^$' monitor
told "and has one way as well" "$(ways 1)"
cut_off='.route.phase = "queueing" | .route.since_s = 90.5 | .peers = [] |
    .lun_status.verdict.state = "lost"'
has "$cut_off"
ends "nobody serves: it runs" 0 '^$' monitor
told "and has no way" "$(ways 0)"

# ---- the deeper monitor -------------------------------------------------------

deep=(monitor OCF_CHECK_LEVEL=10 OCF_RESKEY_standstill=1)
echo 'name="detour-vm1" host="h2" value="0"' >"$dir/others"
ends "all nodes stand still: no failure" 0 '^$' "${deep[@]}"
sleep 1.1 # the agent counts seconds
echo 'name="detour-vm1" host="h3" value="2"' >>"$dir/others"
ends "another one goes on, the first after an outage: none yet" 0 '^$' \
    "${deep[@]}"
sleep 1.1 # the agent counts seconds
ends "this one does not follow: a failure" 1 \
    'no route for [0-9]* s; other nodes have one' "${deep[@]}"
ends "not before its time" 0 '^$' "${deep[@]}" OCF_RESKEY_standstill=91
has
ends "nor while it is served" 0 '^$' "${deep[@]}"
has "$cut_off"
ends "which begins the time anew" 0 '^$' "${deep[@]}"
has

# ---- a plugin that ends -------------------------------------------------------

kill_it h1 plugin-vm1-a
(
    sleep 1
    "$BUILD/tests/tools/fake-control" "$dir/h1/run/plugin-vm1-a.sock" \
        "$dir/h1/plugin-vm1-a" >"$dir/anew" &
    echo $! >"$dir/successor"
) &
timeout=30000 ends "it is started anew soon: no failure" 0 '^$' monitor
wait $!
PIDS[h1/plugin-vm1-a]=$(<"$dir/successor")
kill -STOP "${PIDS[h1/plugin-vm1-a]}"
ends "it hangs: a failure" 1 'LUN vm1: no answer within 2 s' monitor
kill -CONT "${PIDS[h1/plugin-vm1-a]}"

# ---- stop ----------------------------------------------------------------------

has '.route.suspects = ["h2"]'
ends "writes may still come: it does not stop" 1 \
    'LUN vm1: .*not settled: stale writes may still arrive through h2' stop
ends "and is still started" 0 '^$' monitor
has
ends "nothing is left: it stops" 0 '^$' stop
told "its attribute goes" "--name detour-vm1 --delete"
ends "and is stopped" 7 '^$' monitor
ends "as often as one likes" 0 '^$' stop
ends "started once more" 0 '^$' start
mv "$dir/bin/detourctl" "$dir/bin/gone"
ends "without detourctl there is no proof" 1 'LUN vm1: .*not found' stop
mv "$dir/bin/gone" "$dir/bin/detourctl"

# ---- VirtualDomain --------------------------------------------------------------

agent=VirtualDomain instance=vm7
valid_metadata
check "of the real agent, with one parameter more" \
    grep -q 'name="migration_transport"' "$dir/out"
check "which is the LUN" grep -q 'name="lun"' "$dir/out"

# The real agent's place, for one that only answers.
OCF_ROOT=$dir/ocf
mkdir -p "$OCF_ROOT/resource.d/heartbeat"
ln -s /usr/lib/ocf/lib "$OCF_ROOT/lib"
cat >"$OCF_ROOT/resource.d/heartbeat/VirtualDomain" <<END
#!/bin/sh
echo "\$1 \$OCF_RESKEY_CRM_meta_timeout" >>"$dir/vm"
exit "\${ANSWER:-0}"
END
chmod +x "$OCF_ROOT/resource.d/heartbeat/VirtualDomain"
has '.queue.given_up = true'
timeout=4500
ends "a VM that was never here is stopped at once" 0 '^$' stop
ends "it does not start" 1 '^$' start ANSWER=1
ends "which leaves nothing either" 0 '^$' stop
rm "$dir/vm"
ends "a peer holds writes of a failed node: no start" 1 \
    'other nodes: gone --any --off-if .* --wait 2s --lun vm1 yes' start HELD=yes
# shellcheck disable=SC2016 # for the stand-in
printf '#!/bin/sh\necho "$MEMBERS"; exit "${STATUS:-0}"\n' >"$dir/bin/crm_node"
cat >"$dir/bin/cibadmin" <<'END'
#!/bin/sh
echo "<cib><configuration><nodes><node uname='h1'/><node uname='${NODE:-h2}'/></nodes>
    <resources><primitive id='gone' type='fence_detour'><instance_attributes>
    <nvpair name='pcmk_host_map' value='${MAP-}'/>
    </instance_attributes></primitive></resources></configuration></cib>"
END
chmod +x "$dir/bin/crm_node" "$dir/bin/cibadmin"
ln -s "$TOP/deploy/fence_detour" "$dir/bin"
ends "a silent node that is a member may hold writes" 1 'h2 is on' \
    start SILENT=h2 NODE=H2.example.com MEMBERS="h1 H2.example.com h3"
ends "also under another name" 1 'h2 is on' start SILENT=h2 NODE=n2 MAP=n2:h2 MEMBERS="h1 n2"
ends "so may a host that is no node" 1 'h2 is on' start SILENT=h2 NODE=n2 MEMBERS="h1 n2"
ends "so may any node if Pacemaker does not answer" 1 'h2 is on' start SILENT=h2 MEMBERS=
ends "or fails" 1 'h2 is on' start SILENT=h2 MEMBERS=h1 STATUS=1
ends "one that has left is off" 1 'h2 is off' start SILENT=h2 MEMBERS="h1 h22 h3"
ends "also under another name" 1 'h2 is off' start SILENT=h2 NODE=n2 MAP=n2:h2 MEMBERS=h1
ends "or under its address" 1 'h2 is off' \
    start SILENT=h2 NODE=192.0.2.2 MAP=192.0.2.2=h2 MEMBERS=192.0.2.1
ends "a remote node is never a member, so it is not off" 1 'h2 is on' \
    start SILENT=h2 NODE="h2' type='remote" MEMBERS=h1
ends "no migration to a node whose last route is shutting down" 1 'can-host --lun vm1 h2' \
    migrate_to CAN_HOST=1 OCF_RESKEY_CRM_meta_migrate_target=h2
ends "and no start there" 1 can-host start CAN_HOST=1
check "the real agent is not called" test ! -e "$dir/vm"
ends "it starts" 0 '^$' start
ends "it runs" 0 '^$' monitor
ends "it is killed, and its writes may still come: not stopped" 1 \
    'the VM has stopped, but its writes have not completed: .* abandoned writes' stop
is "the agent had its share of the time" "$(tail -n 1 "$dir/vm")" "stop 3000"
has
ends "they have ended: stopped" 0 '^$' stop
has '.queue.given_up = true'
ends "it comes by live migration" 0 '^$' migrate_from HELD=yes
ends "it does not go" 1 '^$' migrate_to ANSWER=1
ends "so that it must be stopped with a proof" 1 'its writes have not' stop
ends "it goes by live migration, also if the target's routes are unknown" 0 '^$' migrate_to CAN_HOST=2
ends "and needs none" 0 '^$' stop
ends "a VM that was there before its agent" 0 '^$' monitor
ends "needs it as well" 1 'its writes have not' stop
ends "what the agent says stands" 7 '^$' monitor ANSWER=7

# ---- without the parameter lun ----------------------------------------------------

host h1 ''
sed -i "2i [ \"\$1\" != config ] || exec $BUILD/detourctl --config $dir/h1/detour.conf config" "$dir/bin/detourctl"
ln -s "$TOP/deploy/ha/vm-hook" "$dir/bin/detour-vm-hook"
traced=(OCF_RESKEY_lun= "OCF_RESKEY_config=$dir/vm.xml")
# has_disks NAME... - the VM's disks are these sockets.
has_disks() {
    local name
    echo "<domain type='kvm'><name>vm7</name>"
    for name; do
        echo "<disk type='vhostuser'><source type='unix' path='$dir/h1/run/$name.vhost'/></disk>"
    done
} >"$dir/vm.xml"
has_disks vm1 vm2
ends "a start asks about the LUNs of the disks" 1 ' --lun vm1,vm2 yes' start HELD=yes "${traced[@]}"
ends "and a stop waits for each" 1 'its writes have not' stop "${traced[@]}"
has_disks vm1 other
ends "a disk that cannot be traced means all LUNs" 1 ' --wait 2s yes' start HELD=yes "${traced[@]}"
ends "so does a definition that cannot be read" 1 ' --wait 2s yes' start HELD=yes OCF_RESKEY_lun=
has_disks
ends "a VM without such disks starts" 0 '^$' start HELD=yes "${traced[@]}"
ends "and stops, despite another VM's writes" 0 '^$' stop "${traced[@]}"

# Each LUN settles only once the other has been asked about.
install /dev/stdin "$dir/bin/detourctl" <<END
#!/bin/sh
[ "\$1" != config ] || exec $BUILD/detourctl --config $dir/h1/detour.conf config
[ "\$3" = settled ] || exit 0
touch "$dir/settles-\$4"
exec timeout 60 sh -c 'until [ -e $dir/settles-vm1 ] && [ -e $dir/settles-vm2 ]; do sleep 0.1; done'
END
has_disks vm1 vm2
ends "a VM on two LUNs starts" 0 '^$' start "${traced[@]}"
ends "its stop waits for both at once" 0 '^$' stop "${traced[@]}"

tap_end
