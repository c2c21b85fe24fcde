#!/bin/bash
# SPDX-License-Identifier: BSD-3-Clause
# make fault only
# Registrations on dm-multipath: tests/lab/inside/registration.sh, in a guest.
LAB_SCENARIOS=registration exec bash "$(dirname "$0")/../lab/one-guest.sh"
