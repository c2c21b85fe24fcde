<!-- SPDX-License-Identifier: BSD-3-Clause -->
<!-- A libvirt domain's disk on the LUN that detour-plugin@vmstore serves.
     reconnect: QEMU waits 60 s for a plugin that is started anew, instead of
     failing the guest's I/O (libvirt 9.2 or newer).
     stop: should I/O fail after all, the VM is paused and can be resumed, which
     a guest's file system survives and an error does not.  Proxmox VE calls
     this werror=stop. -->
<disk type='network' device='disk'>
  <driver name='qemu' type='raw' cache='none' discard='unmap'
          error_policy='stop' rerror_policy='stop'/>
  <source protocol='nbd'>
    <host transport='unix' socket='/run/detour/vmstore.fast'/>
    <reconnect delay='60'/>
  </source>
  <target dev='vda' bus='virtio'/>
</disk>
