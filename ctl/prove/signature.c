/* SPDX-License-Identifier: BSD-3-Clause */
/* Recognises what a disk holds by its first blocks.  libblkid needs a file
 * descriptor, which a LUN over iscsi:// does not have. */
#include "ctl/prove/signature.h"

#include <string.h>

/* The short ones come last, because other formats contain them too. */
static const struct {
    size_t offset;
    const char *magic, *name;
} signatures[] = {
    {512, "LABELONE", "an LVM physical volume"},
    {512, "EFI PART", "a GPT partition table"},
    {4096, "EFI PART", "a GPT partition table"},
    {0, "LUKS\xba\xbe", "a LUKS volume"},
    {0, "QFI\xfb", "a qcow2 image"},
    {0, "XFSB", "an XFS file system"},
    {3, "NTFS    ", "an NTFS file system"},
    {4086, "SWAPSPACE2", "swap space"},
    {4096, "\xfc\x4e\x2b\xa9", "a member of an md array"},
    {8192, "OCFSV2", "an OCFS2 file system"},
    {65536, "\x01\x16\x19\x70", "a GFS2 file system"},
    {65600, "_BHRfS_M", "a btrfs file system"},
    {1048576, "\x0d\xd0\x01\xc0", "a VMFS volume"},
    {1080, "\x53\xef", "an ext2, ext3 or ext4 file system"},
    {510, "\x55\xaa", "a DOS partition table or boot sector"},
};

const char *
signature_find(const uint8_t *head, size_t len)
{
    for (size_t i = 0; i < sizeof signatures / sizeof signatures[0]; i++) {
        size_t at = signatures[i].offset, n = strlen(signatures[i].magic);

        if (at + n <= len && memcmp(head + at, signatures[i].magic, n) == 0)
            return signatures[i].name;
    }
    return NULL;
}
