#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: faults; needs: namespaces
# Something empties /run/detour while all programs run: a cleaner, a script of
# another package, a hand.  Later the host loses its paths.
#
# Goal: the detour is taken all the same, and the processes can be asked again.
# Timeline: a path that is silent is noticed after 1 s; the sockets are back <= 3 s.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

# shellcheck disable=SC2034 # the lab reads it
LAB_HOSTS=(a b)
lab_up
start_hosts
rm -rf "${LAB_RUN:?}/a/"*
certificates() {
    compgen -G "$LAB_RUN/a/tls.*/client-cert.pem" >/dev/null
}
check "the links to the certificates are made anew" eventually certificates
black_hole a
check "the detour is taken" \
    eventually logged plugin-a-vm '-> redirected via b'
check "the processes can be asked" eventually route_is a "redirected b"
lab_end
