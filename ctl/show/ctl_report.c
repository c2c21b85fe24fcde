/* SPDX-License-Identifier: BSD-3-Clause */
/* detourctl report: one file for a bug report.
 *
 * Each section is a child process, because any of them may hang on a device.
 * All run side by side, and are abandoned at one deadline. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <limits.h>
#include <regex.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/config/config_last.h"
#include "common/config/config_secret.h"
#include "common/scoped.h"
#include "ctl/base/commands.h"
#include "ctl/system/text.h"
#include "ctl/system/tool.h"
#include "lun/disk/pr_block.h"

/* With hung paths, check waits for several timeouts in a row. */
#define REPORT_MS 60000

/* No section reads a secret, but the log of an older release can quote one that
 * was pasted into detour.conf: as a value, in a URL, or as lines of a PEM file.
 * The kernel logs its command line, with dracut's iscsi:USER:SECRET@ or an NVMe
 * key. */
#define MAY_BE_SECRET                                                          \
    "secret|passw|PRIVATE KEY|(%|://)[^ ]*@|=\"?iscsi:.*@|DHHC-1:|NVMeTLSkey|" \
    "[/A-Za-z0-9+]{64}|chap_user ="

/* Other vendors' storage types keep credentials under keys of their own. */
#define STORAGES                                                               \
    "[ ! -d /etc/pve ] || sed -nE '/^(lvm|iscsi|detour):/,/^$/p' "             \
    "/etc/pve/storage.cfg"

/* For sh. */
static const char *const commands[] = {
    "date; uname -a; cat /etc/os-release /proc/uptime /proc/loadavg",
    "detourctl --version; nbdkit --version; lvm version",
    "detourctl config",
    "detourctl status --long",
    "detourctl cluster --long",
    "detourctl events",
    "detourctl check",
    "systemctl list-units --all 'detour-*'",
    "multipathd show topology",
    "multipathd show config local",
    "dmsetup ls --tree; dmsetup status --noflush --target multipath",
    "lvm config --mergedconfig devices",
    "journalctl -o short-iso-precise -n 5000 -u 'detour-*'",
    "journalctl -o short-iso-precise -n 1000 -u multipathd -u iscsid",
    "journalctl -o short-iso-precise -n 2000 -k",
    "journalctl -o short-iso-precise -n 2000 -k -b -1",
    "journalctl -o short-iso-precise -n 2000 -u 'detour-*' -b -1",
    "journalctl --list-boots | tail",
    "[ ! -d /etc/pve ] || pveversion -v",
    (STORAGES),
    "detourctl cluster --json",
};
#define COMMANDS (sizeof commands / sizeof *commands)

struct section {
    char *title;
    int output, error; /* error: why there is no child */
    pid_t pid;
};

/* Takes title.  Returns true in the child. */
static bool
start(struct section *s, char *title)
{
    s->title = title;
    s->output = memfd_create("section", MFD_CLOEXEC);
    s->pid = s->output < 0 ? -1 : fork();
    s->error = errno;
    if (s->pid != 0)
        return false;
    setpgid(0, 0);
    dup2(s->output, STDOUT_FILENO);
    dup2(s->output, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    return true;
}

static void
run_command(const struct ctl *c, const char *command)
{
    TEXT *self = realpath("/proc/self/exe", NULL);
    TEXT *script = text_format(
        "p=$1 c=$2; detourctl() { \"$p\" --config \"$c\" \"$@\"; }; %s",
        command);

    tool_exec(
        &(struct tool){.argv = TOOL_ARGV("sh", "-c", script, "sh",
                                         self ? self : "", c->config_file)},
        STDOUT_FILENO, STDERR_FILENO);
}

static int
print_keys(const char *device)
{
    static struct lun_keys k;
    SCOPED_FD fd = open(device, O_RDONLY | O_CLOEXEC);
    int err = fd < 0 ? -errno : pr_block_read_both(fd, &k, false);

    if (err < 0) {
        fprintf(stderr, "%s: %s\n", device, strerror(-err));
        return 1;
    }
    fprintf(stderr, "generation %" PRIu32 ", %s\n", k.generation,
            !k.reserved ? "not reserved"
            : k.usable  ? "reserved"
                        : "reserved with a type that detour cannot use");
    for (size_t i = 0; i < k.n; i++)
        fprintf(stderr, "%016" PRIx64 "\n", k.keys[i]);
    return 0;
}

static void
copy_lines(FILE *from, FILE *to, const json_t *secrets)
{
    TEXT *line = NULL;
    size_t room = 0;
    regex_t regex;

    if (regcomp(&regex, MAY_BE_SECRET, REG_EXTENDED | REG_ICASE | REG_NOSUB) !=
        0)
        text_need(NULL);
    while (getline(&line, &room, from) > 0) {
        bool withheld = regexec(&regex, line, 0, NULL, 0) != REG_NOMATCH;

        TEXT_EACH(secret, secrets)
            withheld |= strstr(line, secret) != NULL;
        fputs(withheld ? "[withheld: this line may hold a secret]\n" : line,
              to);
    }
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): TEXT frees it */
    regfree(&regex);
}

static void
finish(struct section *s, FILE *to, const json_t *secrets, uint64_t end_ms)
{
    int status = s->pid < 0 ? -s->error : tool_wait(s->pid, -s->pid, end_ms);
    SCOPED_FILE *from = s->output < 0 ? NULL : fdopen(s->output, "r");

    fprintf(to, "==== %s\n", s->title);
    if (from && fseek(from, 0, SEEK_SET) == 0)
        copy_lines(from, to, secrets);
    if (status == -ETIMEDOUT)
        fprintf(to, "[not complete after %d s]\n", REPORT_MS / 1000);
    else if (status < 0)
        fprintf(to, "[not started: %s]\n", strerror(-status));
    else if (status > 0)
        fprintf(to, "[exit status %d]\n", status);
    fputc('\n', to);
    free(s->title);
}

/* Each line of a file that may be missing; path may be NULL. */
static void
add_lines(json_t *secrets, const char *path)
{
    TEXT *text = path ? text_read("%s", path) : NULL;
    char *rest = text, *line;

    while ((line = strsep(&rest, "\r\n")))
        if (line[strspn(line, " \t")])
            text_add(secrets, "%s", line);
}

/* Values that name nothing on this host may be secrets in the wrong place. */
static void
add_unknown_values(json_t *secrets, const struct config *c)
{
    const char *const paths[] = {c->ca,        c->cert,      c->key,
                                 c->crl,       c->health.ca, c->health.cert,
                                 c->health.key};

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (paths[i] && config_secret_shown_path(paths[i]) != paths[i])
            text_add(secrets, "%s", paths[i]);
    if (c->health.group && !getgrnam(c->health.group))
        text_add(secrets, "group = ");
}

static void
write_report(const struct ctl *c, FILE *to)
{
    size_t nluns = c->config ? c->config->nluns : 0, n = 0;
    FREED struct section *all = text_array(COMMANDS + nluns, sizeof *all);
    uint64_t end_ms = clock_ms() + REPORT_MS;
    json_auto_t *secrets = json_array();

    for (; n < COMMANDS; n++)
        if (start(&all[n], text_format("%s", commands[n])))
            run_command(c, commands[n]);
    for (size_t i = 0; i < nluns; i++) {
        const struct config_lun *l = &c->config->luns[i];
        char secret[CONFIG_SECRET_MAX + 1];

        if (l->chap_secret_file &&
            !config_secret_read(l->chap_secret_file, secret))
            text_add(secrets, "%s", secret);
        if (config_lun_has(l, c->config->self) &&
            text_starts(l->device, "/dev/") &&
            start(&all[n++], text_format("keys on LUN %s", l->name)))
            _exit(print_keys(l->device));
    }
    if (c->config) {
        add_unknown_values(secrets, c->config);
        add_lines(secrets, c->config->key);
        add_lines(secrets, c->config->health.key);
    }
    for (size_t i = 0; i < n; i++)
        finish(&all[i], to, secrets, end_ms);
}

int
ctl_report(struct ctl *c)
{
    char host[HOST_NAME_MAX + 1] = "";
    TEXT *path = NULL;
    bool failed;
    FILE *to;

    gethostname(host, sizeof host - 1);
    path = c->nargs > 0 ? text_format("%s", c->args[0])
                        : text_format("detour-report-%s-%lld.txt", host,
                                      (long long)time(NULL));
    umask(077);
    to = fopen(path, "wxe");
    if (!to)
        return ctl_fail(c, "cannot create %s: %s", path, strerror(errno));
    /* A host without a valid configuration needs a report too. */
    c->config = config_last_observe(config_load_text, c->config_file, stderr);
    write_report(c, to);
    failed = ferror(to);
    if (fclose(to) != 0 || failed)
        return ctl_fail(c, "cannot write %s: %s", path, strerror(errno));
    printf("Wrote %s. It holds host names, addresses and logs: read it before "
           "you send it.\n",
           path);
    return CTL_AS_WANTED;
}
