/* SPDX-License-Identifier: BSD-3-Clause */
/* A line for each array and revision: vendor, product, revision, verdict, and
 * the day, with tabs between them.  Words such as ANSWERED may follow; a
 * release ignores those that it does not know.  Other lines stay as they are. */
#include "lun/disk/kept.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>

#include "common/config/config_text.h"
#include "common/file/draft.h"
#include "common/file/shared.h"
#include "common/helper/helper.h"
#include "common/log.h"
#include "common/scoped.h"
#include "lun/disk/quirk.h"

#define ANSWERED "aborts-answered"
#define SILENT   "aborts-silent"
#define NO_DROPS "drops-nothing"
#define NO_ABORT "plain-preempt"
#define NO_APTPL "no-aptpl"
#define HEAD     "# Results of detourctl prove. Copy this file to every host.\n"

/* By fit and partial_abort.  One word: a line that was cut short has no day,
 * and is no proof. */
static const char *const verdicts[2][2] = {{"unfit", "unfit+reset"},
                                           {"fit", "fit+reset"}};

static void
copy_text(char *to, const uint8_t *from, size_t len)
{
    while (len > 0 && (from[len - 1] == ' ' || from[len - 1] == '\0'))
        len--;
    for (size_t i = 0; i < len; i++)
        to[i] = from[i] < ' ' || from[i] > '~' ? '?' : (char)from[i];
    to[len] = '\0';
}

struct lun_array
kept_names(const uint8_t *inquiry, size_t len)
{
    struct lun_array a = {.vendor = ""};

    if (len < 36)
        return a;
    copy_text(a.vendor, &inquiry[8], 8);
    copy_text(a.product, &inquiry[16], 16);
    copy_text(a.revision, &inquiry[32], 4);
    return a;
}

/* ---- one line ------------------------------------------------------------ */

#define LINE_LEN 200

enum line_kind {
    LINE_BAD,
    LINE_UNRELATED, /* empty, a comment, or another array */
    LINE_OTHER_REVISION,
    LINE_SAME_REVISION,
    LINE_OTHER_LUN, /* of the same revision; earlier releases still need it */
};

/* Copy text with one space after each word and no other white space.  Pasting
 * turns tabs into spaces and names contain spaces, so lines are compared in
 * this form.  Returns false if text is too long or not printable ASCII. */
static bool
squeeze(char to[LINE_LEN], const char *text, size_t len)
{
    size_t n = 0;

    for (size_t i = 0; i <= len; i++) {
        unsigned char c = i < len ? (unsigned char)text[i] : ' ';

        if (isspace(c) && (n == 0 || to[n - 1] == ' '))
            continue;
        if (n == LINE_LEN - 1 || c > '~' || (c < ' ' && !isspace(c)))
            return false;
        to[n++] = (char)(isspace(c) ? ' ' : c);
    }
    to[n] = '\0';
    return true;
}

/* Is word a verdict, with the day after it? */
static bool
parse_verdict(const char *word, struct kept_proof *p)
{
    size_t len = strcspn(word, " ");

    for (int fit = 0; fit < 2; fit++)
        for (int partial = 0; partial < 2; partial++)
            if (len == strlen(verdicts[fit][partial]) &&
                strncasecmp(word, verdicts[fit][partial], len) == 0) {
                p->state = fit ? KEPT_FIT : KEPT_UNFIT;
                p->partial_abort = partial;
                p->aborts_answered = fit && strstr(word, " " ANSWERED " ");
                p->aborts_silent = strstr(word, " " SILENT " ");
                p->drops_nothing = p->aborts_answered ||
                                   (fit && strstr(word, " " NO_DROPS " "));
                p->plain_preempt = strstr(word, " " NO_ABORT " ");
                p->no_aptpl = strstr(word, " " NO_APTPL " ");
                return isdigit((unsigned char)word[len + 1]);
            }
    return false;
}

/* names is squeezed: vendor, product and revision. */
static enum line_kind
compare_names(const char *names, const struct lun_array *a)
{
    char text[LINE_LEN], model[LINE_LEN], revision[LINE_LEN];
    size_t len;

    snprintf(text, sizeof(text), "%s %s", a->vendor, a->product);
    if (!squeeze(model, text, strlen(text)) ||
        !squeeze(revision, a->revision, strlen(a->revision)))
        return LINE_UNRELATED;
    len = strlen(model);
    if (strncasecmp(names, model, len) != 0 ||
        strlen(names + len) > sizeof(a->revision))
        return LINE_UNRELATED;
    return strcmp(names + len, revision) == 0 ? LINE_SAME_REVISION
                                              : LINE_OTHER_REVISION;
}

/* The same for an array whose product name says nothing. */
static enum line_kind
compare_without_product(const char *names, const struct lun_array *a)
{
    size_t len = strlen(a->vendor);
    char revision[LINE_LEN];
    const char *last;

    if (strncasecmp(names, a->vendor, len) != 0 || names[len] != ' ' ||
        !squeeze(revision, a->revision, strlen(a->revision)))
        return LINE_UNRELATED;
    last = memrchr(names, ' ', strlen(names) - 1);
    return last && strcmp(last + 1, revision) == 0 ? LINE_OTHER_LUN
                                                   : LINE_OTHER_REVISION;
}

/* What a line of len bytes says about the array a; the verdict goes to *p. */
static enum line_kind
parse(const char *line, size_t len, const struct lun_array *a,
      struct kept_proof *p)
{
    size_t indent = strspn(line, " \t");
    char words[LINE_LEN] = "";

    if (indent == len || line[indent] == '#')
        return LINE_UNRELATED;
    if (!squeeze(words, line, len) || strchr(words, '"'))
        return LINE_BAD;
    for (char *word = words; *word; word += strcspn(word, " ") + 1)
        if (parse_verdict(word, p)) {
            enum line_kind kind;

            *word = '\0';
            kind = compare_names(words, a);
            return kind != LINE_SAME_REVISION && quirk_is_scst(a->vendor)
                       ? compare_without_product(words, a)
                       : kind;
        }
    return LINE_BAD;
}

static size_t
line_length(const char *line, const char *end)
{
    const char *newline = memchr(line, '\n', (size_t)(end - line));

    return (size_t)((newline ? newline : end) - line);
}

static bool
is_proven(const struct kept_proof *p)
{
    return p->state == KEPT_FIT || p->state == KEPT_UNFIT;
}

/* Add what a line says about the array to *found. */
static void
learn(enum line_kind kind, const struct kept_proof *p, struct kept_proof *found)
{
    if (kind == LINE_SAME_REVISION || kind == LINE_OTHER_LUN) {
        found->partial_abort =
            p->partial_abort || (is_proven(found) && found->partial_abort);
        found->state = p->state;
        found->aborts_answered = p->aborts_answered;
        found->drops_nothing = p->drops_nothing;
        found->plain_preempt = p->plain_preempt;
        found->no_aptpl = p->no_aptpl;
    } else if (kind == LINE_OTHER_REVISION && !is_proven(found)) {
        /* so far it is as bad as the worst one */
        found->partial_abort |= p->partial_abort;
        found->plain_preempt |= p->plain_preempt;
        found->state = KEPT_CHANGED;
    }
}

/* ---- the file ------------------------------------------------------------ */

static bool
is_roots_link(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 && S_ISLNK(st.st_mode) && st.st_uid == 0;
}

bool
kept_is_roots_link(const char *statedir)
{
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/" KEPT_FILE, statedir);
    return is_roots_link(path);
}

static int
read_linked(const char *path, char **text, size_t *size)
{
    SCOPED_FD fd = open(path, O_PATH | O_CLOEXEC);
    struct stat st;
    char link[32];

    if (fd < 0 || fstat(fd, &st) < 0)
        return -errno;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return S_ISREG(st.st_mode) ? config_text_load(link, text, size) : -ELOOP;
}

/* Read the file at path.  If others is not NULL, all lines except those of the
 * array with this revision are copied to it. */
static struct kept_proof
scan(const char *path, const struct lun_array *a, FILE *others)
{
    struct kept_proof found = {.state = KEPT_NEVER};
    unsigned number = 0;
    size_t size = 0, len;
    bool own_line = false; /* it wins over the array's other LUNs */
    char *text = NULL;
    SCOPED_FD fd = shared_open(path, O_RDONLY, 0);
    int r = fd < 0 ? -errno : config_text_read(fd, &text, &size);

    /* A link may lead to a copy for all hosts, but also to a secret or a device. */
    if (r == -ELOOP && (!others || is_roots_link(path)))
        r = read_linked(path, &text, &size);
    if (r == -ENOENT && others)
        fputs(HEAD, others);
    if (r < 0) {
        found.error = r == -ENOENT ? 0 : -r;
        return found;
    }
    for (size_t at = 0; at < size; at += len + 1) {
        struct kept_proof p = {.state = KEPT_NEVER};
        enum line_kind kind;

        len = line_length(text + at, text + size);
        kind = parse(text + at, len, a, &p);
        number++;
        if (kind == LINE_BAD && !found.bad_line)
            found.bad_line = number;
        if (kind != LINE_BAD && kind != LINE_UNRELATED)
            found.aborts_silent |= p.aborts_silent;
        own_line |= kind == LINE_SAME_REVISION;
        if (kind == LINE_OTHER_LUN && own_line)
            found.partial_abort |= p.partial_abort;
        else
            learn(kind, &p, &found);
        if (others && kind != LINE_SAME_REVISION)
            fprintf(others, "%.*s\n", (int)len, text + at);
    }
    found.aborts_silent &= !found.drops_nothing;
    free(text);
    return found;
}

/* A good file may ask for a LUN RESET, and fencing must not be weaker because
 * this process is short of something, or is no longer root. */
static bool
may_hide_a_proof(int error)
{
    return error == EMFILE || error == ENFILE || error == ENOMEM ||
           error == EIO || (error == EACCES && helper_is_used());
}

struct kept_proof
kept_read(const char *statedir, const struct lun_array *a)
{
    struct kept_proof found;
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/" KEPT_FILE, statedir);
    found = scan(path, a, NULL);
    found.partial_abort |= may_hide_a_proof(found.error);
    if (found.error)
        log_warning("%s: cannot read the results of detourctl prove: %s", path,
                    strerror(found.error));
    if (found.bad_line)
        log_warning("%s:%u: not a result of detourctl prove; the line is "
                    "ignored",
                    path, found.bad_line);
    return found;
}

int
kept_write(const char *statedir, const struct lun_array *a, bool fit,
           unsigned aborts)
{
    struct kept_proof old;
    bool partial;
    char path[PATH_MAX];
    struct draft d;
    time_t now = time(NULL);
    char day[16] = "";
    struct tm tm;
    FILE *f;
    int err;

    snprintf(path, sizeof(path), "%s/" KEPT_FILE, statedir);
    /* A plugin may have a user of its own. */
    err = draft_begin(&d, path, 0644);
    f = err ? NULL : fdopen(d.fd, "w");
    if (!f)
        return draft_end(&d, err ? err : -errno, 0);
    if (gmtime_r(&now, &tm))
        strftime(day, sizeof(day), "%Y-%m-%d", &tm);
    old = scan(path, a, f);
    partial =
        (aborts & KEPT_ABORT_PARTIAL) || (is_proven(&old) && old.partial_abort);
    if (old.aborts_silent &&
        !(aborts &
          (KEPT_ABORT_SILENT | KEPT_ABORT_ANSWERED | KEPT_DROPS_NOTHING)))
        aborts |=
            KEPT_ABORT_SILENT | (old.plain_preempt ? KEPT_PLAIN_PREEMPT : 0);
    fprintf(f, "%s\t%s\t%s\t%s\t%s%s%s%s%s%s\n", a->vendor, a->product,
            a->revision, verdicts[fit][partial], day,
            aborts & KEPT_ABORT_ANSWERED ? "\t" ANSWERED : "",
            aborts & KEPT_DROPS_NOTHING ? "\t" NO_DROPS : "",
            aborts & KEPT_PLAIN_PREEMPT ? "\t" NO_ABORT : "",
            aborts & KEPT_ABORT_SILENT ? "\t" SILENT : "",
            aborts & KEPT_NO_APTPL ? "\t" NO_APTPL : "");
    err = draft_end(&d, fflush(f) != 0 ? -errno : -old.error,
                    DRAFT_SYNC | DRAFT_KEEP_OPEN);
    fclose(f);
    return err;
}
