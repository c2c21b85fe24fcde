# SPDX-License-Identifier: BSD-3-Clause
# The lab's SAN as an array that says what it is told to, in place of tgtd: for
# scripts that have read tests/lib/lab.sh.  LUN 1 is on the usual portals, ports 1
# and 2; port 3 shows it as another target, $LAB_IQN:b.  Volume 2 is another one.
# shellcheck shell=bash

san_up() {
    local n volumes=()
    for ((n = 1; n <= ${ARRAY_VOLUMES:-2}; n++)); do volumes+=("$LAB_DIR/lun$n"); done
    truncate -s "$LAB_LUN_SIZE" "${volumes[@]}"
    lab_start array san "$BUILD/tests/tools/array" --control "$LAB_RUN/array" \
        --target "$LAB_IQN" --port "$(address san san1):3260" \
        --port "$(address san san2):3260" \
        --port "$(address san san2):3261,$LAB_IQN:b" \
        "${volumes[@]}"
    eventually array held
}

# array WORD... - tell it something: tests/tools/array.c has the words.
array() {
    "$BUILD/tests/tools/array" --say "$LAB_RUN/array" "$@"
}

# array_holds RULE N - a condition for within: so many commands hang.
array_holds() {
    [[ $(array held "$1") == "$2" ]]
}

# on_lun BLOCK - the byte that stands there, at so many times 4 KiB.
on_lun() {
    od -An -tu1 -j "$(($1 * 4096))" -N 1 "$LAB_DIR/lun1" | tr -d ' '
}

# vm STATEMENT... - a's VM does them in Python, where h is its disk.  Prints a line
# for each: "ok", the error that it is told, or "other data" when it asserts what is
# not so; none after 15 s without an answer.
# VM_HOST names another host, and VM_CLIENT another plugin.
# With array(LINE, ...) it tells the array several things at the same moment.
vm() {
    nbd_python '
import errno, signal, socket, sys, nbd
def array(*lines):
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(sys.argv[2])
        s.sendall("".join(line + "\n" for line in lines).encode())
        answers = s.makefile()
        for _ in lines:
            while next(answers) != "ok\n":
                pass
h = nbd.NBD()
h.connect_uri(sys.argv[1])
for statement in sys.argv[3:]:
    signal.alarm(15)
    try:
        exec(statement)
        print("ok", flush=True)
    except nbd.Error as e:
        print(errno.errorcode[e.errnum], flush=True)
    except AssertionError:
        print("other data", flush=True)
' "$(uri "${VM_HOST:-a}" "${VM_CLIENT:-vm}")" "$LAB_RUN/array" "$@"
}

# writes BYTE BLOCK - the statement for 4 KiB full of it, at so many times 4 KiB.
writes() {
    echo "h.pwrite(bytes([$1]) * 4096, $2 * 4096)"
}

# slow_burst MS COUNT - a's VM sends so many writes at once, from 8 MiB on, which take so
# long on any host.  Fails unless they complete within twelve times that, and can be read back.
slow_burst() {
    local status
    array rule name=burst op=write lba=16384-32767 hold=before "for=$1" >/dev/null
    nbd_python '
import nbd, os, sys, time
h = nbd.NBD()
h.connect_unix(sys.argv[1])
blocks = {(8 << 20) + 8192 * n: os.urandom(4096) for n in range(int(sys.argv[3]))}
cookies = [h.aio_pwrite(data, at) for at, data in blocks.items()]
end = time.time() + 12 * int(sys.argv[2]) / 1000
while h.aio_in_flight() and time.time() < end:
    h.poll(100)
assert not h.aio_in_flight(), f"{h.aio_in_flight()} writes are left"
assert all(map(h.aio_command_completed, cookies))
assert all(h.pread(4096, at) == data for at, data in blocks.items())' "$(socket a vm)" "$@"
    status=$?
    array forget burst >/dev/null
    return $status
}

# array_is_proven HOST WORD - the host has a result of detourctl prove with that finding.
array_is_proven() {
    printf 'DETOUR\ttest array\t1\tfit\t2026-12-30\t%s\n' "$2" >"$LAB_DIR/$1/state/arrays"
}
