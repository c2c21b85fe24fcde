/* SPDX-License-Identifier: BSD-3-Clause */
/* SELinux labels with which a confined QEMU may connect to our sockets. */
#ifndef DETOUR_PLUGIN_SELINUX_H
#define DETOUR_PLUGIN_SELINUX_H

/* selinux_label_for_vms - label the sockets and files that the calling thread
 * creates from now on for libvirt's VMs.  Threads and child processes inherit
 * this setting until they execute a program.
 * selinux_label_by_policy - return to the policy's default labels.
 *
 * Both do nothing without SELinux or with a policy that lacks the labels.  Any
 * other failure is logged.
 *
 * source:  proc_pid_attr(5); selinux-policy, policy/modules/contrib/virt.te
 */
void selinux_label_for_vms(void);
void selinux_label_by_policy(void);

/* selinux_label_memory - give a memfd the label of those files. */
void selinux_label_memory(int fd);

#endif
