/* SPDX-License-Identifier: BSD-3-Clause */
/* detour-keeper: holds a VM's vhost-user connection open between two plugins.
 * It never reads from the VM or writes to it, and maps none of its memory. */
#include <errno.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/control/unix_socket.h"
#include "common/daemon.h"
#include "common/file/shared.h"
#include "common/helper/user.h"
#include "common/log.h"
#include "common/scoped.h"
#include "plugin/vhost/store.h"

#define LOOK_MS 2000 /* longer than a running plugin takes to connect again */

static const char usage[] =
    "Usage: detour-keeper PATH\n"
    "Keep the VM on the plugin's socket vhost=PATH connected while the plugin\n"
    "restarts.\n"
    "  --version  print the version\n"
    "  --help     print this text\n";

static struct store store;
static const char *vm_path;
static int plugin = -1;

static void
release(const char *why)
{
    log_info("%s: released the VM's connection: %s", vm_path, why);
    store_take(&store, STORE_CONNECTION, NULL);
}

/* A plugin that cannot connect to our socket needs the VM to reconnect.  Any other
 * plugin connects before it answers anybody. */
static bool
is_served_without_us(int listener)
{
    struct vuser_message m = {.header = {VUSER_GET_FEATURES, VUSER_VERSION, 0}};
    SCOPED_FD fd = unix_socket_connect(vm_path);
    struct pollfd fds[] = {{fd, POLLIN, 0}, {listener, POLLIN, 0}};
    char byte;

    return fd >= 0 && vuser_send(fd, &m) == 0 && poll(fds, 2, LOOK_MS) > 0 &&
           !fds[1].revents && read(fd, &byte, 1) == 1;
}

static void
close_plugin(void)
{
    close(plugin);
    plugin = -1;
    if (store_socket(&store) >= 0)
        log_info("%s: holding the VM's connection for the next plugin",
                 vm_path);
    else /* it may have sent a part of a store */
        store_take(&store, STORE_CONNECTION, NULL);
}

static void
wait_for_plugin(int listener)
{
    struct pollfd fds[] = {{store_socket(&store), POLLRDHUP, 0},
                           {listener, POLLIN, 0}};

    poll(fds, 2, LOOK_MS);
    if (fds[0].revents) {
        release("the VM has disconnected");
    } else if (fds[1].revents) {
        plugin = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        if (plugin < 0)
            poll(NULL, 0, LOOK_MS);
        else if (store_prepare(plugin) < 0 ||
                 store_send_all(&store, plugin) < 0)
            close_plugin();
    } else if (fds[0].fd >= 0 && is_served_without_us(listener)) {
        release("the new plugin does not use this keeper");
    }
}

/* All that a dead plugin has sent is read before the next one is accepted. */
static void
follow_plugin(void)
{
    struct pollfd fd = {plugin, POLLIN, 0};
    int e = poll(&fd, 1, LOOK_MS) > 0 ? store_receive(&store, plugin) : 0;

    if (e < 0 && e != -ECONNRESET) /* the store would be out of date */
        release(strerror(-e));
    if (e < 0)
        close_plugin();
}

/* It keeps the unit's group, with which it connects to a plugin that is root. */
static int
drop_privileges(const char *socket)
{
    char copy[PATH_MAX];
    const char *directory;
    struct user u;

    snprintf(copy, sizeof copy, "%s", vm_path);
    directory = dirname(copy);
    if (!user_find(&u) || !user_owns(&u, directory))
        return 0;
    shared_reclaim(directory, u.uid);
    shared_reclaim_socket(socket, u.uid);
    u.gid = getegid() == 0 ? u.gid : getegid();
    return user_become(&u);
}

static int
keep(void)
{
    char path[PATH_MAX + sizeof STORE_SUFFIX];
    struct unix_socket file;
    int listener, again, e;

    snprintf(path, sizeof path, "%s" STORE_SUFFIX, vm_path);
    e = drop_privileges(path);
    listener = e < 0 ? e : unix_socket_listen(&file, path);
    if (listener < 0) {
        log_error("%s: %s", path, unix_socket_strerror(listener));
        return 1;
    }
    daemon_notify("READY=1");
    for (;;) {
        if (plugin < 0)
            wait_for_plugin(listener);
        else
            follow_plugin();
        if (unix_socket_is_lost(&file) &&
            (again = unix_socket_listen(&file, path)) >= 0) {
            close(listener);
            listener = again;
        }
    }
}

int
main(int argc, char **argv)
{
    daemon_open_stdio();
    log_init("detour-keeper", LOG_LEVEL_INFO);
    vm_path = argc == 2 ? argv[1] : "";
    if (strcmp(vm_path, "--help") == 0)
        return fputs(usage, stdout) < 0;
    if (strcmp(vm_path, "--version") == 0)
        return puts("detour-keeper " DETOUR_VERSION) < 0;
    if (*vm_path && *vm_path != '-')
        return keep();
    fputs(usage, stderr);
    return 2;
}
