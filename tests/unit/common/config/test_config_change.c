/* SPDX-License-Identifier: BSD-3-Clause */
/* What a running process can take over, and what it refuses. */
#include "common/config/config_change.h"
#include "tests/unit/common/config/config_files.h"

static const char before[] =
    "[cluster]\nname = prod\nnumber = 7\n"
    "[host a]\nnumber = 1\naddress = 10.0.0.1\n"
    "[host b]\nnumber = 2\naddress = 10.0.0.2\n"
    "[host c]\nnumber = 3\naddress = 10.0.0.3\n"
    "[self]\nhost = a\nca = /ca\ncert = /c\nkey = /k\n"
    "[lun two]\ndevice = /srv/0\nfence = drain\n"
    "[lun one]\ndevice = /srv/1\n[lun his]\ndevice = /srv/2\nhosts = b\n";

static struct config *
load_text(const char *text)
{
    struct config *c;

    put_file("conf", text, strlen(text), 0644);
    c = config_load_text(path_in_dir("conf"), stderr);
    assert_non_null(c);
    return c;
}

/* before with new in place of old; NULL: new at its end */
static void
expect(const char *old, const char *new, enum config_change wanted,
       const char *advice)
{
    struct config *now = load_text(before), *next;
    const char *at = old ? strstr(before, old) : before + strlen(before);
    char text[1000], why[700];

    assert_non_null(at);
    snprintf(text, sizeof text, "%.*s%s%s", (int)(at - before), before, new,
             at + (old ? strlen(old) : 0));
    next = load_text(text);
    assert_int_equal(config_change(now, next, why, sizeof why), wanted);
    if (!strstr(why, advice))
        fail_msg("%s: %s", new, why);
    config_destroy(now);
    config_destroy(next);
}

static void
test_config_change_applies(void **state)
{
    (void)state;
    expect("7\n", "7 # of the rack\n", CONFIG_SAME, "");
    expect("[lun his]", "[lun hers]", CONFIG_SAME, "");
    expect("/srv/1\n", "/srv/1\ndriver = auto\n", CONFIG_SAME, "");
    expect("/srv/1\n", "/srv/1\nreserve = auto\n", CONFIG_SAME, "");
    expect("/srv/1\n", "/srv/1\nreserve = never\n", CONFIG_APPLIES, "");
    expect("10.0.0.2", "10.0.0.9", CONFIG_APPLIES, "");
    expect(NULL, "[lun new]\ndevice = /srv/3\n", CONFIG_APPLIES, "");
    expect("/srv/1\n", "/srv/1\nio_timeout = 2s\n", CONFIG_APPLIES, "");
    expect(NULL, "[health]\ngroup = x\n", CONFIG_APPLIES, "");
}

static void
test_config_change_is_refused(void **state)
{
    (void)state;
    expect("number = 7", "number = 8", CONFIG_REFUSED, "on all hosts");
    expect("host = a", "host = b", CONFIG_REFUSED, "this host was a");
    expect("number = 2", "number = 4", CONFIG_REFUSED, "number of b was 2");
    expect("ca = /ca", "ca = /ca\nstatedir = /x", CONFIG_REFUSED, "statedir");
    expect("[lun two]", "[lun too]", CONFIG_REFUSED, "lun two] is missing");
    expect("/srv/1", "/srv/9", CONFIG_REFUSED, "device was /srv/1");
    expect("/srv/1\n", "/srv/1\nfence = drain\n", CONFIG_REFUSED,
           "detourctl release one");
    expect("[host c]\nnumber = 3\naddress = 10.0.0.3\n", "", CONFIG_REFUSED,
           "detourctl gone c");
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_config_change_applies),
        cmocka_unit_test(test_config_change_is_refused),
    };

    return cmocka_run_group_tests(tests, make_files, remove_files);
}
