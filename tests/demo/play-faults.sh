# SPDX-License-Identifier: BSD-3-Clause
# The faults of `make play', and which of them are in force.
# shellcheck shell=bash
#
# A part is "HOST path N", "HOST network N" or "HOST power".

declare -A FAULT # by part: cut or lose

is_on() {
    [[ ! ${FAULT[$1 power]-} ]]
}

faults_none() {
    ((${#FAULT[@]} == 0))
}

# faults_choose VERB [HOST [KIND [NUMBER]]] - prints the parts that it would change, one on
# each line.  Fails with a message for the user if there are none.
faults_choose() {
    local verb=$1 host=${2-} kind=${3-} number=${4-} h part parts=()
    local -A grammar=(
        [cut]='^[abc] (power|(path|network)( [12])?)$'
        [lose]='^[abc] path( [12])?$'
        [restore]='^([abc]( power| (path|network)( [12])?)?)?$'
    )
    kind=${kind%s}
    if (($# > 4)) || [[ ! $host${kind:+ $kind}${number:+ $number} =~ ${grammar[$verb]} ]]; then
        echo "Cannot use '$*'. Usage:"
        show_help | grep "^  $verb "
        return 1
    fi
    if [[ $host && $kind && $kind != power ]] && ! is_on "$host"; then
        echo "$host is powered off. Try: restore $host"
        return 1
    fi
    for h in ${host:-"${LAB_HOSTS[@]}"}; do
        for part in "$h power" "$h "{path,network}" "{1,2}; do
            [[ $part == "$h $kind"*"$number" ]] || continue
            if [[ $verb == restore ]]; then
                [[ ! ${FAULT[$part]-} ]] || parts+=("$part")
            elif [[ ${FAULT[$part]-} != "$verb" ]]; then
                parts+=("$part")
            fi
        done
    done
    ((${#parts[@]} > 0)) || { echo "That would change nothing." && return 1; }
    printf '%s\n' "${parts[@]}"
}

# The load keeps its record of the acknowledged writes, and continues from it after the boot.
cut_power() {
    local part load=${LAB_PID[load-$1]-}
    for part in "$1 "{path,network}" "{1,2}; do
        # shellcheck disable=SC2086 # words
        fault_undo $part
    done
    unset "LAB_PID[load-$1]"
    power_off "$1"
    [[ ! $load ]] || { LAB_PID[load-$1]=$load && load_finish "$1"; }
}

heal_power() {
    power_on "$1" || lab_failed "$1 does not boot"
    start_proxy "$1"
    start_plugin "$1"
    start_services "$1"
}

lose_path() {
    array rule "name=$1$2" "initiator=*:$1" "port=$2" hold=before >/dev/null
}

# fault_undo HOST KIND [NUMBER]
fault_undo() {
    case ${FAULT[$*]-} in
    cut) "heal_$2" "$1" "${3-}" ;;
    lose) { array forget "$1$3" && array release "$1$3"; } >/dev/null ;;
    esac
    unset "FAULT[$*]"
}

# faults_apply VERB PARTS - those of faults_choose.
faults_apply() {
    local part parts host kind number
    mapfile -t parts <<<"$2"
    for part in "${parts[@]}"; do
        read -r host kind number <<<"$part"
        fault_undo "$host" "$kind" ${number:+"$number"}
        [[ $1 != restore ]] || continue
        "$1_$kind" "$host" "$number"
        FAULT[$part]=$1
    done
}
