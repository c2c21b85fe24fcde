/* SPDX-License-Identifier: BSD-3-Clause */
/* Fuzz target for the files of the state directory.  The first byte of an input
 * chooses the file.  What is read from a file can be saved and reads the same.
 */
#include <string.h>

#include "lun/disk/kept.h"
#include "lun/keys/epoch.h"
#include "lun/keys/key.h"
#include "common/file/slots.h"
#include "common/file/state.h"
#include "tests/fuzz/fuzz.h"

#define KEYS_MAX 64

/* The fuzzer cannot guess checksums: this puts its text into a valid slot. */
static void
write_slots(const char *name, const struct slots_kind *kind,
            const uint8_t *data, size_t len)
{
    char *text = strndup((const char *)data, len);

    must(text);
    (void)slots_make(fuzz_file(name, "", 0), fuzz_directory(), kind, text,
                     true); /* an overlong text leaves the file empty */
    free(text);
}

static struct state_file *
open_state(struct state *s)
{
    char why[512];

    *s = (struct state){0};
    return state_open(fuzz_directory(), "lun", "vm", 0, s, why, sizeof why);
}

static void
read_state(void)
{
    static struct state first, second;
    struct state_file *f = open_state(&first);
    int err;

    if (!f)
        return;
    must(first.npeers <= STATE_HOSTS_MAX && first.nproofs <= STATE_PROOFS_MAX);
    err = state_save(f, &first);
    state_close(f);
    f = open_state(&second);
    must(f);
    state_close(f);
    must(err < 0 ||
         (first.generation == second.generation &&
          first.local == second.local && first.npeers == second.npeers &&
          first.size == second.size && strcmp(first.id, second.id) == 0));
}

static void
read_keys(void)
{
    uint64_t first[KEYS_MAX], second[KEYS_MAX];
    const char *directory = fuzz_directory();
    int n = epoch_load_keys(directory, "lun", "vm", first, KEYS_MAX);

    if (n < 0)
        return;
    must(epoch_save_keys(directory, "lun", "vm", first, (size_t)n) == 0);
    must(epoch_load_keys(directory, "lun", "vm", second, KEYS_MAX) == n);
    must(memcmp(first, second, (size_t)n * sizeof first[0]) == 0);
}

static void
read_arrays(void)
{
    const struct lun_array array = {"ACME", "Disk Array", "1.0"};

    kept_read(fuzz_directory(), &array);
    if (kept_write(fuzz_directory(), &array, true, KEPT_ABORT_PARTIAL) == 0)
        must(kept_read(fuzz_directory(), &array).partial_abort);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    static const struct slots_kind state = {"detour-state", 4096};
    static const struct slots_kind keys = {"detour-keys", 20480};

    if (len-- == 0)
        return 0;
    switch (*data++) {
    case '0':
        fuzz_file("lun.vm", data, len);
        read_state();
        break;
    case '1':
        write_slots("lun.vm", &state, data, len);
        read_state();
        break;
    case '2':
        fuzz_file("lun.vm.keys", data, len);
        read_keys();
        break;
    case '3':
        write_slots("lun.vm.keys", &keys, data, len);
        read_keys();
        break;
    case '4':
        fuzz_file("lun.epoch", data, len);
        must(epoch_last(fuzz_directory(), "lun") <= KEY_EPOCH_MAX);
        break;
    case '5':
        fuzz_file(KEPT_FILE, data, len);
        read_arrays();
        break;
    default:
        break;
    }
    return 0;
}
