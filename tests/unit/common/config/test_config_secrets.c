/* SPDX-License-Identifier: BSD-3-Clause */
/* No message about a configuration quotes a secret that was pasted into it. */
#include "tests/unit/common/config/config_files.h"

#include "common/config/config_value.h"

#define S "Sesame"
/* A secret of digits only passes the first step of some parsers. */
#define DIGITS "314159265358"

static const char *const values[] = {
    S,
    DIGITS,
    DIGITS "ms",
    "/" S,
    "/" S "/" S,
    "'" S " " S "'",
    S "\x01",
    S "," S,
    "a, a, " S,
    "10.0.0.9 " S,
    "iqn." S " " S,
    "iscsi://bob%" S "@10.0.0.1/iqn.x/1",
    "iscsi://bob:" S "/" S "@10.0.0.1/iqn.x/1",
    "iscsi://" S "/iqn.x/1",
    "iscsi://10.0.0.1/" S "/1",
    "iscsi://10.0.0.1/iqn.x/1?target_password=" S,
    "iscsi://10.0.0.1/iqn.x/1 # iscsi://bob%" S "@10.0.0.2/iqn.x/1",
};

/* returns: whether there was any message */
static bool
assert_no_secret(const char *text)
{
    struct config *(*const loaders[])(const char *, FILE *) = {
        config_load, config_load_health};
    bool any = false;

    for (size_t i = 0; i < sizeof loaders / sizeof *loaders; i++) {
        loader = loaders[i];
        config_destroy(load(text));
        if (strcasestr(told, S) || strstr(told, DIGITS))
            fail_msg("%s\ngives: %s", text, told);
        any |= *told != '\0';
    }
    return any;
}

/* The first line with a key counts, so it goes right below its section. */
static void
test_value_of_any_key_is_not_quoted(void **)
{
    static const char good[] = GOOD "[health]\n";
    static const char *const kinds[] = {"cluster", "host", "self", "lun",
                                        "health"};

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        char text[1024];

        (void)snprintf(text, sizeof text, "[%s", kinds[i]);

        const char *rest = strchr(strstr(good, text), '\n');

        for (const struct config_key *k = config_keys(kinds[i]); k->name; k++) {
            bool refused = false;

            for (size_t v = 0; v < sizeof values / sizeof *values; v++) {
                (void)snprintf(text, sizeof text, "%.*s\n%s = %s%s",
                               (int)(rest - good), good, k->name, values[v],
                               rest);
                refused |= assert_no_secret(text);
            }
            assert_true(refused);
        }
    }
}

static void
test_keys_sections_and_stray_lines_are_not_quoted(void **)
{
    static const char *const texts[] = {
        S " = x\n" GOOD,
        S "==\n" GOOD,
        GOOD S "\n",
        GOOD S "=\n",
        GOOD S "==\n",
        GOOD S ":" S "\n",
        GOOD "= " S "\n",
        GOOD "chap_secret = " S "\n",
        GOOD "chap_secret_file " S "=\n",
        GOOD "chap_secret_file " S "\n",
        HEAD "[lun v]\ndevice = /dev/detour/" S "\n",
        GOOD "[" S "\n",
        GOOD "[" S "]\n[" S "]\n" S " = " S "\n",
        GOOD "[lun " S " " S "]\n",
        GOOD "[lun " S "!]\n",
        GOOD "[self " S "]\n",
        GOOD "[host " S "]\n[host " S "]\n",
        GOOD "[lun " S "]\nchap_user = u\nprobe_interval = 1ms\n",
        GOOD "[lun " S "]\ndevice = /dev/y\n[lun z]\ndevice = /dev/y\n",
        GOOD "hosts = SESAME\n[host " S "]\nnumber = 3\naddress = ::3\n"
             "[host z]\nnumber = 3\naddress = ::3\n",
    };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_true(assert_no_secret(texts[i]));
}

static void
test_missing_file_is_named_if_it_is_clearly_a_path(void **)
{
    loader = config_load;
    assert_mistake(CLUSTER HOST_A HOST_B SELF "crl = $/absent\n" LUN, 17,
                   "/absent: No such file");
    assert_mistake(CLUSTER HOST_A HOST_B SELF "crl = /absent\n" LUN, 17,
                   "crl: the file: No such file");
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_value_of_any_key_is_not_quoted),
        cmocka_unit_test(test_keys_sections_and_stray_lines_are_not_quoted),
        cmocka_unit_test(test_missing_file_is_named_if_it_is_clearly_a_path),
    };

    return cmocka_run_group_tests(tests, make_files, remove_files);
}
