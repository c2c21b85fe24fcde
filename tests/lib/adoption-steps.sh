# SPDX-License-Identifier: BSD-3-Clause
# Follows docs/libvirt.md under verifying VMs, in containers or in emulated hosts.
# shellcheck shell=bash
#
# The reader defines two functions:
#
#   on HOST LINE        root types it there; the output is also in the file $SAID
#   guest_console VM    prints what that VM has written to its console

# allow_ssh ROOT - root can log in to and from the system in that directory.
allow_ssh() {
    [[ -e $LAB_DIR/id ]] || ssh-keygen -q -t ed25519 -N '' -f "$LAB_DIR/id" ||
        lab_failed "no ssh key"
    install -D -m 600 "$LAB_DIR/id" "$1/root/.ssh/id_ed25519"
    cp "$LAB_DIR/id.pub" "$1/root/.ssh/authorized_keys"
    printf '%s\n' 'StrictHostKeyChecking accept-new' 'LogLevel ERROR' >"$1/root/.ssh/config"
}

# equip_admin ROOT - with the packages, and with Ansible settings for slow hosts.
equip_admin() {
    install -D -m 644 -t "$1/root/detour/build/deb" "$BUILD"/deb/*.deb
    printf '%s\n' '[connection]' 'pipelining = true' \
        '[ssh_connection]' 'ssh_args = -o ControlMaster=auto -o ControlPersist=1h' \
        '[defaults]' 'internal_poll_interval = 0.02' 'timeout = 120' >"$1/root/.ansible.cfg"
}

# ---- the page ------------------------------------------------------------------

PAGES=("$LAB_TOP"/docs/libvirt.md)

# blocks HEADING LANGUAGE - the code blocks of that section of the page.
blocks() {
    awk -v heading="$1" -v fence="\`\`\`$2" '
        /^#+ / { here = substr($0, index($0, " ") + 1) == heading }
        $0 == "```" { inside = 0 }
        inside
        here && $0 == fence { inside = 1 }' "${PAGES[@]}"
}

# example FILE PATTERN - the indented blocks that match, of a Markdown or POD file.
example() {
    awk -v RS= -v pattern="$2" '/^ / && $0 ~ pattern {
        match($0, /^ +/)
        gsub("\n" substr($0, 1, RLENGTH), "\n")
        print substr($0, RLENGTH + 1) }' "$LAB_TOP/$1" | grep .
}

# follow HEADING [SED-SCRIPT] - types each command, and expects each line of output.
typed=0
follow() {
    local line lines
    mapfile -t lines < <(blocks "$1" console | sed "${2-}")
    ((${#lines[@]} > 0)) || lab_failed "the page has no commands under: $1"
    for line in "${lines[@]}"; do
        if [[ $line =~ ^([a-z0-9]+)#\ (.*) ]]; then
            typed=$((typed + 1))
            on "${BASH_REMATCH[1]}" "${BASH_REMATCH[2]}" >>"$LAB_DIR/log/typed" ||
                lab_failed "$line"$'\n'"$(tail -n 30 "$SAID")"
            pass "${line/\#/:}"
        else
            check "it prints: $line" grep -qxF "$line" "$SAID"
        fi
    done
}

# ---- verifying VMs: tests/lab/machine/small-vm.c -------------------------------

declare -gA GUEST_ON

# guest_install ROOT - the guest and its emulator, for the host in that directory.
#
# QEMU 7.2, where it translates, loses pages that change during a migration if the
# memory is a multiple of 256 KiB, as libvirt makes it.  So a wrapper adds 8 KiB.
guest_install() {
    install -D -m 644 -t "$1/var/lib/libvirt/images" "$BUILD/tests/lab/small-vm"
    install -D /dev/stdin "$1/usr/local/bin/qemu-odd" <<'END'
#!/bin/bash
for word; do
    shift
    [[ $word != 8 ]] || word=8200k
    set -- "$@" "$word"
done
set -- "${@/size=8192k/size=8200k}"
exec qemu-system-x86_64 "${@/\"size\":8388608/\"size\":8396800}"
END
}

# guest_domain NAME DISK-TYPE DISK-ELEMENTS - prints its definition for libvirt.
guest_domain() {
    cat <<END
<domain type='qemu'>
  <name>$1</name>
  <memory unit='MiB'>8</memory>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>/var/lib/libvirt/images/small-vm</kernel>
  </os>
  <devices>
    <emulator>/usr/local/bin/qemu-odd</emulator>
    <disk type='$2' device='disk'>
      <driver name='qemu' type='raw' cache='none' queue_size='32'/>
      $3
      <target dev='vda' bus='virtio'/>
      <address type='pci' bus='0' slot='4' function='0'/>
    </disk>
    <serial type='file'>
      <source path='/var/log/libvirt/qemu/$1.console' append='on'/>
      <target type='isa-debug'/>
      <address type='isa' iobase='0xe9'/>
    </serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
END
}

guest_round() {
    guest_console "$1" | awk '$1 == "round" && $2 > n { n = $2 } END { print n + 0 }'
}

guest_passed() {
    (($(guest_round "$1") > $2))
}

# expect_guests WHEN - each completes a whole round; it stops at its first error.
expect_guests() {
    local vm stalled=
    local -A round
    [[ ${GUEST_ON[*]} ]] || stalled="no VM was started"
    for vm in "${!GUEST_ON[@]}"; do
        round[$vm]=$(guest_round "$vm")
    done
    for vm in "${!GUEST_ON[@]}"; do
        within 90000 guest_passed "$vm" $((round[$vm] + 1)) ||
            stalled+="$vm: $(guest_console "$vm" | grep -v '^round') "
    done
    is "the VMs run without an error: $1" "$stalled" ""
}
