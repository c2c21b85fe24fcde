/* SPDX-License-Identifier: BSD-3-Clause */
/* Known quirks: whose INQUIRY data they go by. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "lun/disk/kept.h"
#include "lun/disk/quirk.h"

static bool
partial(const char *vendor, size_t len)
{
    uint8_t inquiry[36] = {0};

    memcpy(inquiry + 8, vendor, 8);
    return quirk_partial_abort(inquiry, len, "naa.600140600140500", NULL);
}

static void
test_abort_of_linux_target_is_partial(void **state)
{
    (void)state;
    assert_true(partial("LIO-ORG ", 36));
}

static void
test_abort_of_others_is_whole(void **state)
{
    (void)state;
    assert_false(partial("IET     ", 36));
    assert_false(partial("LIO-ORGX", 36));
    assert_false(partial("lio-org ", 36));
}

static void
test_abort_of_comstar_is_answered_early(void **state)
{
    const uint8_t inquiry[37] = "........SUN     COMSTAR         1.0 ";

    (void)state;
    assert_true(quirk_partial_abort(inquiry, 36, "", NULL));
    assert_false(quirk_partial_abort(inquiry, 31, "", NULL));
}

/* Whatever its vendor is set to. */
static void
test_linux_target_is_known_by_its_identity(void **state)
{
    uint8_t inquiry[37] = "........SUSE    ";

    (void)state;
    assert_true(quirk_partial_abort(inquiry, 36, "naa.60014055a5a0001", NULL));
    assert_true(quirk_partial_abort(NULL, 0, "naa.60014055a5a0001", NULL));
    assert_false(quirk_partial_abort(inquiry, 36, "naa.600140", NULL));
    assert_false(quirk_partial_abort(inquiry, 36, "", NULL));
}

static void
test_reservations_of_tgt_guard_plain_writes(void **state)
{
    uint8_t inquiry[37] = "........IET     VIRTUAL-DISK    0001";

    (void)state;
    assert_true(quirk_plain_only(inquiry, 36));
    assert_false(quirk_plain_only(inquiry, 31));
    inquiry[16] = 'C';
    assert_false(quirk_plain_only(inquiry, 36));
}

static void
test_short_inquiry_tells_nothing(void **state)
{
    (void)state;
    assert_true(partial("LIO-ORG ", 16));
    assert_false(partial("LIO-ORG ", 15));
    assert_false(partial("LIO-ORG ", 0));
}

/* ---- what was proven ----------------------------------------------------- */

#define LIAR   "........ACME    LIAR            1.0 "
#define LIAR_2 "........ACME    LIAR            2.0 "
#define LIAR_3 "........ACME    LIAR            3.0 "
#define HONEST "........ACME    HONEST          1.0 "

static char statedir[] = "/tmp/quirk.XXXXXX";

static bool
known(const char *inquiry)
{
    return quirk_partial_abort((const uint8_t *)inquiry, 36, "naa.6001",
                               statedir);
}

static void
prove(const char *inquiry, bool partial_abort)
{
    struct lun_array a = kept_names((const uint8_t *)inquiry, 36);

    assert_int_equal(
        kept_write(statedir, &a, true,
                   partial_abort ? KEPT_ABORT_PARTIAL : KEPT_ABORT_USUAL),
        0);
}

static const char *
file(void)
{
    static char path[sizeof(statedir) + 16];

    snprintf(path, sizeof(path), "%s/" KEPT_FILE, statedir);
    return path;
}

static void
put(const char *text)
{
    FILE *f = fopen(file(), "we");

    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static int
forget(void **state)
{
    (void)state;
    return remove(file());
}

static enum quirk_aborts
aborts_of(const struct lun_array *a)
{
    struct kept_proof proof = kept_read(statedir, a);

    return quirk_aborts(a, &proof);
}

static void
test_dropping_is_remembered_until_a_proof_sees_answers(void **state)
{
    struct lun_array a = {"ACME", "DISK", "1"};

    (void)state;
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_UNKNOWN);
    assert_int_equal(kept_write(statedir, &a, true, KEPT_ABORT_SILENT), 0);
    assert_int_equal(kept_write(statedir, &a, true, KEPT_ABORT_USUAL), 0);
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_DROPPED);
    strcpy(a.revision, "2");
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_DROPPED);
    assert_int_equal(kept_write(statedir, &a, true, KEPT_DROPS_NOTHING), 0);
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_ANSWERED);
    assert_false(quirk_cheap_abort(&a, "", statedir));
}

static void
test_a_missing_abort_is_remembered_until_a_proof_sees_one(void **state)
{
    struct lun_array a = {"ACME", "DISK", "1"};
    unsigned seen = KEPT_ABORT_SILENT | KEPT_PLAIN_PREEMPT;

    (void)state;
    assert_int_equal(kept_write(statedir, &a, true, seen), 0);
    assert_true(quirk_fence_stalls_all(&a, "", statedir));
    assert_int_equal(kept_write(statedir, &a, true, KEPT_ABORT_USUAL), 0);
    assert_true(quirk_fence_stalls_all(&a, "", statedir));
    strcpy(a.revision, "2");
    assert_true(quirk_fence_stalls_all(&a, "", statedir));
    assert_int_equal(kept_write(statedir, &a, true, KEPT_ABORT_SILENT), 0);
    assert_false(quirk_fence_stalls_all(&a, "", statedir));
}

static void
test_answers_count_only_for_their_revision(void **state)
{
    struct lun_array a = {"ACME", "DISK", "1"};

    (void)state;
    put("ACME\tDISK\t1\tfit\t2026-12-30\taborts-answered\n"
        "OTHER\tDISK\t1\tfit\t2026-12-30\taborts-silent\n");
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_ANSWERED);
    strcpy(a.revision, "2");
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_UNKNOWN);
    strcpy(a.vendor, "SCST_BIO");
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_DROPPED);
    a = (struct lun_array){"IET", "VIRTUAL-DISK", "0001"};
    assert_int_equal(aborts_of(&a), QUIRK_ABORTS_ANSWERED);
}

/* Earlier releases find a result only by the LUN's own name. */
static void
test_scst_result_covers_other_luns_and_keeps_their_lines(void **state)
{
    struct lun_array a = {"SCST_BIO", "vm store", "3110"};
    struct stat before, after;

    (void)state;
    put("SCST_BIO\tscratch lun\t3110\tfit\t2026-12-30\taborts-silent\n");
    assert_int_equal(kept_read(statedir, &a).state, KEPT_FIT);
    assert_true(kept_read(statedir, &a).aborts_silent);
    assert_int_equal(stat(file(), &before), 0);
    assert_int_equal(kept_write(statedir, &a, false, KEPT_ABORT_USUAL), 0);
    assert_int_equal(kept_read(statedir, &a).state, KEPT_UNFIT);
    assert_int_equal(stat(file(), &after), 0);
    assert_true(after.st_size > before.st_size);
    put("SCST_BIO\tvm store\t3110\tunfit\t2026-12-29\n"
        "SCST_BIO\tscratch lun\t3110\tfit\t2026-12-30\n");
    assert_int_equal(kept_read(statedir, &a).state, KEPT_UNFIT);
    strcpy(a.revision, "3120");
    assert_int_equal(kept_read(statedir, &a).state, KEPT_CHANGED);
    strcpy(a.vendor, "SCST_FIO");
    assert_int_equal(kept_read(statedir, &a).state, KEPT_NEVER);
}

static void
test_proof_adds_an_array(void **state)
{
    (void)state;
    assert_false(known(LIAR));
    prove(HONEST, false);
    assert_false(known(LIAR));
    prove(LIAR, true);
    assert_true(known(LIAR));
    assert_false(known(HONEST));
}

/* A lie that was seen is believed of new firmware too, until that is proven. */
static void
test_new_firmware_is_as_bad_until_it_is_proven(void **state)
{
    (void)state;
    prove(LIAR, true);
    assert_true(known(LIAR_2));
    prove(LIAR_2, false);
    assert_false(known(LIAR_2));
    assert_true(known(LIAR)); /* another array that is older */
    assert_true(known(LIAR_3));
    assert_false(known(HONEST));
}

static void
test_new_firmware_of_an_honest_array_is_trusted(void **state)
{
    (void)state;
    prove(LIAR, false);
    assert_false(known(LIAR_2));
    prove(LIAR_2, true);
    assert_false(known(LIAR));
}

/* A lie is not told each time. */
static void
test_proof_takes_nothing_away(void **state)
{
    static const char lio[] = "........LIO-ORG FILEIO          4.0 ";

    (void)state;
    prove(LIAR, true);
    prove(LIAR, false);
    assert_true(known(LIAR));
    prove(lio, false);
    assert_true(known(lio));
}

static void
test_damaged_file_adds_and_takes_nothing(void **state)
{
    static const char *const lines[] = {
        "",
        "\n\n",
        "ACME\tLIAR\t1.0\tfit+reset",
        "ACME\tLIAR\t1.0\tfit+reset\t",
        "ACME\tLIAR\t1.0\tfit+res\t2026-12-01\n",
        "ACME\tLIAR\n",
        "ACME;LIAR;1.0;fit+reset;2026-12-01\n",
        "\t\t\t\t\t\t\n",
        "\x7f"
        "ELF\x02\x01\x01",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        put(lines[i]);
        assert_false(known(LIAR));
        assert_true(known("........LIO-ORG FILEIO          4.0 "));
    }
    put("rubbish\nACME\tLIAR\t1.0\tfit+reset\t2026-12-01\r\n");
    assert_true(known(LIAR));
}

static void
test_copied_file_reads_like_the_original(void **state)
{
    static const char *const forms[] = {
        "ACME    LIAR    1.0     fit+reset       2026-12-01\n",
        "  # results\r\n\t ACME\tLIAR \t1.0\tfit+reset\t2026-12-01 \r\n",
        "\xEF\xBB\xBF"
        "ACME\tLIAR\t1.0\tfit+reset\t2026-12-01",
        "# one\n\xEF\xBB\xBF"
        "ACME\tLIAR\t1.0\tfit+reset\t2026-12-01\n",
        "# old Mac\rACME\xC2\xA0LIAR 1.0 fit+reset 2026-12-01\r",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        put(forms[i]);
        assert_true(known(LIAR));
        prove(HONEST, false); /* rewrites the file */
        assert_true(known(LIAR));
        assert_false(known(HONEST));
    }
}

static void
test_utf16_file_with_spaces_in_names(void **state)
{
    static const char array[] = "........A B     BIG  BOX        1   ";
    FILE *f = fopen(file(), "we");

    (void)state;
    assert_non_null(f);
    fputs("\xFF\xFE", f);
    for (const char *c = "A B   BIG  BOX  1  fit+reset 2026-12-01\r\n"; *c; c++)
        fprintf(f, "%c%c", *c, 0);
    fclose(f);
    assert_true(known(array));
    assert_false(known("........A B     BIG             1   "));
}

static void
test_bad_line_is_named(void **state)
{
    struct lun_array a = kept_names((const uint8_t *)LIAR, 36);

    (void)state;
    put("# results\n\nACME,LIAR,1.0,fit+reset,2026-12-01\n");
    assert_int_equal(kept_read(statedir, &a).bad_line, 3);
}

static void
test_file_that_cannot_be_read(void **state)
{
    (void)state;
    assert_int_equal(mkdir(file(), 0700), 0);
    assert_false(known(LIAR));
    assert_true(known("........SUN     COMSTAR         1.0 "));
}

static void
test_process_without_descriptors_still_distrusts_the_array(void **state)
{
    struct rlimit usual;
    bool distrusted;

    (void)state;
    prove(LIAR, true);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, usual.rlim_max}), 0);
    distrusted = known(LIAR);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_true(distrusted);
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_abort_of_linux_target_is_partial),
        cmocka_unit_test(test_abort_of_others_is_whole),
        cmocka_unit_test(test_abort_of_comstar_is_answered_early),
        cmocka_unit_test(test_linux_target_is_known_by_its_identity),
        cmocka_unit_test(test_reservations_of_tgt_guard_plain_writes),
        cmocka_unit_test(test_short_inquiry_tells_nothing),
        cmocka_unit_test_teardown(
            test_scst_result_covers_other_luns_and_keeps_their_lines, forget),
        cmocka_unit_test_teardown(test_proof_adds_an_array, forget),
        cmocka_unit_test_teardown(
            test_new_firmware_is_as_bad_until_it_is_proven, forget),
        cmocka_unit_test_teardown(
            test_new_firmware_of_an_honest_array_is_trusted, forget),
        cmocka_unit_test_teardown(test_proof_takes_nothing_away, forget),
        cmocka_unit_test_teardown(test_damaged_file_adds_and_takes_nothing,
                                  forget),
        cmocka_unit_test_teardown(test_copied_file_reads_like_the_original,
                                  forget),
        cmocka_unit_test_teardown(test_utf16_file_with_spaces_in_names, forget),
        cmocka_unit_test_teardown(test_bad_line_is_named, forget),
        cmocka_unit_test_teardown(
            test_dropping_is_remembered_until_a_proof_sees_answers, forget),
        cmocka_unit_test_teardown(
            test_a_missing_abort_is_remembered_until_a_proof_sees_one, forget),
        cmocka_unit_test_teardown(test_answers_count_only_for_their_revision,
                                  forget),
        cmocka_unit_test_teardown(test_file_that_cannot_be_read, forget),
        cmocka_unit_test_teardown(
            test_process_without_descriptors_still_distrusts_the_array, forget),
    };
    int failed;

    if (!mkdtemp(statedir))
        return 1;
    failed = cmocka_run_group_tests_name("quirk", tests, NULL, NULL);
    rmdir(statedir);
    return failed;
}
