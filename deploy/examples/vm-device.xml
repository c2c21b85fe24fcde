<!-- SPDX-License-Identifier: BSD-3-Clause -->
<!-- A libvirt disk on the block device of detour-device@vmstore.
     error_policy: the kernel's nbd driver reports a full LUN as an I/O error,
     which QEMU's default policy passes to the guest.  With 'stop' the VM pauses
     and can be resumed.  Proxmox VE calls this werror=stop. -->
<disk type='block' device='disk'>
  <driver name='qemu' type='raw' cache='none' io='native' discard='unmap'
          error_policy='stop' rerror_policy='stop'/>
  <source dev='/dev/detour/vmstore'/>
  <target dev='vda' bus='virtio'/>
</disk>
