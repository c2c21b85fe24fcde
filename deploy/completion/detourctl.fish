# SPDX-License-Identifier: BSD-3-Clause
# Completion of detourctl for fish: commands and options are those of --help.

function __detourctl_commands
    detourctl --help | sed -nE \
        '/^commands/,/^$/s/^  ([a-z][a-z-]*)(( [^ ]+)*  +(.*)| .*)?$/\1\t\4/p'
end

# The LUNs or hosts of the configuration: __detourctl_names lun|host
function __detourctl_names
    set -l file (commandline -opc | sed -n '/^--config$/{n;p}')
    test -n "$file"; or set file /etc/detour/detour.conf
    sed -nE "s/^[[:space:]]*\[$argv[1][[:space:]]+([^]]*[^][:space:]])[[:space:]]*\].*/\1/p" \
        $file 2>/dev/null
end

# COMMAND/NUMBER: which of its arguments stands at the cursor; "/0": the command
function __detourctl_place
    set -l words
    set -l value
    for word in (commandline -opc)[2..]
        if test -n "$value"
            set value
        else if string match -q -- '--*' $word
            detourctl --help | grep -qE -- "^  $word [A-Z]"; and set value yes
        else
            set -a words $word
        end
    end
    echo "$words[1]/"(count $words)
end

function __detourctl_at
    string match -qr -- "^($argv[1])\$" (__detourctl_place)
end

complete -c detourctl -f
complete -c detourctl -n '__detourctl_at /0' -a '(__detourctl_commands)'
complete -c detourctl -n '__detourctl_at "redirect/2|drill/2|can-host/1|confirm-dead/1|gone/.*|release/[2-9].*"' \
    -a '(__detourctl_names host)'
complete -c detourctl -a '(__detourctl_names lun)' \
    -n '__detourctl_at "confirm-dead/2|[^/]+/1"; and not __detourctl_at "(can-host|cluster|check|config|gone|confirm-dead|prove|unreachable)/1"'
detourctl --help | sed -nE '/^options/,$ {
    s/^  --([a-z-]+) ([A-Z]+) +(.*)/\1\t\2\t\3/p
    s/^  --([a-z-]+)  +(.*)/\1\t\t\2/p }' | while read -l -d \t name value text
    switch $name$value
        case '*FILE'
            complete -c detourctl -l $name -r -F -d $text
        case '*DIR'
            complete -c detourctl -l $name -x -a '(__fish_complete_directories)' -d $text
        case 'lun*'
            complete -c detourctl -l $name -x -a '(__detourctl_names lun)' -d $text
        case '*[A-Z]'
            complete -c detourctl -l $name -x -d $text
        case '*'
            complete -c detourctl -l $name -d $text
    end
end
complete -c detourctl -l help -l version
