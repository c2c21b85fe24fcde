# SPDX-License-Identifier: BSD-3-Clause
# Downloads packages of another Debian suite from apt's mirror, into the current
# directory.  The machine's own package lists stay as they are.
# shellcheck shell=bash

# suite_apt ARGUMENTS... - apt-get, after suite_choose.
suite_apt() {
    apt-get -q -o "APT::Sandbox::User=$(id -un)" -o "Dir::Etc::SourceList=$PWD/sources.list" \
        -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" \
        -o Dir::State::Status=/dev/null -o Acquire::Languages=none "$@"
}

# suite_choose SUITE - fetches its lists, and checks Debian's signature.
suite_choose() {
    local mirror
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed -n 1p)
    mkdir -p lists/partial
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "${mirror:?apt knows no Debian mirror} $1 main" >sources.list
    suite_apt update --error-on=any
}
