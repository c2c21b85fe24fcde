/* SPDX-License-Identifier: BSD-3-Clause */
/* Text from peers and devices, made safe for terminals and logs. */
#ifndef DETOUR_COMMON_PRINTABLE_H
#define DETOUR_COMMON_PRINTABLE_H

/* printable_make - replace each byte of a control character with '?'.
 *
 * That covers C0, DEL and C1, the last both as UTF-8 and as a lone byte: some
 * terminals take U+009B for ESC [.  Other UTF-8 stays as it is. */
static inline void
printable_make(char *text)
{
    unsigned following = 0; /* bytes that the last lead byte announced */

    for (unsigned char *p = (unsigned char *)text; *p; p++) {
        if (following > 0 && (*p & 0xc0) == 0x80) {
            following--;
            continue;
        }
        if (p[0] == 0xc2 && p[1] >= 0x80 && p[1] <= 0x9f)
            p[0] = p[1] = '?';
        else if (*p < 0x20 || (*p >= 0x7f && *p <= 0x9f))
            *p = '?';
        following = *p >= 0xf0 ? 3 : *p >= 0xe0 ? 2 : *p >= 0xc2;
    }
}

#endif
