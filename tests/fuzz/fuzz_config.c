/* SPDX-License-Identifier: BSD-3-Clause */
/* Fuzz target for detour.conf.  A refusal gives a message without control
 * characters, and what `detourctl config` prints of a good file is a good file.
 */
#include "common/config/config.h"
#include "tests/fuzz/fuzz.h"

struct text {
    FILE *stream;
    char *bytes;
    size_t len;
};

static void
text_open(struct text *t)
{
    t->stream = open_memstream(&t->bytes, &t->len);
    must(t->stream);
}

static void
check_message(const struct text *t)
{
    for (size_t i = 0; i < t->len; i++) {
        uint8_t c = (uint8_t)t->bytes[i];

        must((c >= ' ' && c != 0x7f) || c == '\n' || c == '\t');
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    struct text printed, errors;
    bool good;

    text_open(&printed);
    text_open(&errors);
    good = config_print(fuzz_file("detour.conf", data, len), printed.stream,
                        errors.stream);
    fclose(printed.stream);
    fclose(errors.stream);
    must(good || errors.len > 0);
    check_message(&errors);
    if (good) {
        struct config *again = config_load_text(
            fuzz_file("detour.conf", printed.bytes, printed.len), stderr);

        must(again);
        config_destroy(again);
    }
    free(printed.bytes);
    free(errors.bytes);
    return 0;
}
