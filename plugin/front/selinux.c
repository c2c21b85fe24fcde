/* SPDX-License-Identifier: BSD-3-Clause */
/* SELinux labels with which a confined QEMU may connect to our sockets. */
#include "plugin/front/selinux.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/log.h"
#include "common/scoped.h"

/* A connect needs write access to the file, and connectto on the socket. */
#define FILE_ATTRIBUTE   "/proc/thread-self/attr/fscreate"
#define FILE_LABEL       "system_u:object_r:svirt_image_t:s0"
#define SOCKET_ATTRIBUTE "/proc/thread-self/attr/sockcreate"
#define SOCKET_LABEL     "system_u:object_r:svirt_socket_t:s0"

static bool
is_enabled(void)
{
    return access("/sys/fs/selinux/enforce", F_OK) == 0;
}

/* An empty label clears the attribute. */
static void
set_label(const char *attribute, const char *label)
{
    SCOPED_FD fd = -1;

    if (!is_enabled())
        return;
    fd = open(attribute, O_WRONLY | O_CLOEXEC);
    if ((fd < 0 || write(fd, label, strlen(label)) < 0) && errno != EINVAL &&
        *label)
        log_warning("cannot use the SELinux label %s: %s; VMs may be denied "
                    "the plugin's sockets",
                    label, strerror(errno));
}

void
selinux_label_for_vms(void)
{
    set_label(FILE_ATTRIBUTE, FILE_LABEL);
    set_label(SOCKET_ATTRIBUTE, SOCKET_LABEL);
}

/* A memfd is not created in a directory, so FILE_ATTRIBUTE does not apply. */
void
selinux_label_memory(int fd)
{
    if (is_enabled() &&
        fsetxattr(fd, "security.selinux", FILE_LABEL, sizeof FILE_LABEL, 0) <
            0 &&
        errno != EINVAL)
        log_warning("cannot use the SELinux label %s: %s; the VM may be unable "
                    "to start its disk",
                    FILE_LABEL, strerror(errno));
}

void
selinux_label_by_policy(void)
{
    set_label(FILE_ATTRIBUTE, "");
    set_label(SOCKET_ATTRIBUTE, "");
}
