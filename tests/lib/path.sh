# SPDX-License-Identifier: BSD-3-Clause
# Where tests find programs.  An ordinary user's PATH lacks sbin, and
# deploy/install-deps unpacks some servers instead of installing them.
# shellcheck shell=bash
PATH=$PATH:/usr/sbin:/sbin:$(realpath "${BASH_SOURCE[0]%/*}/../..")/build/packages/bin
