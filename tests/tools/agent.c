/* SPDX-License-Identifier: BSD-3-Clause */
/* agent: reaches the programs and Unix sockets of a host with its own kernel
 * (tests/lib/kernel.sh).
 *
 *   agent serve ADDRESS             runs in the host and obeys the next two
 *   agent run ADDRESS [NAME=VALUE...] COMMAND...
 *   agent forward FROM ADDRESS PATH
 *   agent forward FROM TO
 *
 * An address is IPv4:PORT or the absolute path of a Unix socket.
 *
 * run stands in for a command in the host: it has that command's output and exit
 * status, and passes signals on.  SIGTSTP becomes SIGSTOP and SIGUSR1 becomes
 * SIGKILL.  If run itself is killed, so is the command.
 *
 * forward connects each client of FROM to the socket PATH in the host, or
 * directly to TO.  All connections to TO come from one process, as a VM's do.
 */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/listen.h"

#define WORDS_MAX   256
#define UNREACHABLE 255 /* exit status of run */

enum kind {
    KIND_STDOUT = STDOUT_FILENO,
    KIND_STDERR = STDERR_FILENO,
    KIND_RUN,     /* data: words, each with its NUL */
    KIND_CONNECT, /* data: a path; raw bytes follow in both directions */
    KIND_SIGNAL,  /* data: one byte */
    KIND_EXIT,    /* data: one byte */
};

struct frame {
    uint32_t kind, len;
    char data[65536];
};

/* ---- sockets and frames ------------------------------------------------- */

static socklen_t
parse_address(const char *text, struct sockaddr_storage *to)
{
    struct sockaddr_un *un = (struct sockaddr_un *)to;
    const char *colon = strrchr(text, ':');
    char host[64];

    if (text[0] == '/' && strlen(text) < sizeof(un->sun_path)) {
        un->sun_family = AF_UNIX;
        strcpy(un->sun_path, text);
        return sizeof(*un);
    }
    if (!colon)
        return 0;
    snprintf(host, sizeof(host), "%.*s", (int)(colon - text), text);
    return listen_address(host, (uint16_t)strtoul(colon + 1, NULL, 10), to);
}

/* A connected or a listening socket; -1 with errno. */
static int
open_socket(const char *address, bool listens)
{
    struct sockaddr_storage to = {0};
    socklen_t len = parse_address(address, &to);
    int fd = socket(to.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int one = 1;

    if (fd < 0)
        return -1;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if (listens && to.ss_family == AF_UNIX)
        unlink(address);
    if (listens ? bind(fd, (struct sockaddr *)&to, len) || listen(fd, 64)
                : connect(fd, (struct sockaddr *)&to, len)) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool
write_all(int fd, const void *data, size_t len)
{
    for (ssize_t n; len > 0; data = (const char *)data + n, len -= (size_t)n)
        if ((n = write(fd, data, len)) <= 0)
            return false;
    return true;
}

static bool
put_frame(int fd, enum kind kind, const void *data, size_t len)
{
    uint32_t head[2] = {kind, (uint32_t)len};

    return write_all(fd, head, sizeof(head)) && write_all(fd, data, len);
}

/* The data gets a NUL behind it. */
static bool
get_frame(int fd, struct frame *f)
{
    if (recv(fd, f, 8, MSG_WAITALL) != 8 || f->len == 0 ||
        f->len >= sizeof(f->data) ||
        recv(fd, f->data, f->len, MSG_WAITALL) != f->len)
        return false;
    f->data[f->len] = '\0';
    return true;
}

/* From fds[0] to fds[1]; the end of either ends both. */
static void *
copy(void *arg)
{
    const int *fds = arg;
    char buf[65536];
    ssize_t n;

    while ((n = read(fds[0], buf, sizeof(buf))) > 0 &&
           write_all(fds[1], buf, (size_t)n))
        ;
    shutdown(fds[0], SHUT_RDWR);
    shutdown(fds[1], SHUT_RDWR);
    return NULL;
}

/* Copies both ways, then closes both; b may be -1. */
static void
join_sockets(int a, int b)
{
    int there[2] = {a, b};
    int back[2] = {b, a};
    pthread_t thread;

    if (b >= 0 && pthread_create(&thread, NULL, copy, back) == 0) {
        copy(there);
        pthread_join(thread, NULL);
    }
    close(a);
    if (b >= 0)
        close(b);
}

/* A descriptor from which these signals are read; the list ends with 0. */
static int
catch_signals(const int *numbers)
{
    sigset_t set;

    sigemptyset(&set);
    for (; *numbers; numbers++)
        sigaddset(&set, *numbers);
    sigprocmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC);
}

/* ---- serve -------------------------------------------------------------- */

static void __attribute__((noreturn)) execute(struct frame *f)
{
    char *words[WORDS_MAX + 1] = {NULL};
    size_t n = 0;
    sigset_t none;

    for (char *w = f->data; w < f->data + f->len && n < WORDS_MAX;
         w += strlen(w) + 1)
        if (n == 0 && strchr(w, '='))
            putenv(w);
        else
            words[n++] = w;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    signal(SIGPIPE, SIG_DFL);
    if (words[0]) {
        execvp(words[0], words);
        perror(words[0]);
    }
    _exit(127);
}

/* Passes on what is in a pipe now; false: nothing. */
static bool
pass_output(int client, struct pollfd *from, enum kind kind)
{
    char buf[16384];
    ssize_t n = from->fd < 0 ? 0 : read(from->fd, buf, sizeof(buf));

    if (n == 0)
        from->fd = -1;
    return n > 0 && put_frame(client, kind, buf, (size_t)n);
}

/* Runs in a process of its own, which ends afterwards. */
static void
supervise(int client, struct frame *f)
{
    int exits = catch_signals((const int[]){SIGCHLD, 0});
    struct pollfd p[4] = {{client, POLLIN, 0}, [3] = {exits, POLLIN, 0}};
    struct signalfd_siginfo info;
    int pipes[3][2];
    int status;
    pid_t pid;

    if (pipe2(pipes[1], O_CLOEXEC) || pipe2(pipes[2], O_CLOEXEC) ||
        (pid = fork()) < 0)
        return;
    for (int i = KIND_STDOUT; i <= KIND_STDERR; i++) {
        if (pid == 0)
            dup2(pipes[i][1], i);
        close(pipes[i][1]);
        fcntl(pipes[i][0], F_SETFL, O_NONBLOCK);
        p[i] = (struct pollfd){pipes[i][0], POLLIN, 0};
    }
    if (pid == 0)
        execute(f);
    while (poll(p, 4, -1) > 0) {
        bool exited = p[3].revents && read(exits, &info, sizeof(info)) > 0 &&
                      waitpid(pid, &status, WNOHANG) == pid;

        for (int i = KIND_STDOUT; i <= KIND_STDERR; i++)
            while (pass_output(client, &p[i], (enum kind)i))
                ;
        if (exited) {
            char code = (char)(WIFEXITED(status) ? WEXITSTATUS(status)
                                                 : 128 + WTERMSIG(status));

            put_frame(client, KIND_EXIT, &code, 1);
            return;
        }
        if (p[0].revents && !get_frame(client, f))
            break;
        if (p[0].revents)
            kill(pid, f->data[0]);
    }
    kill(pid, SIGKILL);
}

static int
serve(const char *address)
{
    static struct frame f;
    int listener = open_socket(address, true);

    signal(SIGCHLD, SIG_IGN);
    for (int fd; (fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0;
         close(fd)) {
        if (fork() != 0)
            continue;
        close(listener);
        signal(SIGCHLD, SIG_DFL);
        if (!get_frame(fd, &f))
            _exit(1);
        if (f.kind == KIND_CONNECT)
            join_sockets(fd, open_socket(f.data, false));
        else
            supervise(fd, &f);
        _exit(0);
    }
    perror(address);
    return 1;
}

/* ---- run ---------------------------------------------------------------- */

static bool
pass_signal(int signals, int host)
{
    struct signalfd_siginfo info;
    char number;

    if (read(signals, &info, sizeof(info)) != sizeof(info))
        return false;
    number = (char)(info.ssi_signo == SIGTSTP   ? SIGSTOP
                    : info.ssi_signo == SIGUSR1 ? SIGKILL
                                                : info.ssi_signo);
    return put_frame(host, KIND_SIGNAL, &number, 1);
}

static int
run(const char *address, char **words)
{
    static struct frame f;
    int host = open_socket(address, false);
    int signals = catch_signals(
        (const int[]){SIGTERM, SIGINT, SIGHUP, SIGTSTP, SIGCONT, SIGUSR1, 0});
    struct pollfd p[2] = {{host, POLLIN, 0}, {signals, POLLIN, 0}};
    size_t len = 0;

    for (; *words && len + strlen(*words) + 1 < sizeof(f.data); words++)
        len = (size_t)(stpcpy(f.data + len, *words) + 1 - f.data);
    if (*words || host < 0 || !put_frame(host, KIND_RUN, f.data, len)) {
        fprintf(stderr, "agent: %s: %s\n", address,
                strerror(*words ? E2BIG : errno));
        return UNREACHABLE;
    }
    while (poll(p, 2, -1) > 0) {
        if (!p[0].revents) {
            pass_signal(signals, host);
            continue;
        }
        if (!get_frame(host, &f))
            break;
        if (f.kind == KIND_EXIT)
            return (unsigned char)f.data[0];
        if (!write_all((int)f.kind, f.data, f.len))
            break;
    }
    return UNREACHABLE;
}

/* ---- forward ------------------------------------------------------------ */

static const char *forward_to, *forward_path;

/* Takes the client's descriptor. */
static void *
forward_one(void *arg)
{
    int client = *(int *)arg;
    int fd = open_socket(forward_to, false);

    free(arg);
    if (fd >= 0 && forward_path)
        put_frame(fd, KIND_CONNECT, forward_path, strlen(forward_path));
    join_sockets(client, fd);
    return NULL;
}

static int
forward(const char *from)
{
    int listener = open_socket(from, true);
    pthread_t thread;
    int *client;

    while ((client = malloc(sizeof(*client))) != NULL &&
           (*client = accept4(listener, NULL, NULL, SOCK_CLOEXEC)) >= 0 &&
           pthread_create(&thread, NULL, forward_one, client) == 0)
        pthread_detach(thread);
    perror(from);
    free(client);
    return 1;
}

int
main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN);
    if (argc == 3 && strcmp(argv[1], "serve") == 0)
        return serve(argv[2]);
    if (argc >= 4 && strcmp(argv[1], "run") == 0)
        return run(argv[2], argv + 3);
    if ((argc == 4 || argc == 5) && strcmp(argv[1], "forward") == 0) {
        forward_to = argv[3];
        forward_path = argv[4];
        return forward(argv[2]);
    }
    fprintf(stderr, "usage: agent serve ADDRESS\n"
                    "       agent run ADDRESS COMMAND...\n"
                    "       agent forward FROM TO [PATH]\n");
    return 2;
}
