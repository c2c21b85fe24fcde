/* SPDX-License-Identifier: BSD-3-Clause */
/* The builds of Linux whose ublk driver is known to be faulty. */
#include "common/linux/kernel.h"

#include <stdlib.h>
#include <string.h>

/* Ubuntu numbers its cloud and OEM builds from here, each flavour by itself. */
#define UBUNTU_FLAVOURS 1000

/* MAJOR.MINOR.PATCH-BUILD; a missing part is 0. */
struct version {
    unsigned long major, minor, patch, build;
};

static unsigned long
number_after(char separator, char **rest)
{
    return **rest == separator ? strtoul(*rest + 1, rest, 10) : 0;
}

static struct version
parse(const char *release)
{
    char *rest;
    struct version v = {.major = strtoul(release, &rest, 10)};

    v.minor = number_after('.', &rest);
    v.patch = number_after('.', &rest);
    v.build = number_after('-', &rest);
    return v;
}

static bool
is_series(struct version v, unsigned major, unsigned minor)
{
    return v.major == major && v.minor == minor;
}

static bool
is_before(struct version v, unsigned long major, unsigned long minor)
{
    return v.major < major || (v.major == major && v.minor < minor);
}

bool
kernel_is_untested(const char *release)
{
    struct version v = parse(release);

    return is_before(parse(KERNEL_NEWEST_TESTED), v.major, v.minor);
}

bool
kernel_exit_waits_for_rings(const char *release)
{
    return !is_before(parse(release), 7, 4);
}

/* Ubuntu keeps the patch level at 0.  Proxmox VE builds on Ubuntu's 6.17, and its
 * 6.17.13-14 is the first on Ubuntu's -41. */
bool
kernel_ublk_add_crashes(const char *release)
{
    struct version v = parse(release);

    if (is_series(v, 6, 18))
        return v.patch == 4 || v.patch == 5 || (v.patch == 0 && v.build > 0);
    if (!is_series(v, 6, 17))
        return false;
    if (strstr(release, "-pve"))
        return v.patch == 13 && v.build >= 4 && v.build <= 13;
    return v.patch == 0 &&
           ((v.build >= 24 && v.build <= 40) || v.build >= UBUNTU_FLAVOURS);
}

bool
kernel_ublk_lacks_only_growth(const char *release)
{
    struct version v = parse(release);

    return !is_before(v, 6, 5) && is_before(v, 6, 16);
}

bool
kernel_ublk_has_threads(const char *release)
{
    return !is_before(parse(release), 6, 16);
}

bool
kernel_ublk_threads_can_block(const char *release)
{
    struct version v = parse(release);
    bool fixed_by_ubuntu = v.patch == 0 && v.build >= 28 &&
                           v.build < UBUNTU_FLAVOURS &&
                           strstr(release, "-generic");

    if (is_series(v, 7, 0))
        return v.patch < 10 && !fixed_by_ubuntu;
    return kernel_ublk_has_threads(release) && is_before(v, 7, 0);
}
