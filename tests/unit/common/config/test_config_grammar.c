/* SPDX-License-Identifier: BSD-3-Clause */
/* The configuration as people type it, and as their editors save it. */
#include "common/config/config_secret.h"
#include "common/config/config_show.h"
#include "common/config/config_text.h"
#include "common/span.h"
#include "tests/unit/common/config/config_files.h"

static struct config *
load_bytes(const char *bytes, size_t len)
{
    size_t size;
    FILE *f;
    struct config *c;
    int error;

    put_file("conf", bytes, len, 0644);
    free(told);
    told = NULL;
    f = open_memstream(&told, &size);
    c = loader(path_in_dir("conf"), f);
    error = errno;
    fclose(f);
    errno = error;
    return c;
}

/* ---- files as they are saved --------------------------------------------- */

static const char plain[] = "[cluster]\nname = prod\nnumber = 7\n"
                            "[host a]\nnumber = 1\naddress = 10.0.0.1\n"
                            "[self]\nhost = a\nca = /ca\ncert = /c\nkey = /k\n"
                            "[lun vm1]\ndevice = /srv/\xC3\xA4\n";

static void
assert_is_plain(const char *bytes, size_t len, const char *how)
{
    struct config *c;

    loader = config_load_text;
    c = load_bytes(bytes, len);
    loader = config_load;
    if (!c)
        fail_msg("%s: %s", how, told);
    assert_string_equal(told, "");
    assert_string_equal(c->cluster_name, "prod");
    assert_int_equal(c->cluster_number, 7);
    assert_string_equal(c->self->addresses[0], "10.0.0.1");
    assert_string_equal(c->luns[0].device, "/srv/\xC3\xA4");
    config_destroy(c);
}

/* plain as UTF-16; the one letter outside of ASCII has two bytes there. */
static size_t
to_utf16(char *to, bool big, bool mark)
{
    size_t n = 0;

    if (mark) {
        to[n++] = big ? '\xFE' : '\xFF';
        to[n++] = big ? '\xFF' : '\xFE';
    }
    for (const char *c = plain; *c; c++) {
        char low = *c;

        if (*c == '\xC3') {
            c++;
            low = '\xE4';
        }
        to[n++] = big ? '\0' : low;
        to[n++] = big ? low : '\0';
    }
    return n;
}

static void
test_config_utf16_is_read(void **state)
{
    char wide[2 * sizeof(plain) + 2];

    (void)state;
    assert_is_plain(wide, to_utf16(wide, false, true), "Windows' \"Unicode\"");
    assert_is_plain(wide, to_utf16(wide, true, true), "big endian");
    assert_is_plain(wide, to_utf16(wide, false, false), "without a mark");
    assert_is_plain(wide, to_utf16(wide, true, false), "big, without a mark");
}

static void
test_config_broken_utf16_is_refused(void **state)
{
    static const char *const broken[] = {
        "\xFF\xFE[\0]",        /* half a character at the end */
        "\xFF\xFE\x00\xD8[\0", /* half a pair */
        "\xFF\xFE\x00\xDC[\0",
    };
    static const size_t len[] = {5, 6, 6};

    (void)state;
    for (size_t i = 0; i < sizeof(len) / sizeof(*len); i++) {
        assert_null(load_bytes(broken[i], len[i]));
        assert_non_null(strstr(told, "conf: Invalid or incomplete multibyte"));
    }
}

static void
test_config_line_ends_and_marks_are_no_text(void **state)
{
    static const char *const ends[] = {"\n", "\r\n", "\r", " \n", "\t\n"};
    char text[2 * sizeof(plain)];

    (void)state;
    for (size_t i = 0; i < sizeof(ends) / sizeof(*ends); i++) {
        size_t n = (size_t)sprintf(text, "%s", i % 2 ? "\xEF\xBB\xBF" : "");

        for (const char *c = plain; *c; c++)
            if (*c == '\n')
                n += (size_t)sprintf(text + n, "%s", ends[i]);
            else
                text[n++] = *c;
        assert_is_plain(text, n, "line ends");
    }
}

/* ---- lines as they are typed --------------------------------------------- */

static void
test_config_typed_lines_mean_the_same(void **state)
{
    static const char *const typed[] = {
        "readonly = yes",        "readonly=yes",       "readonly: yes",
        "  readonly = Yes  ",    "\treadonly\t=\tyes", "READONLY = YES",
        "readonly = \"yes\"",    "readonly = 'yes'",   "readonly = true",
        "readonly = On",         "readonly = yes # x", "readonly = yes ; it's",
        "readonly\xC2\xA0= yes",
    };
    char text[1024];

    (void)state;
    for (size_t i = 0; i < sizeof(typed) / sizeof(*typed); i++) {
        struct config *c;

        snprintf(text, sizeof(text), GOOD "%s\n", typed[i]);
        c = load(text);
        if (!c || !c->luns[0].readonly)
            fail_msg("'%s': %s", typed[i], told);
        assert_string_equal(told, "");
        config_destroy(c);
    }
}

static void
test_config_typed_sections_mean_the_same(void **state)
{
    (void)state;
    assert_good(HEAD "[LUN vm1] ; text\ndevice = /dev/x\n");
    assert_good(HEAD "[ lun  \"vm1\" ] # text\nDevice = '/dev/x ; 1'\n");
    assert_good(HEAD "[lun vm1]\nprobe-interval = 100ms\ndevice = /dev/x\n");
}

static void
test_config_lists_need_no_commas(void **state)
{
    static const char *const lists[] = {"a, b", "a b", "a,b", "'a', \"b\""};
    char text[1024];

    (void)state;
    for (size_t i = 0; i < sizeof(lists) / sizeof(*lists); i++) {
        struct config *c;

        snprintf(text, sizeof(text), GOOD "hosts = %s\n", lists[i]);
        c = load(text);
        if (!c)
            fail_msg("'%s': %s", lists[i], told);
        assert_int_equal(c->luns[0].nhosts, 2);
        config_destroy(c);
    }
}

/* It has always been a comment, so it stays one; but it is told. */
static void
test_config_dropped_address_is_told(void **state)
{
#define HOST_WITH(line) GOOD "[host c]\nnumber = 3\naddress = " line "\n"
    struct config *c = load(HOST_WITH("10.0.1.1 ; 10.0.2.1"));

    (void)state;
    assert_non_null(c);
    assert_int_equal(config_host(c, "c")->naddresses, 1);
    assert_non_null(
        strstr(told, "conf:21: address: the rest of the line is a"));
    config_destroy(c);
    assert_good(HOST_WITH("10.0.1.1 ; was 10.0.2.1"));
    assert_mistake(HOST_WITH("10.0.1.1; 10.0.2.1"), 21, "entry 1 is not");
}

static void
assert_warning(const char *text, const char *words)
{
    struct config *c = load(text);

    assert_non_null(c);
    config_destroy(c);
    assert_int_equal(lines_told(), 1);
    assert_non_null(strstr(told, words));
}

#define DEVICE(value) HEAD "[lun v]\ndevice = " value "\n"
#define URL(n)        "iscsi://127.0.0." #n "/iqn.x/1"

static void
test_config_dropped_controller_is_reported(void **state)
{
    static const char comment[] = "is a comment, and not used: separate";

    (void)state;
    assert_warning(DEVICE(URL(2) " ; " URL(3)), comment);
    assert_warning(DEVICE(URL(2) " ; " URL(3) " # controller B"), comment);
    assert_warning(DEVICE(URL(2) ",\n  " URL(3) " ; " URL(4)), comment);
    assert_warning(DEVICE(URL(2) " ; 127.0.0.3:3260"), comment);
    assert_warning(DEVICE("/dev/sdb ; /dev/sdc"),
                   "name their multipath device");
    assert_warning(HOST_WITH("10.0.1.1,\n 10.0.2.1 ; 10.0.3.1"), comment);
    assert_good(DEVICE(URL(2) " ; controller A"));
}

static void
test_config_one_error_gives_one_message(void **state)
{
    (void)state;
    assert_mistake(
        DEVICE("iscsi://san/iqn.x/1") "chap_user = u\n"
                                      "chap_secret_file = $/secret\n",
        18, "device: ");
    assert_mistake(DEVICE(URL(2)) "chap_user = u\nchap_secret_file = secret\n",
                   20, "absolute path");
}

static void
test_config_control_characters_are_not_printed(void **state)
{
    (void)state;
    assert_mistake(GOOD "\x1b[2J = 1\n", 19, "no such key");
    assert_null(strchr(told, '\x1b'));
    assert_mistake(DEVICE("/dev/\x1b[2J"), 18, "a control character");
    assert_null(strchr(told, '\x1b'));
    assert_mistake(GOOD "wwid = x\xC2\x9By\n", 19, "a control character");
    assert_null(strchr(told, '\x9B'));
}

static void
test_config_too_many_hosts_is_one_message(void **state)
{
    char *text;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    (void)state;
    fputs(GOOD, f);
    for (unsigned i = 3; i <= 4000; i++)
        fprintf(f, "[host h%u]\nnumber = %u\naddress = ::%u\n", i, i, i);
    fclose(f);
    assert_mistake(text, 0, "4000 hosts; the limit is 256");
    free(text);
}

static void
test_secret_is_read_as_saved_or_refused(void **state)
{
#define FORM(bytes, secret)                                                    \
    {                                                                          \
        bytes, sizeof(bytes) - 1, secret                                       \
    }
    static const struct {
        const char *bytes;
        size_t len;
        const char *secret; /* NULL: refused */
    } forms[] = {
        FORM("x y", "x y"),
        FORM("\xEF\xBB\xBFxy\r\nmore\r\n", "xy"),
        FORM("\xFF\xFEx\0y\0\r\0\n\0", "xy"),
        FORM("\"xy\"\n", "\"xy\""),
        FORM("\"xy \"\n", "xy "),
        FORM("xy \n", NULL),
        FORM("\txy\n", NULL),
        FORM("xy\0z\n", NULL),
    };
    char secret[CONFIG_SECRET_MAX + 1];

    (void)state;
    for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
        const char *wrong;

        put_file("nul", forms[i].bytes, forms[i].len, 0600);
        wrong = config_secret_read(path_in_dir("nul"), secret);
        assert_int_equal(wrong == NULL, forms[i].secret != NULL);
        if (forms[i].secret)
            assert_string_equal(secret, forms[i].secret);
    }
    unlink(path_in_dir("nul"));
}

static void
test_config_host_in_other_letters_is_named(void **state)
{
    (void)state;
    assert_mistake(GOOD "hosts = A\n", 19,
                   "entry 1 differs in case from the [host NAME] in line 4");
}

static void
test_config_long_line_is_one_line(void **state)
{
    char text[1200];

    (void)state;
    snprintf(text, sizeof(text), GOOD "wwid = %0400d\nfence = pr\n", 1);
    assert_good(text);
}

/* ---- times --------------------------------------------------------------- */

static void
test_span_is_read_as_typed(void **state)
{
    static const struct {
        const char *text;
        uint32_t ms;
    } spans[] = {
        {"750ms", 750},      {"10s", 10000},      {"20 s", 20000},
        {"5m", 300000},      {"2min", 120000},    {"1h", 3600000},
        {"1h 30m", 5400000}, {"1h30m", 5400000},  {"0.5s", 500},
        {"1.25 h", 4500000}, {"1 Hour", 3600000}, {"0", 0},
        {"1d", 86400000},    {"1.0005s", 1000},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(spans) / sizeof(*spans); i++) {
        uint32_t ms = 1;

        if (span_parse(spans[i].text, 0, &ms) != 0 || ms != spans[i].ms)
            fail_msg("'%s' is %u ms", spans[i].text, ms);
    }
}

static void
test_span_that_is_none_is_refused(void **state)
{
    static const char *const none[] = {
        "", "s", "5", "5x", "-5s", "1,5s", ".5", "5 5s", "5s5", "5s,", "1e3s"};
    uint32_t ms;

    (void)state;
    for (size_t i = 0; i < sizeof(none) / sizeof(*none); i++)
        if (span_parse(none[i], 0, &ms) != -EINVAL)
            fail_msg("'%s' is taken for a time", none[i]);
    assert_int_equal(span_parse("50d", 0, &ms), -ERANGE);
    assert_int_equal(span_parse("99999999999999999999s", 0, &ms), -ERANGE);
    assert_int_equal(span_parse("90", 1000, &ms), 0);
    assert_int_equal(ms, 90000);
}

/* ---- files that are no configuration ------------------------------------- */

static void
test_config_too_large_is_refused(void **state)
{
    char *text = malloc(CONFIG_TEXT_MAX + 1);

    (void)state;
    assert_non_null(text);
    memset(text, '\n', CONFIG_TEXT_MAX + 1);
    assert_null(load_bytes(text, CONFIG_TEXT_MAX + 1));
    assert_non_null(strstr(told, "conf: larger than 1024 KiB"));
    assert_int_equal(lines_told(), 1);
    free(text);
}

static void
test_config_mistakes_end_some_time(void **state)
{
    static const char *const lines[] = {"x\n", "[a]\n", "[lun a]\nx=1\n"};
    static const char *const said[] = {"is it the right file?",
                                       "more than 5000 sections",
                                       "more than 5000 sections"};
    char *text = malloc(CONFIG_TEXT_MAX);

    (void)state;
    assert_non_null(text);
    for (size_t i = 0; i < sizeof(lines) / sizeof(*lines); i++) {
        size_t each = strlen(lines[i]), n = 0;

        for (; n + each <= CONFIG_TEXT_MAX; n += each)
            memcpy(text + n, lines[i], each);
        assert_null(load_bytes(text, n));
        assert_int_equal(errno, EINVAL);
        assert_in_range(lines_told(), 1, 21);
        assert_non_null(strstr(told, said[i]));
    }
    free(text);
}

/* ---- and as they are shown ----------------------------------------------- */

/* What is shown says the same when it is read. */
static void
test_config_shown_can_be_read(void **state)
{
    static const char odd[] =
        "[cluster]\nname = prod\nnumber = 7\n[host a]\nnumber = 1\n"
        "address = 10.0.0.1, fd00::1\n[self]\nhost = a\nca = /c a\n"
        "cert = '/c;\"'\nkey = /k\n[lun vm1]\ndevice = /srv/x\n"
        "probe_interval = 300 ms\nqueue_limit = 2min\nreadonly = on\n";
    char *shown = NULL;
    uint64_t digest;
    struct config *c;
    size_t len;
    FILE *f = open_memstream(&shown, &len);

    (void)state;
    loader = config_load_text;
    c = load_bytes(odd, strlen(odd));
    assert_non_null(c);
    digest = config_digest(c, NULL);
    config_destroy(c);
    assert_true(config_print(path_in_dir("conf"), f, stderr));
    fclose(f);
    assert_non_null(strstr(shown, "\nprobe_interval = 300ms "));
    assert_non_null(strstr(shown, "# line 13\n"));
    assert_non_null(strstr(shown, "\nqueue_limit = 2m "));
    assert_non_null(strstr(shown, "\nfence = pr "));
    assert_non_null(strstr(shown, "# default\n"));
    assert_non_null(strstr(shown, "\n# wwid is not set\n"));

    c = load_bytes(shown, len);
    assert_non_null(c);
    assert_string_equal(told, "");
    assert_int_equal(config_digest(c, NULL), digest);
    assert_int_equal(config_digest(c, &c->luns[0]), digest);
    c->luns[0].timers.probe_interval++;
    assert_int_not_equal(config_digest(c, NULL), digest);
    config_destroy(c);
    loader = config_load;
    free(shown);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_config_utf16_is_read),
        cmocka_unit_test(test_config_broken_utf16_is_refused),
        cmocka_unit_test(test_config_line_ends_and_marks_are_no_text),
        cmocka_unit_test(test_config_typed_lines_mean_the_same),
        cmocka_unit_test(test_config_typed_sections_mean_the_same),
        cmocka_unit_test(test_config_lists_need_no_commas),
        cmocka_unit_test(test_config_dropped_address_is_told),
        cmocka_unit_test(test_config_dropped_controller_is_reported),
        cmocka_unit_test(test_config_one_error_gives_one_message),
        cmocka_unit_test(test_config_control_characters_are_not_printed),
        cmocka_unit_test(test_config_too_many_hosts_is_one_message),
        cmocka_unit_test(test_secret_is_read_as_saved_or_refused),
        cmocka_unit_test(test_config_host_in_other_letters_is_named),
        cmocka_unit_test(test_config_long_line_is_one_line),
        cmocka_unit_test(test_span_is_read_as_typed),
        cmocka_unit_test(test_span_that_is_none_is_refused),
        cmocka_unit_test(test_config_too_large_is_refused),
        cmocka_unit_test(test_config_mistakes_end_some_time),
        cmocka_unit_test(test_config_shown_can_be_read),
    };

    return cmocka_run_group_tests_name("config grammar", tests, make_files,
                                       remove_files);
}
