/* SPDX-License-Identifier: BSD-3-Clause */
/* Stories as text, and questions about what has happened. */
#include "tests/sim/site.h"
#include "tests/sim/story.h"

struct story story;

static const struct {
    const char *name, *help;
} kinds[FAULT_KINDS] = {
    [CUT] = {"cut", "paths stop responding, and the array keeps their writes"},
    [UNPLUG] = {"unplug", "paths carry nothing; Fibre Channel reports it"},
    [DROP] = {"drop", "the array closes and refuses the paths' connections"},
    [HANG] = {"hang", "writes hang in the array, on paths that respond"},
    [STALL] = {"stall", "so do all commands"},
    [LOSE] = {"lose", "ports lose commands, but answer logins and aborts"},
    [TRANSITION] = {"transition", "ALUA transition to the other controller"},
    [BUSY] = {"busy", "PERSISTENT RESERVE OUT gets NOT READY"},
    [FLAKY] = {"flaky", "it does so most of the time"},
    [LAG] = {"lag", "each command takes about 0.15 s"},
    [SLOW] = {"slow", "each command takes about a second"},
    [RESTART] = {"restart", "the array is off"},
    [FORGET] = {"forget", "the array loses its keys, but not its commands"},
    [FOREIGN_KEY] = {"foreign-key", "an initiator without detour has a key"},
    [FULL] = {"full", "the thin pool refuses writes"},
    [CACHE] = {"cache", "the array has a volatile cache; a boot detects it"},
    [PROTECT] = {"protect", "the LUN is write-protected; new disks detect it"},
    [BAD_FLUSH] = {"bad-flush", "some flushes fail"},
    [KILL_PLUGIN] = {"kill-plugin", "SIGKILL to the first plugin"},
    [STOP_PLUGIN] = {"stop-plugin", "SIGTERM"},
    [PAUSE_PLUGIN] = {"pause-plugin", "SIGSTOP"},
    [KILL_PROXY] = {"kill-proxy", "SIGKILL"},
    [STOP_PROXY] = {"stop-proxy", "SIGTERM"},
    [PAUSE_PROXY] = {"pause-proxy", "SIGSTOP"},
    [SLOW_DISK] = {"slow-disk", "fsync hangs on the local disk"},
    [BAD_DISK] = {"bad-disk", "fsync fails on the local disk"},
    [REBOOT] = {"reboot", "power loss; the VMs start on the same host"},
    [SHUTDOWN] = {"shutdown", "they migrate, and the host stops in order"},
    [DEATH] = {"death", "power loss; they start elsewhere after gone HOST"},
    [VANISH] = {"vanish", "the same with gone --any"},
    [LEASE] = {"lease", "the same after 30 s without gone, as with sanlock"},
    [ISOLATE] = {"isolate", "the hosts lose the cluster network"},
    [PARTITION] = {"partition", "the hosts reach only each other"},
    [SPLIT] = {"split", "the hosts reach only the others"},
    [CRAWL] = {"crawl", "the network delays the hosts' open connections"},
    [RESET_TCP] = {"reset-tcp", "the hosts' peer connections are reset"},
    [RESCAN] = {"rescan", "the hosts' disks detect cache and protection"},
    [REDIRECT] = {"redirect", "detourctl redirect, then return"},
    [REDIRECT_TO] = {"redirect-to", "the same with a named peer"},
    [RETURN] = {"return", "detourctl return"},
    [DRAIN] = {"drain", "detourctl drain, then undrain"},
    [DRILL] = {"drill", "detourctl drill"},
    [START_VM] = {"start-vm", "detourctl gone --any"},
    [MIGRATE] = {"migrate", "a VM completes its requests, and moves"},
    [KILL_VM] = {"kill-vm", "a VM is killed, and starts again"},
    [BURST] = {"burst", "a VM keeps 200 writes in flight, slow on any host"},
    [SLOW_BLOCK] = {"slow-block", "one write takes block_ms= on any host"},
    [HEAVY] = {"heavy", "all writes and flushes are slow"},
    [OVERLOAD] = {"overload", "the same, with TASK SET FULL beyond capacity="},
    [TAIL] = {"tail", "one read or write in tail_in= is slow, as in a rebuild"},
    [THROTTLE] = {"throttle", "QoS: a host's reads and writes queue for iops="},
    [REJECT] = {"reject", "they all get BUSY; NVMe holds them"},
    [LOSSY] = {"lossy", "one of them in loss= is lost"},
    [CALM] = {"calm", "nothing happens"},
};

void
story_help(FILE *f)
{
    for (size_t i = 0; i < FAULT_KINDS; i++)
        fprintf(f, " %-13s %s\n", kinds[i].name, kinds[i].help);
}

/* "1,3-5"; returns 0 if it is no set of numbers from first, with n members. */
static uint64_t
parse_set(char **at, unsigned first, unsigned n)
{
    uint64_t set = 0;

    do {
        unsigned long from = strtoul(*at + 1, at, 10) - first;
        unsigned long to =
            **at == '-' ? strtoul(*at + 1, at, 10) - first : from;

        if (from > to || to >= n)
            return 0;
        set |= KINDS(from, to);
    } while (**at == ',');
    return set;
}

static uint64_t
parse_time(char **at)
{
    double s = strtod(*at + 1, at);

    return s >= 0 && s < 1e5 ? (uint64_t)(s * 1e6 + 1) / MS * MS : NEVER;
}

/* strtoul and strtod would accept nothing, a blank or a sign after a mark. */
static bool
has_all_numbers(const char *at)
{
    for (; *at && *at != ' '; at++)
        if (strchr(":/%@^+,-", *at) && !strspn(at + 1, ".0123456789"))
            return false;
    return true;
}

static bool
parse_fault(char **at, struct fault *f)
{
    size_t len = strcspn(*at, ":/%@^+ ");

    *f = (struct fault){0};
    while (f->kind < FAULT_KINDS &&
           (strncmp(*at, kinds[f->kind].name, len) != 0 ||
            kinds[f->kind].name[len]))
        f->kind++;
    *at += len;
    if (!has_all_numbers(*at))
        return false;
    f->hosts = **at == ':' ? parse_set(at, 1, site.hosts) : BIT(site.hosts) - 1;
    f->paths = **at == '/' ? parse_set(at, 0, site.paths) : BIT(site.paths) - 1;
    if (**at == '%' && !(BIT(f->kind) & LUN_FAULTS))
        return false;
    f->luns = **at == '%' ? parse_set(at, 1, site.luns) : BIT(site.luns) - 1;
    f->start = **at == '@' ? parse_time(at) : 0;
    f->steps = **at == '^' ? (unsigned)strtoul(*at + 1, at, 10) : 0;
    f->length = **at == '+' ? parse_time(at) : 0;
    return f->kind < FAULT_KINDS && f->hosts && f->paths && f->luns &&
           f->start != NEVER && f->length != NEVER && (**at == ' ' || !**at);
}

bool
story_parse(const char *text)
{
    story.n = 0;
    for (char *at = (char *)text; *(at += strspn(at, " "));)
        if (story.n == STORY_MAX || !parse_fault(&at, &story.faults[story.n++]))
            return false;
    return true;
}

static char *
print_set(char *at, char mark, uint64_t set, unsigned first, unsigned n)
{
    for (unsigned i = 0; i < n && set != BIT(n) - 1; i++)
        if (set & BIT(i)) {
            at += sprintf(at, "%c%u", mark, first + i);
            mark = ',';
        }
    return at;
}

const char *
fault_text(const struct fault *f)
{
    static char text[200];
    char *at = stpcpy(text, kinds[f->kind].name);

    at = print_set(at, ':', f->hosts, 1, site.hosts);
    at = print_set(at, '/', f->paths, 0, site.paths);
    at = print_set(at, '%', f->luns, 1, site.luns);
    at += sprintf(at, "@%.8g", seconds(f->start));
    if (f->steps)
        at += sprintf(at, "^%u", f->steps);
    if (f->length)
        sprintf(at, "+%.8g", seconds(f->length));
    return text;
}

void
story_print(FILE *f)
{
    for (size_t i = 0; i < story.n; i++)
        fprintf(f, "%s%s", i ? " " : "", fault_text(&story.faults[i]));
}

bool
story_has(uint64_t wanted)
{
    for (size_t i = 0; i < story.n; i++)
        if (BIT(story.faults[i].kind) & wanted)
            return true;
    return false;
}

bool
story_spares(unsigned lun)
{
    bool any = false;

    for (const struct fault *f = story.faults; f < story.faults + story.n;
         f++) {
        if (f->luns == BIT(site.luns) - 1)
            continue;
        if (f->luns & BIT(lun))
            return false;
        any = true;
    }
    return any;
}

static bool
matches(const struct fault *f, uint64_t wanted, uint64_t hosts, uint64_t since)
{
    return (BIT(f->kind) & wanted) && (f->hosts & hosts) && f->began &&
           (!f->ended || f->ended >= since);
}

unsigned
story_count(uint64_t wanted, uint64_t hosts, uint64_t since)
{
    unsigned n = 0;

    for (size_t i = 0; i < story.n; i++)
        n += matches(&story.faults[i], wanted, hosts, since);
    return n;
}

unsigned
story_count_own(uint64_t wanted, uint64_t hosts, uint64_t since)
{
    unsigned n = 0;

    for (const struct fault *f = story.faults; f < story.faults + story.n; f++)
        n += matches(f, wanted, hosts, since) &&
             (f->hosts != BIT(site.hosts) - 1 || !(BIT(f->kind) & SAN_FAULTS));
    return n;
}
