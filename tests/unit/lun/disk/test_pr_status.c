/* SPDX-License-Identifier: BSD-3-Clause */
/* What the reservation ioctls of different kernels return for one event. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <scsi/sg.h>
#include <sys/ioctl.h>

#include "common/bytes.h"
#include "lun/disk/pr_block.h"

static int answer;

int __wrap_ioctl(int fd, unsigned long request, void *arg);

int
__wrap_ioctl(int fd, unsigned long request, void *arg)
{
    (void)fd;
    if (request == SG_IO) { /* ILLEGAL REQUEST, INVALID FIELD IN CDB */
        struct sg_io_hdr *h = arg;

        h->status = 2;
        h->sb_len_wr = 4;
        bytes_put(h->sbp, 0x72052400, 4);
        return 0;
    }
    if (answer < 0)
        errno = EINTR;
    return _IOC_TYPE(request) == 'p' ? answer : -1;
}

/* Linux 6.1 adds its own "target failure" to the CHECK CONDITION. */
static void
test_illegal_request_is_no_path_failure(void **state)
{
    static const int answers[] = {0x02, 0x08000002, 0x402};

    (void)state;
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        answer = answers[i];
        assert_int_equal(pr_block_register(0, 1), -EIO);
        assert_int_equal(pr_block_preempt(0, 1, 2, true), -EOPNOTSUPP);
    }
}

/* SCSI's "transport disrupted"; NVMe's "ANA inaccessible", and its EINTR. */
static void
test_path_failure_is_no_refusal(void **state)
{
    static const int answers[] = {0xe0000, 0x302, -1};

    (void)state;
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        answer = answers[i];
        assert_int_equal(pr_block_preempt(0, 1, 2, true), -ENOLINK);
    }
}

int
main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_illegal_request_is_no_path_failure),
        cmocka_unit_test(test_path_failure_is_no_refusal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
