/* SPDX-License-Identifier: BSD-3-Clause */
/* Builds one log line in memory and hands it over in one call.
 *
 * Nobody waits for whoever reads the log: a VM's request would wait with him.
 * What finds no room is counted, and told when there is some again. */
#include "common/log.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "common/printable.h"

/* No more than PIPE_BUF, so that a pipe takes it whole as well: pipe(7). */
#define LINE_MAX_BYTES 4096

#define DAEMON (3 << 3) /* syslog(3)'s LOG_DAEMON */

/* Fixed after log_init and log_forked, which run before there are threads. */
static const char *program = "detour";
static enum log_level most = LOG_LEVEL_INFO;
static bool to_journal;
static bool stderr_was_null; /* when log_init was called */
static int syslog_fd = -1;   /* or -1: lines go to stderr */

static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
static unsigned lost; /* lines; guarded by turn */

static const struct {
    const char *name;
    int priority; /* syslog(3) */
} levels[] = {
    [LOG_LEVEL_ERROR] = {"error", 3},
    [LOG_LEVEL_WARNING] = {"warning", 4},
    [LOG_LEVEL_INFO] = {"info", 6},
    [LOG_LEVEL_DEBUG] = {"debug", 7},
};

/* systemd.exec(5): JOURNAL_STREAM is "device:inode" of the stream that was
 * connected to the journal.  stderr may have been sent elsewhere since. */
static bool
stderr_is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat st;
    char end;

    if (!stream || sscanf(stream, "%llu:%llu%c", &device, &inode, &end) != 2)
        return false;
    return fstat(STDERR_FILENO, &st) == 0 && st.st_dev == device &&
           st.st_ino == inode;
}

static bool
stderr_is_null(void)
{
    struct stat st;

    return fstat(STDERR_FILENO, &st) == 0 && S_ISCHR(st.st_mode) &&
           st.st_rdev == makedev(1, 3); /* Linux: devices.txt */
}

void
log_init(const char *name, enum log_level upto)
{
    program = name;
    most = upto;
    to_journal = stderr_is_journal();
    stderr_was_null = stderr_is_null();
}

void
log_forked(void)
{
    if (!stderr_was_null && stderr_is_null())
        syslog_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
}

/* Another thread is at it for a moment only, unless somebody who shares stderr
 * with us took the last room from it. */
static bool
take_turn(void)
{
    static const struct timespec moment = {.tv_nsec = 1000000};

    for (unsigned i = 0; i < 10; i++) {
        if (pthread_mutex_trylock(&turn) == 0)
            return true;
        nanosleep(&moment, NULL);
    }
    return false;
}

/* A pipe that may be written takes PIPE_BUF at once, and a socket more. */
static bool
has_room(void)
{
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};

    return poll(&p, 1, 0) > 0;
}

static void
write_all(const char *line, size_t len)
{
    while (len > 0) {
        ssize_t n = TEMP_FAILURE_RETRY(write(STDERR_FILENO, line, len));

        if (n <= 0)
            return; /* nobody is left to be told */
        line += n;
        len -= (size_t)n;
    }
}

/* Not connected, since whoever listens there may be started anew. */
static bool
send_to_syslog(const char *line, size_t len)
{
    const struct sockaddr_un addr = {.sun_family = AF_UNIX,
                                     .sun_path = "/dev/log"};

    return sendto(syslog_fd, line, len, MSG_DONTWAIT | MSG_NOSIGNAL,
                  (const struct sockaddr *)&addr, sizeof addr) >= 0;
}

static bool
hand_over_locked(const char *line, size_t len)
{
    if (syslog_fd >= 0)
        return send_to_syslog(line, len);
    if (!has_room())
        return false;
    write_all(line, len);
    return true;
}

/* How much snprintf stored, whatever it would have liked to store. */
static size_t
stored(int wanted, size_t room)
{
    if (wanted < 0)
        return 0;
    return (size_t)wanted < room ? (size_t)wanted : room - 1;
}

static int
begin_line(char *line, size_t room, enum log_level level)
{
    if (syslog_fd >= 0)
        return snprintf(line, room,
                        "<%d>%s: %s: ", DAEMON | levels[level].priority,
                        program, levels[level].name);
    if (to_journal)
        return snprintf(line, room, "<%d>", levels[level].priority);
    return snprintf(line, room, "%s: %s: ", program, levels[level].name);
}

static void
tell_lost_locked(void)
{
    char line[256];
    size_t used =
        stored(begin_line(line, sizeof line, LOG_LEVEL_WARNING), sizeof line);

    used += stored(
        snprintf(
            line + used, sizeof line - used,
            "%u log messages were dropped because the log reader stalled\n",
            lost),
        sizeof line - used);
    if (hand_over_locked(line, used))
        lost = 0;
}

static void
hand_over(const char *line, size_t len)
{
    if (!take_turn())
        return;
    if (lost > 0)
        tell_lost_locked();
    if (lost > 0 || !hand_over_locked(line, len))
        lost++;
    pthread_mutex_unlock(&turn);
}

static void __attribute__((format(printf, 2, 0)))
put(enum log_level level, const char *fmt, va_list ap)
{
    static const char cut[] = "...";
    char line[LINE_MAX_BYTES];
    const size_t room = sizeof(line) - 1; /* the newline's */
    int saved = errno;
    size_t used;
    int wanted;

    used = stored(begin_line(line, room, level), room);

    errno = saved; /* for %m */
    wanted = vsnprintf(line + used, room - used, fmt, ap);
    if (wanted >= 0 && (size_t)wanted >= room - used)
        memcpy(line + room - sizeof(cut), cut, sizeof(cut));
    used += stored(wanted, room - used);

    line[used] = '\0';
    printable_make(line);
    line[used] = '\n';
    hand_over(line, used + 1);
    errno = saved;
}

#define LOG_AT(level)                                                          \
    do {                                                                       \
        va_list ap;                                                            \
                                                                               \
        if (most < (level))                                                    \
            return;                                                            \
        va_start(ap, fmt);                                                     \
        put(level, fmt, ap);                                                   \
        va_end(ap);                                                            \
    } while (0)

void
log_error(const char *fmt, ...)
{
    LOG_AT(LOG_LEVEL_ERROR);
}

void
log_warning(const char *fmt, ...)
{
    LOG_AT(LOG_LEVEL_WARNING);
}

void
log_info(const char *fmt, ...)
{
    LOG_AT(LOG_LEVEL_INFO);
}

void
log_debug(const char *fmt, ...)
{
    LOG_AT(LOG_LEVEL_DEBUG);
}
