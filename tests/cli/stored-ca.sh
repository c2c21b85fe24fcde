#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick
# detour-pki continues a CA of the first release: tests/stored/README.md.
#
# The stored CA has no key, and its certificates will expire.  So it gets a new key, and
# "renew" a certificate for that key.  No check depends on the date.
set -u

cd "$(dirname "$0")/../.." || exit 1
. tests/lib/tap.sh

dir=$(mktemp -d "${TMPDIR:-/tmp}/stored-ca.XXXXXX") || exit 1
trap 'rm -rf "$dir"' EXIT
cp -r tests/stored/b65dcf5/ca/pki/. "$dir"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$dir/ca-key.pem" || exit 1
H1=449F521F5F02C6ABAED6999F05ED408260AAA7B7 H2=488040F1536E7D14B36803E57F5155A80E70DFE3

pki() { deploy/detour-pki -d "$dir" "$@"; }
revoked() { openssl crl -in "$dir/ca-crl.pem" -noout -text | sed -n 's/.*Serial Number: //p' | sort | xargs; }
h1_certificate() { openssl x509 -in "$dir/hosts/h1-cert.pem" -noout "$@"; }

check "the CA is renewed" pki renew
is "under its name" "$(openssl x509 -in "$dir/ca-cert.pem" -noout -subject -nameopt RFC2253)" \
    "subject=CN=detour CA lab"
is "the new CRL has the old revocation" "$(revoked)" $H2
is "and the next number" "$(openssl crl -in "$dir/ca-crl.pem" -noout -crlnumber)" crlNumber=0x03

check "a host's certificate is renewed" pki issue --renew h1
is "with its addresses" "$(h1_certificate -ext subjectAltName | tail -n 1 | xargs)" \
    "DNS:h1, IP Address:192.0.2.1, IP Address:2001:DB8:0:0:0:0:0:1"
check "and is valid" openssl verify -crl_check -CAfile "$dir/ca-cert.pem" -CRLfile "$dir/ca-crl.pem" \
    "$dir/hosts/h1-cert.pem"
new=$(h1_certificate -serial | cut -d = -f 2)

check "the host is revoked" pki revoke h1
is "with its old certificate too" "$(revoked)" "$(printf '%s\n' $H1 $H2 "$new" | sort | xargs)"
is "show lists the stored certificates" "$(pki show | grep -F -e $H1 -e $H2 | xargs)" \
    "h1 revoked until 280209094854Z serial $H1 h2 revoked until 280209094854Z serial $H2"

tap_end
