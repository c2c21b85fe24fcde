/* SPDX-License-Identifier: BSD-3-Clause */
/* Gathers the variables of which each simulated process has a copy.  Those of
 * detourctl and of coverage counters are shared. */
SECTIONS
{
    /* Large, and the same in each process. */
    .bss : { *(.bss.zeroes.* .bss.kept_in .bss.connected_path) }
    process_data : ALIGN(64)
    {
        QUAD(0) /* the section has contents, whichever variable comes first */
        EXCLUDE_FILE(*libctl.a:* *libhealth.a:* *detourctl.o *rules.o)
            *(.bss.[a-z]* .data.[a-qs-z]* .data.r[!e]* .data.re[!l]*
              .data.rel.local.[a-z]*)
        . = ALIGN(64);
    }
}
