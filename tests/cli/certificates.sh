#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# tier: quick; needs: namespaces
# Certificates as a company's authority makes them: what peers accept the checks
# call good, and what they refuse is told with its reason.

# shellcheck source=tests/lib/lab.sh
. "$(dirname "$0")/../lib/lab.sh"
lab_enter "$@"
LAB_HOSTS=(a b)
lab_up >/dev/null

made=$LAB_DIR/made
ca=("basicConstraints=critical,CA:TRUE"
    "keyUsage=critical,keyCertSign,cRLSign")
mkdir "$made"

# authority NAME - that signs itself
authority() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -keyout "$made/$1.key" -out "$made/$1.pem" -days 900 -subj "/CN=$1" \
        -addext keyUsage=critical,keyCertSign,cRLSign
}

# signed NAME BY DAYS EXTENSION... - a key and a certificate
signed() {
    local name=$1 by=$2 days=$3
    shift 3
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -keyout "$made/$name.key" -out "$made/$name.csr" -subj "/O=Some Company/CN=$name.example.com"
    openssl x509 -req -in "$made/$name.csr" -CA "$made/$by.pem" \
        -CAkey "$made/$by.key" -CAcreateserial -days "$days" \
        -extfile <(printf '%s\n' "$@") -out "$made/$name.pem"
    chmod 600 "$made/$name.key"
}

# list BY OPTION... - an empty revocation list
list() {
    : >"$made/$1.index"
    openssl ca -gencrl "${@:2}" -cert "$made/$1.pem" \
        -keyfile "$made/$1.key" -out "$made/$1.crl" -md sha256 -config <(
        printf '[ca]\ndefault_ca=x\n[x]\ndatabase=%s\n' "$made/$1.index"
    )
}

zulu() { date -u -d "$1" +%Y%m%d%H%M%SZ; }

# aged NAME BY EXTENSION... - like signed, but 30 days old, with 3 days left
aged() {
    signed "$1" "$2" 3
    openssl ca -batch -notext -md sha256 -in "$made/$1.csr" -out "$made/$1.pem" \
        -cert "$made/$2.pem" -keyfile "$made/$2.key" -outdir "$made" \
        -startdate "$(zulu '-30 days')" -days 3 -extfile "$(
            printf '%s\n' "${@:3}" >"$made/$1.ext" && echo "$made/$1.ext"
        )" -config <(
            printf '[ca]\ndefault_ca=x\n[x]\ndatabase=%s\n' "$made/$2.index"
            printf 'rand_serial=yes\npolicy=p\n[p]\ncommonName=supplied\n'
        )
}

names() { # HOST
    echo "subjectAltName=DNS:$1,IP:$(address "$1" net1),IP:$(address "$1" net2)"
}

{
    authority root && authority old
    signed issuing root 300 "${ca[@]}"
    for h in a b; do
        signed $h issuing 200 "$(names $h)"
        cat "$made/issuing.pem" >>"$made/$h.pem"
    done
    list issuing -crldays 30
    list root -crldays 30
    list old -crldays 2 -crl_lastupdate "$(zulu '-28 days')"
} >"$LAB_DIR/log/openssl" 2>&1
cat "$made/old.pem" "$made/root.pem" >"$made/both.pem"
cat "$made/issuing.crl" "$made/root.crl" >"$made/lists.crl"
cat "$made/lists.crl" "$made/old.crl" >"$made/old-lists.crl"

# configure HOST CA CERT LISTS
configure() {
    LAB_CA=$made/$2.pem LAB_CERT=$made/$3.pem LAB_KEY=$made/$3.key \
        LAB_CRL=$made/$4.crl host_config "$1"
}
judged() { # HOST - by detour-proxy
    "$BUILD/detour-proxy" --check --config "$LAB_DIR/$1/detour.conf"
}
found() { # LEVEL - by detourctl on a
    "$BUILD/detourctl" --config "$LAB_DIR/a/detour.conf" check |
        grep -E "^$1: (ca|cert|key|crl): "
}
warned() { # REGEX
    found warning | grep -Eq -- "$1"
}

# ---- what TLS accepts --------------------------------------------------------

# accepted NAME CA - with an issuing authority between it and the hosts
accepted() {
    local h
    for h in a b; do
        configure $h "$2" $h lists
        check "$1: $h's are good" judged $h
    done
    is "$1: detourctl finds nothing" "$(found '.*')" ""
    start_proxy b
    launch_plugin a
    check "$1: b stands by for a" eventually peer_serves a b
    stop_plugin a
    stop_proxy b
}
accepted "an old authority beside the root" both
accepted "the issuing authority alone" issuing

# ---- what ends ---------------------------------------------------------------

configure a both a old-lists
check "the end of the last of three lists" warned 'lists.crl ends in [12] day'
{
    aged short root "${ca[@]}" && signed late short 200 "$(names a)"
    cat "$made/short.pem" >>"$made/late.pem"
} >>"$LAB_DIR/log/openssl" 2>&1
configure a both late root
check "the end of an authority between" warned 'late.pem ends in [23] day'
cat "$made/root.pem" "$made/short.pem" >"$made/two-cas.pem"
configure a two-cas a lists
check "the end of a CA that only other hosts may use" \
    warned 'two-cas.pem ends in [23] day'
{
    signed brief old 1 "$(names a)"
    list old -crlhours 4
} >>"$LAB_DIR/log/openssl" 2>&1
configure a old brief old
is "a new 1-day certificate and 4-hour CRL are not due" "$(found '.*')" ""
list old -crlhours 1 -crl_lastupdate "$(zulu '-3 hours')" \
    >>"$LAB_DIR/log/openssl" 2>&1
check "the CRL is due in the last third of its life" warned 'old.crl ends in'

# ---- what TLS refuses --------------------------------------------------------

# refused NAME HOST REGEX CA CERT LISTS
refused() {
    configure "$2" "$4" "$5" "$6"
    check_fails "$1" "$3" judged "$2"
}
{
    signed web root 200 "$(names a)" extendedKeyUsage=serverAuth
    signed two root 200 "$(names a),DNS:b"
    list issuing -crl_lastupdate 20260101000000Z \
        -crl_nextupdate 20260201000000Z
} >>"$LAB_DIR/log/openssl" 2>&1
refused "a configuration copied from a" a "b.pem belongs to b, but this host is a" \
    both b lists
refused "one that is meant for servers alone" a "not valid for TLS clients" \
    both web lists
refused "one that names two hosts" a "names two hosts, a and b" both two lists
refused "another authority's" a "was not signed by the CA" old a lists
refused "a list that has ended" a "issuing.crl expired .* new peer connections fail" \
    both a issuing
refused "the list of another authority" a "has no CRL of the CA that" \
    both a old
{
    signed cipher root 200 "$(names a)" keyUsage=critical,keyAgreement
    signed bound root 200 "${ca[@]}" \
        'nameConstraints=critical,permitted;DNS:corp.test'
    signed outside bound 200 "$(names a)"
    cat "$made/bound.pem" >>"$made/outside.pem"
    list bound -crldays 30
    list old -crldays 30 -crl_lastupdate "$(zulu '1 hour')"
    signed plain root 200 "$(names a)"
    openssl ca -gencrl -crldays 30 -crlexts e -cert "$made/root.pem" -md sha256 \
        -keyfile "$made/root.key" -out "$made/scoped.crl" -config <(
        printf '[ca]\ndefault_ca=x\n[x]\ndatabase=%s\n' "$made/root.index"
        printf '[e]\nissuingDistributionPoint=critical,@p\n'
        printf '[p]\nfullname=URI:http://ca.test/crl\n'
    )
} >>"$LAB_DIR/log/openssl" 2>&1
refused "a key that may not sign" a "does not allow its key to sign" \
    both cipher lists
refused "a name outside the CA's constraints" a "refuse.*(constraint|subtree)" \
    both outside bound
refused "a CRL from the future" a "dated in the future" old brief old
refused "a CRL for another distribution point" a "proxies refuse.*scope" \
    both plain scoped
openssl pkey -aes128 -passout pass:x -in "$made/a.key" -out "$made/locked.key"
chmod 600 "$made/locked.key"
cp "$made/a.pem" "$made/locked.pem"
refused "a key with a pass phrase" a "has a pass phrase" both locked lists

lab_end
