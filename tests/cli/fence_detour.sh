#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# fence_detour, called as Pacemaker calls it.  Stand-ins for the cluster's tools and
# for detourctl: what they answer is made up, what they are told is written down.
set -u

TOP=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/lib/tap.sh
. "$TOP/tests/lib/tap.sh"
[[ -x /usr/bin/python3 ]] || skip_all "/usr/bin/python3 is not installed"
dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT

mkdir "$dir/bin"
tool() {
    cat >"$dir/bin/$1"
    chmod 755 "$dir/bin/$1"
}
tool cibadmin <<END
#!/bin/sh
cat "$dir/cib"
END
tool crm_node <<END
#!/bin/sh
cat "$dir/members"
END
for name in crm_attribute logger; do
    tool $name <<END
#!/bin/sh
echo "$name \$*" >>"$dir/told"
END
done
# answers/HOST+HOST... is what is said of these hosts: STATUS, and the answer.
tool detourctl <<END
#!/bin/bash
hosts=()
for word in "\${@:2}"; do
    [[ \$word == --* ]] && break
    hosts+=("\$word")
done
echo "detourctl \$*" >>"$dir/told"
answer=$dir/answers/\$(IFS=+; echo "\${hosts[*]}")
[[ -e \$answer ]] || { echo "detourctl: gone: no such host" >&2; exit 2; }
sed 1d "\$answer"
exit "\$(sed 1q "\$answer")"
END

# cib LEVELS [PROPERTIES [PARAMETERS [MARKED...]]] - the cluster's configuration.
cib() {
    local node
    {
        echo "<cib><configuration><crm_config><cluster_property_set>$2
            </cluster_property_set></crm_config><nodes>"
        for node in h1 h2 h3; do
            echo "<node uname='$node'><instance_attributes>"
            [[ " ${*:4} " != *" $node "* ]] ||
                echo "<nvpair name='detour-off' value='$node'/>"
            echo "</instance_attributes></node>"
        done
        echo "</nodes><resources>
            <primitive id='ipmi' class='stonith' type='fence_ipmilan'/>
            <primitive id='gone' class='stonith' type='fence_detour'>
            <instance_attributes>$3</instance_attributes></primitive>
            </resources><fencing-topology>$1</fencing-topology></configuration>
            </cib>"
    } >"$dir/cib"
}

# pair NAME VALUE
pair() {
    echo "<nvpair name='$1' value='$2'/>"
}

good="<fencing-level index='1' target-pattern='^h[0-9]+\$' devices='ipmi,gone'/>"
idle=$(pair load-threshold 0%)
both=$idle$(pair concurrent-fencing true)
params=$(pair pcmk_action_limit -1)$(pair pcmk_off_timeout 4s)

# says HOSTS STATUS ALIVE [REASON] - what detourctl gone answers about them.
says() {
    local lines='' clear=true
    [[ ! ${4-} ]] || clear=false lines="{\"peer\": \"h2\", \"lun\": \"vm1\",
        \"clear\": false, \"reason\": \"$4\", \"advice\": \"wait\"}"
    printf '%s\n{"hosts": [], "alive": [%s], "clear": %s, "lines": [%s]}\n' \
        "$2" "$3" "$clear" "$lines" >"$dir/answers/$1"
}

# agent LINE... - on its standard input; its exit status is in $status.
agent() {
    : >"$dir/told"
    printf '%s\n' "$@" |
        PATH="$dir/bin:$PATH" "$TOP/deploy/fence_detour" >"$dir/out" 2>"$dir/err"
    status=$?
}

# ends NAME STATUS REGEX LINE... - a check.
ends() {
    agent "${@:4}"
    if ((status == $2)) && [[ $(<"$dir/err") =~ $3 ]]; then
        pass "$1"
    else
        fail "$1" "exit status $status: $(cat "$dir/out" "$dir/err")"
    fi
}

told() {
    check "$1" grep -Eqx -- "$2" "$dir/told"
}

untold() {
    if grep -E -- "$2" "$dir/told"; then
        fail "$1"
    else
        pass "$1"
    fi
}

off() {
    ends "$1" "$2" "$3" action=off nodename=h3 plug=h3 "${@:4}"
}

mkdir "$dir/answers"
echo "h1 h2" >"$dir/members"

# ---- off -------------------------------------------------------------------------

cib "$good" "$both" "$params"
says h3 0 ''
off "nothing is left: done" 0 '^$' unknown=1
told "the host is marked" 'crm_attribute --node h3 --name detour-off --update h3'
says h3 1 '' '1 writes of h3 have not completed'
off "something is: it waits, and gives up before it is killed" 1 \
    'h3 is off, but .* must not start elsewhere yet: peer h2, lun vm1: 1 writes'
is "the log is told once" "$(grep -c ^logger "$dir/told")" 1
told "what for" 'logger .* h3 is off, its resources wait for peer h2.*1 writes.*'
cib "$good" "$both$(pair fencing-timeout 2s)" "$(pair pcmk_action_limit -1)"
sed -i 's/"lines": \[/&{"peer": "h2", "lun": "vm2", "clear": true}, /' "$dir/answers/h3"
off "one LUN of two blocks: it is named, with the way out" 1 \
    'Only LUN vm1 blocks .* stonith_admin --confirm h3$'
begin=$SECONDS
off "the same where the cluster says how long it may take" 1 'must not start elsewhere'
at_most "in time" $((SECONDS - begin)) 15 s
says h3 0 '"h3"'
off "the host answers" 1 'h3 answers, so it is not off'
untold "and is not marked" crm_attribute
rm "$dir/answers/h3"
off "it is none of detour's" 1 'h3: detourctl: gone: no such host'
says h3 0 ''

# ---- other hosts that are off ----------------------------------------------------

echo "h1" >"$dir/members"
cib "$good" "$both" "$params" h2
says h3+h2 0 ''
off "another host is off" 0 '^$' 'off_if=ipmi says'
told "and named" 'detourctl gone h3 h2 --json --off-if ipmi says'
rm "$dir/answers/h3+h2"
off "unless it is no host of detour any more" 0 '^$'
says h3+h2 0 '"h2"'
off "one that answers" 0 '^$'
told "loses its mark" 'crm_attribute --node h2 --name detour-off --delete'
echo "h1 h2" >"$dir/members"
off "one that has joined" 0 '^$'
untold "is not named" 'gone h3 h2'

# ---- it is not what switches hosts off -------------------------------------------

# refuses NAME LEVELS REGEX
refuses() {
    cib "$2" "$both" "$params"
    off "$1" 1 "does not power h3 off, and $3"
    untold "$1: nobody is asked" .
}
level="<fencing-level index='2' target='h3'"
refuses "no level" '' 'h3 has no fencing level with'
refuses "another host's level" "<fencing-level index='1' target='h1'
    devices='ipmi,gone'/>" 'h3 has no fencing level'
refuses "alone in its level" "$level devices='gone'/>" \
    'level 2 of h3 has no power fencing device before'
refuses "twice in its level" "$level devices='gone,gone'/>" \
    'level 2 of h3 has no power fencing device'
refuses "first in its level" "$level devices='gone,ipmi'/>" \
    'level 2 of h3 does not end with'
second="<fencing-level index='1' target='h3' devices='ipmi,gone'/>
    $level devices='ipmi'/>"
cib "$second" "$both" "$params"
off "a second level without it: it waits, rather than bring that on" 0 '^$'
says h3 1 '' '1 writes of h3 have not completed'
off "and says at last what that one does" 1 \
    '1 writes .*Pacemaker starts them anyway: level 2 of h3 does not end with'
says h3 0 ''
cib "<fencing-level index='1' target-attribute='detour-off' target-value='h3'
    devices='ipmi,gone'/>" "$both" "$params" h3
off "a level by attribute" 0 '^$'

# ---- monitor, on, metadata -------------------------------------------------------

cib "$good" "$both" "$params"
ends "all is set" 0 '^$' action=monitor
cib "$good" "$idle" "$params"
ends "Pacemaker fences one host after the other" 1 \
    'set the cluster.s property concurrent-fencing=true' action=monitor
cib "$good" "$idle$(pair dc-version 3.0.0-1)" "$params"
ends "but no longer since 3.0" 0 '^$' action=monitor
cib "$good" "$(pair concurrent-fencing true)" "$params"
ends "a busy node has the others wait" 1 \
    'set the cluster.s property load-threshold=0%' action=monitor
cib "$good" "$both" ''
ends "one at a time" 1 'set pcmk_action_limit=-1 for the device gone' action=monitor
cib "$second" "$both" "$params"
ends "a level without it" 1 'level 2 of h3 does not end with' action=monitor
rm "$dir/answers/h3"
ends "of a node that is none of detour's hosts" 0 '^$' action=monitor
cib "$good" "$both" "$params" h2 h3
says h3 0 '"h3"'
ends "hosts that were switched on by hand" 0 '^$' action=monitor
told "lose their marks when they join" '.*--node h2 .*--delete'
told "or answer" '.*--node h3 .*--delete'
ends "and when Pacemaker switches them on" 0 '^$' action=on plug=h3
told "at once" '.*--node h3 .*--delete'
echo garbage >"$dir/cib"
ends "a configuration that cannot be read" 1 'cannot be understood' action=monitor
ends "no host" 1 'plug is missing' action=off
ends "no such action" 1 'no such action: reboot' action=reboot plug=h3
agent action=metadata
check "metadata" grep -q '<action name="off" />' "$dir/out"
schema=/usr/share/cluster/relaxng/metadata.rng
if [[ -e $schema ]] && command -v xmllint >/dev/null; then
    check "valid by the schema" xmllint --noout --relaxng "$schema" "$dir/out"
else
    diag "the schema is not looked at: no fence-agents, or no xmllint"
fi
check "it runs without PATH, as under pcs 0.12" env -i "$TOP/deploy/fence_detour" -o metadata
tap_end
