/* SPDX-License-Identifier: BSD-3-Clause */
/* Fuzz target for the privileged helper.  An input is three bytes and a packet.
 * They choose a file to pass, how often, and a file whose name is added to that of
 * the request.  The LUNs are files, so no request can reach a device. */
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "common/scoped.h"
#include "lun/disk/disk.h"
#include "lun/helper/requests.h"
#include "tests/fuzz/fuzz.h"

enum {
    FENCED,
    READONLY,
    CONFIG,
    FOREIGN,
    FILES
};

static char paths[FILES][PATH_MAX];
static int channel[2];

static void
start(void)
{
    static const char *const names[] = {"fenced", "readonly", "conf",
                                        "foreign"};
    static char text[5 * PATH_MAX];
    char directory[PATH_MAX];
    struct config *c;

    for (int i = 0; i < FILES; i++)
        strcpy(paths[i], fuzz_file(names[i], text, 4096));
    snprintf(directory, sizeof directory, "%s/run.XXXXXX", fuzz_directory());
    must(mkdtemp(directory));
    snprintf(text, sizeof text,
             "[cluster]\nname = c\nnumber = 1\n"
             "[host a]\nnumber = 1\naddress = 127.0.0.1\n"
             "[self]\nhost = a\nrundir = %s\nstatedir = %s\n"
             "[lun x]\ndevice = %s\nfence = pr\n"
             "[lun y]\ndevice = %s\nfence = drain\nreadonly = yes\n",
             directory, directory, paths[FENCED], paths[READONLY]);
    c = config_load_text(fuzz_file("conf", text, strlen(text)), stderr);
    must(c && socketpair(AF_UNIX, SOCK_SEQPACKET, 0, channel) == 0);
    requests_init(c, NULL, geteuid());
}

static bool
is_file(int fd, int file)
{
    struct stat a, b;

    return fstat(fd, &a) == 0 && stat(paths[file], &b) == 0 &&
           a.st_ino == b.st_ino;
}

static void
check_reply(int socket, const struct helper_request *r, int passed)
{
    struct helper_reply reply;
    union disk_data data;
    struct helper_message m = {&reply,      &data, sizeof reply,
                               sizeof data, {0},   0};

    must(helper_receive(socket, &m) == 0 && m.nfds <= 1);
    if (m.nfds > 0 && !is_file(m.fds[0], FENCED)) {
        must(is_file(m.fds[0], READONLY) || is_file(m.fds[0], CONFIG));
        must((fcntl(m.fds[0], F_GETFL) & O_ACCMODE) == O_RDONLY);
    }
    if (r->op == HELPER_DISK && reply.result != -ENXIO) {
        must(r->disk == 0 && r->name == helper_name(paths[passed]));
        must(passed == FENCED ||
             (passed == READONLY && r->command < DISK_FIRST_FENCING));
    }
    must(r->op != HELPER_SET_GROUP || reply.result == -ENXIO);
    helper_close(&m, 0);
}

static void
send_packet(const uint8_t *data, size_t len, int reply_socket)
{
    struct helper_request packet[2] = {0};
    SCOPED_FD passed = open(paths[data[0] % FILES], O_RDONLY | O_CLOEXEC);
    struct helper_message m = {.head = packet,
                               .head_len = len - 3,
                               .fds = {reply_socket},
                               .nfds = 1 + data[1] % (size_t)HELPER_FDS};

    memcpy(packet, data + 3, m.head_len);
    packet->name += helper_name(paths[data[2] % FILES]);
    for (size_t i = HELPER_FD_SUBJECT; i < m.nfds; i++)
        m.fds[i] = passed;
    must(helper_send(channel[0], &m) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct helper_request r;
    struct helper_message m = {.head = &r, .head_len = sizeof r};
    int pair[2], err;

    if (len < 3 || len > 3 + 2 * sizeof r)
        return 0;
    if (!paths[0][0])
        start();
    must(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair) == 0);
    must(pair[0] < 100); /* or descriptors leak */
    send_packet(data, len, pair[1]);
    err = helper_receive(channel[1], &m);
    must((err == 0) == (len == 3 + sizeof r));
    if (err) {
        helper_close(&m, 0);
    } else {
        requests_answer(&m);
        check_reply(pair[0], &r, data[0] % FILES);
    }
    close(pair[0]);
    close(pair[1]);
    return 0;
}
