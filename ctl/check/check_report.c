/* SPDX-License-Identifier: BSD-3-Clause */
/* The findings as text: one entry for each cause, with all that it affects. */

#include "ctl/base/ctl_colour.h"
#include "ctl/check/check.h"
#include "health/judge/fields.h"
#include "health/judge/names.h"

#define KEY_MAX 2400

static void
whole_text(const json_t *finding, char *text)
{
    field_print(text, KEY_MAX, "%s\n%s\n%s", field_text(finding, "level"),
                field_text(finding, "text"), field_text(finding, "advice"));
}

/* Whole text: true if several findings have it. */
static json_t *
find_repeats(const json_t *findings)
{
    json_t *seen = json_object();
    char text[KEY_MAX];

    JSON_EACH(finding, findings) {
        whole_text(finding, text);
        json_object_set_new(seen, text,
                            json_boolean(json_object_get(seen, text)));
    }
    return seen;
}

/* Replaces the device of the LUN with this name, which may be named by WWID. */
static void
mask_device(const struct check *k, const char *name, char text[KEY_MAX])
{
    const struct config_lun *l = k->config ? config_lun(k->config, name) : NULL;
    char masked[KEY_MAX];

    if (!l)
        return;
    names_mask(text, l->device, "DEVICE", masked, sizeof masked);
    snprintf(text, KEY_MAX, "%s", masked);
}

/* groups: key: {"finding": the first, "name", "about": names}, in order of
 * arrival.  A text that is repeated word for word has no name to mask. */
static void
add_to_group(const struct check *k, json_t *groups, const json_t *repeats,
             json_t *finding)
{
    const char *about = field_text(finding, "about"), *name = about;
    char text[KEY_MAX], key[KEY_MAX];

    whole_text(finding, text);
    if (json_is_true(json_object_get(repeats, text)))
        name = "";
    names_key(text, name, key, sizeof key);
    mask_device(k, name, key);
    if (!json_object_get(groups, key))
        json_object_set_new_nocheck(groups, key,
                                    json_pack("{s:O, s:s, s:[]}", "finding",
                                              finding, "name", name, "about"));
    names_add(json_object_get(json_object_get(groups, key), "about"), about);
}

static void
print_group(const struct check *k, FILE *f, const json_t *group)
{
    const json_t *finding = json_object_get(group, "finding");
    const json_t *about = json_object_get(group, "about");
    const char *name =
        json_array_size(about) > 1 ? field_text(group, "name") : "";
    const char *mask =
        k->config && config_lun(k->config, name) ? "LUN" : "NAME";
    char names[NAMES_TEXT_MAX], text[KEY_MAX];
    size_t len = strlen(names_print(about, names));

    names_mask(field_text(finding, "text"), name, mask, text, sizeof text);
    mask_device(k, name, text);
    fprintf(f, "%s: ",
            field_true(finding, "accepted")
                ? "accepted"
                : ctl_colour(field_text(finding, "level")));
    if (strncmp(text, names, len) != 0 || text[len] != ':')
        fprintf(f, "%s: ", names);
    fputs(text, f);
    if (field_has(finding, "name"))
        fprintf(f, " [%s]", field_text(finding, "name"));
    fputc('\n', f);
    names_advise(field_text(finding, "advice"), name, text, sizeof text);
    if (*text)
        fprintf(f, "    %s\n", text);
}

void
check_report(const struct check *k, FILE *f)
{
    json_auto_t *groups = json_object(), *repeats = find_repeats(k->findings);
    unsigned problems = 0, warnings = 0;
    const char *key;
    json_t *one;

    JSON_EACH(finding, k->findings)
        add_to_group(k, groups, repeats, finding);
    json_object_foreach(groups, key, one) {
        const json_t *finding = json_object_get(one, "finding");

        print_group(k, f, one);
        problems += field_is(finding, "level", "problem");
        warnings += field_is(finding, "level", "warning");
    }
    fprintf(f, "check: %u problem%s, %u warning%s\n", problems,
            problems == 1 ? "" : "s", warnings, warnings == 1 ? "" : "s");
}
