#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# Completion of detourctl, in each shell that is here.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/completion.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
PATH=$(realpath "${BUILD:-build}"):$PATH
printf '[%s]\n' 'host h1' 'host h2' 'lun vmstore' >"$dir/conf"

# in_SHELL LINE - the words that it offers at the line's end
in_bash() {
    # shellcheck disable=SC2016 # the inner bash expands it
    bash --norc -c '. deploy/completion/detourctl
        read -ra COMP_WORDS <<<"$1"
        [[ $1 != *" " ]] || COMP_WORDS+=("")
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _detourctl && printf "%s\n" "${COMPREPLY[@]}"' bash "$1"
}
in_fish() {
    HOME=$dir fish --no-config -c "source deploy/completion/detourctl.fish
        complete -C '$1'" | cut -f 1
}
# zsh completes for people only: the list of a terminal, without its colours
in_zsh() {
    # shellcheck disable=SC2016 # zsh expands it
    TERM=xterm timeout 20 zsh -f -c 'zmodload zsh/zpty
        zpty shell zsh -f -i
        zpty -w shell "PS1= ; stty -echo; fpath=(deploy/completion \$fpath)
            autoload -U compinit; compinit -u -D; bindkey ^I list-choices
            mark() { print \"\\ndetourctl\" listed }; zle -N mark; bindkey ^T mark
            echo compl\ete"
        zpty -r shell out "*complete*"
        zpty -w -n shell "$1"$'\''\t'\''
        zpty -r shell first "*detourctl*"$'\''\n'\''"*"
        zpty -w -n shell $'\''\C-T'\''
        zpty -r shell out "*detourctl listed*"
        print -rn -- $first$out' zsh "$1" |
        sed 's/\x1b\[[0-9;?]*[a-zA-Z]//g' | tr '\r' '\n' |
        grep -v detourctl | sed 's/ -- .*//' | tr -s ' ' '\n' | grep '..'
}

commands=$(detourctl --help |
    sed -nE '/^commands/,/^$/s/^  ([a-z][a-z-]*).*/\1/p' | sort)
options=$(detourctl --help | grep -oE '^  --[a-z-]+|, --[a-z-]+' | tr -d ', ' | sort)
# offers SHELL LINE WORDS
offers() {
    is "$1: $2" "$("in_$1" "detourctl $2" | sort)" "$3"
}
for shell in bash fish zsh; do
    command -v "$shell" >/dev/null || continue
    offers "$shell" "" "$commands"
    offers "$shell" "--" "$options"
    offers "$shell" "--config $dir/conf redirect " vmstore
    offers "$shell" "--config $dir/conf redirect vmstore " $'h1\nh2'
    offers "$shell" "--config $dir/conf --json gone h1 " $'h1\nh2'
    offers "$shell" "--config $dir/conf gone --lun " vmstore
done

tap_end
