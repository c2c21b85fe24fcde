#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: long; needs: namespaces idle
# Certificates that run out, are renewed, and change their authority, all while
# I/O takes a detour.
#
# Goal: a session outlives the certificates it began with: they are asked for at
# connecting, not at each request.  What connects anew meets the new rules, and
# says what is wrong.  Renewing needs no restart, and no stall.
# Timeline: a's and b's certificates are good for VALID_S (12); a is redirected
# to b; they run out: I/O goes on; b is lost for a moment: nobody takes a in, and
# a waits and knows why; new certificates, and nobody tells the proxies: <= 15 s
# I/O goes on.  An expired CRL is not loaded, and the session goes on.  Both
# authorities are trusted, certificates of the new one come: the session goes on;
# the old one goes: it is opened anew.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../../lib/lab.sh"
lab_enter "$@"

VALID_S=${VALID_S:-12}
# A proxy looks each 10 s, and perhaps while only half of the files are there.
LOOK_MS=25000
# What every host trusts, as an operator copies it there.
LAB_CA=$LAB_DIR/ca.pem
LAB_CRL=$LAB_DIR/crl.pem

# trust PKI... - all hosts: these authorities and their lists.
trust() {
    local files=("${@/%//ca-cert.pem}") lists=("${@/%//ca-crl.pem}")
    cat "${files[@]}" >"$LAB_CA.new" && mv "$LAB_CA.new" "$LAB_CA" &&
        cat "${lists[@]}" >"$LAB_CRL.new" && mv "$LAB_CRL.new" "$LAB_CRL"
}

# issue HOST [OPTION...] - a new certificate in the place of the old one.
issue() {
    local h=$1
    shift
    pki issue --renew "$@" "$h" "$(address "$h" net1)" \
        "$(address "$h" net2)" || lab_failed "detour-pki issue $h fails"
}

# lives_on WHAT - checks: it did not end the session of a.
lives_on() {
    expect_io a
    is "$1: it is the same session" \
        "$(field plugin-a-vm .route.generation)" "$generation"
}

# connects_anew WHAT - checks: b's proxy has found the new files by itself, and
# a's connections that stand by are up again.
connects_anew() {
    check "$1: b's proxy has them" within "$LOOK_MS" \
        logged_after proxy-b "$reloaded" "certificates reloaded"
    check "$1: b stands by" eventually peer_serves a b
}

logged_after() {
    tail -n "+$(($2 + 1))" "$LAB_DIR/log/$1" | grep -q -- "$3"
}

LAB_HOSTS=(a b)
lab_up
trust "$LAB_DIR/pki"
until_ms=$(($(now_ms) + VALID_S * 1000))
for h in a b; do
    issue "$h" --not-after "@$((until_ms / 1000))"
done
start_hosts
check "b stands by for a" eventually peer_serves a b
load_start a --rate 300
blockcheck_start a --rate 150
black_hole a
expect_route a "redirected b"
generation=$(field plugin-a-vm .route.generation)
(($(now_ms) < until_ms)) || lab_failed "too slow: VALID_S must be longer"

# ---- run out -------------------------------------------------------------------

nap $((until_ms - $(now_ms) + 1000))
lives_on "certificates have run out"
kill_proxy b
expect_route a queueing
start_proxy b
check "b is on its paths" eventually proxy_is b serving
check "a knows why nobody takes it in" eventually \
    peer_says a b "certificate|expired|TLS"
for h in a b; do
    issue "$h"
done
begin=$(now_ms)
expect_route a "redirected *" "$LOOK_MS"
diag "redirected again after $(($(now_ms) - begin)) ms"
expect_io a

# ---- a list of revoked ones that is too old ---------------------------------------

check "b stands by again" eventually peer_serves a b
check "a is sent to b" ctl a redirect disk b
expect_route a "redirected b"
generation=$(field plugin-a-vm .route.generation)
cp "$LAB_CRL" "$LAB_DIR/crl.good"
reloaded=$(wc -l <"$LAB_DIR/log/proxy-b")
(cd "$LAB_DIR/pki" && openssl ca -config ca.cnf -gencrl \
    -crl_lastupdate 20260101000000Z -crl_nextupdate 20260102000000Z \
    -out "$LAB_CRL") >>"$LAB_DIR/log/pki" 2>&1 || lab_failed "no old list"
check "b's proxy keeps the good list" within "$LOOK_MS" \
    logged_after proxy-b "$reloaded" "previous ones remain in use: .*expired"
lives_on "the list is too old"
stop_proxy b
start_proxy b
check "after a restart it has only the old list, and accepts nobody" \
    within "$LOOK_MS" logged_after proxy-b "$reloaded" "refused .*CRL has expired"
check "the plugin says why" eventually peer_says a b "certificate|CRL|TLS"
reloaded=$(wc -l <"$LAB_DIR/log/proxy-b")
mv "$LAB_DIR/crl.good" "$LAB_CRL"
connects_anew "a new list"
expect_route a "redirected b"
generation=$(field plugin-a-vm .route.generation)
lives_on "a new list"

# ---- another authority -----------------------------------------------------------

mv "$LAB_DIR/pki" "$LAB_DIR/pki-old"
pki_up || lab_failed "no second authority"
mv "$LAB_DIR/pki" "$LAB_DIR/pki-new"
mkdir "$LAB_DIR/pki"
mv "$LAB_DIR/pki-old/hosts" "$LAB_DIR/pki/"
reloaded=$(wc -l <"$LAB_DIR/log/proxy-b")
trust "$LAB_DIR/pki-old" "$LAB_DIR/pki-new"
connects_anew "both authorities"
lives_on "both authorities"
reloaded=$(wc -l <"$LAB_DIR/log/proxy-b")
mv "$LAB_DIR/pki/hosts" "$LAB_DIR/pki/hosts-old"
mv "$LAB_DIR/pki-new/hosts" "$LAB_DIR/pki/"
connects_anew "certificates of the new one"
lives_on "certificates of the new one"
# The session began with one of the old: it must end now, and be opened anew.
reloaded=$(wc -l <"$LAB_DIR/log/proxy-b")
load_mark a new
trust "$LAB_DIR/pki-new"
connects_anew "the new authority alone"
check "the old certificate's session is ended" eventually \
    logged_after proxy-b "$reloaded" "a is no longer accepted"
expect_route a "redirected *"
expect_io a
expect_stall a new 500

heal_paths a
check "a comes home" ctl a return disk
expect_route a local
blockcheck_ok a
expect_no_error a
lab_end
