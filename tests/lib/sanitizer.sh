# SPDX-License-Identifier: BSD-3-Clause
# nbdkit with a plugin that is built with a sanitizer: after sanitizer_wrap, put
# "${LAB_WRAP[@]}" before the command.  It needs a directory LAB_DIR.
# shellcheck shell=bash disable=SC2034 # the reader uses LAB_WRAP

# A sanitizer's runtime must come first in a program that loads the plugin.
LAB_WRAP=()
sanitizer_wrap() {
    [[ ${SANITIZE-} ]] || return 0
    # Under a sanitizer glibc's locale lock is out of balance at exit, and
    # p11-kit's destructor waits for it for ever (nbdkit's own nbd plugin does
    # too).  The commands of --run get no runtime.  GCC 12's thread sanitizer does
    # not know pthread_rwlock_clockwrlock.  It also loses a signal that arrives while
    # it sets up a thread's first blocking call, so the main thread polls early.
    gcc -shared -fPIC -x c -o "$LAB_DIR/locale.so" - <<'EOF'
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <time.h>
void freelocale(void *l) { (void)l; }
int pthread_rwlock_clockwrlock(pthread_rwlock_t *l, clockid_t c, const struct timespec *t)
{
    struct timespec now, at;
    clock_gettime(c, &now);
    clock_gettime(CLOCK_REALTIME, &at);
    long long ns = (at.tv_sec + t->tv_sec - now.tv_sec) * 1000000000LL +
                   at.tv_nsec + t->tv_nsec - now.tv_nsec;
    return pthread_rwlock_timedwrlock(l, &(struct timespec){ns / 1000000000, ns % 1000000000});
}
__attribute__((constructor)) static void alone(void) { unsetenv("LD_PRELOAD"); }
__attribute__((constructor)) static void poll_early(void) { poll(NULL, 0, 0); }
EOF
    case $SANITIZE in
    *address*)
        LAB_WRAP=(env
            "LD_PRELOAD=$(gcc -print-file-name=libasan.so) $LAB_DIR/locale.so"
            ASAN_OPTIONS=detect_leaks=0)
        ;;
    *thread*)
        # its shadow memory does not go with much address randomisation
        LAB_WRAP=(setarch -R env
            "LD_PRELOAD=$(gcc -print-file-name=libtsan.so) $LAB_DIR/locale.so")
        ;;
    esac
}
