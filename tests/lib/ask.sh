# SPDX-License-Identifier: BSD-3-Clause
# The words for status of hosts.sh, for guests: with tests/tools/ask.c alone.
# shellcheck shell=bash
#
# curl and jq take a second to start where every instruction is translated.

status() {
    ask "$(control_socket "$1")" GET /status "${@:2}"
}

post() {
    ask "$(control_socket "$1")" POST "$2" "${3-{\}}"
}

# value NAME FIELD... - of its status, each on a line, as tests/tools/ask.c has
# them.
value() {
    status "$@"
}
