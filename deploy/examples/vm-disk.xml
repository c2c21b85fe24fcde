<!-- SPDX-License-Identifier: BSD-3-Clause -->
<!-- A libvirt domain's disk on the LUN that detour-plugin@vmstore serves.
     reconnect: QEMU waits 60 s for a plugin that restarts, instead of
     failing the guest's I/O (libvirt 9.2 or newer).
     error_policy: after an I/O error the VM pauses and can be resumed, which
     protects its file systems.  Proxmox VE calls this werror=stop. -->
<disk type='network' device='disk'>
  <driver name='qemu' type='raw' cache='none' discard='unmap'
          error_policy='stop' rerror_policy='stop'/>
  <source protocol='nbd'>
    <host transport='unix' socket='/run/detour/vmstore.fast'/>
    <reconnect delay='60'/>
  </source>
  <target dev='vda' bus='virtio'/>
</disk>
