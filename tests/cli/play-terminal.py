# SPDX-License-Identifier: BSD-3-Clause
"""play-terminal.py TMPDIR COMMAND...: types into make play, and prints TAP."""
import os
import pty
import re
import select
import signal
import sys
import termios
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

TMPDIR = sys.argv[1]
PATIENCE_S = 120
results: list[bool] = []


def check(name: str, passed: object, detail: object = "") -> None:
    results.append(bool(passed))
    print(f"{'ok' if passed else 'not ok'} {len(results)} - {name}", flush=True)
    if not passed:
        print("".join(f"# {line}\n" for line in str(detail).splitlines()), end="")


def eventually(condition: Callable[[], object]) -> bool:
    end = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(0.2)
    return True


class Terminal:
    def __init__(self) -> None:
        self.pid, self.fd = pty.fork()
        if self.pid == 0:
            for number in signal.SIGINT, signal.SIGHUP, signal.SIGPIPE:
                signal.signal(number, signal.SIG_DFL)
            os.execvp(sys.argv[2], sys.argv[2:])
        self.banner = self.read()
        self.pages = re.findall(r"http://127\.0\.0\.1:\d+/", self.banner)
        if len(self.pages) != 3:
            check("it starts, and names three pages", False, self.banner)
            sys.exit(1)

    def read(self) -> str:
        """Up to the next prompt, or to the end."""
        text = ""
        while not text.endswith("play> ") and select.select([self.fd], [], [], PATIENCE_S)[0]:
            try:
                text += os.read(self.fd, 4096).decode(errors="replace")
            except OSError:
                break
        return text

    def type(self, line: str) -> str:
        os.write(self.fd, line.encode() + b"\r")
        return self.read()

    def expect(self, name: str, line: str, pattern: str) -> None:
        text = self.type(line)
        check(name, re.search(pattern, text), text)

    def interrupts(self, line: str) -> None:
        os.write(self.fd, line.encode() + b"\r")
        eventually(lambda: termios.tcgetattr(self.fd)[6][termios.VINTR] != b"\x03")
        os.write(self.fd, b"\x03")
        text = self.read()
        check(f"Ctrl-C ends only {line}", text.endswith("play> "), text)

    def reaches(self, name: str, line: str, routes: str) -> None:
        """On a busy machine the prompt can return before the route has changed."""
        texts = [self.type(line)]

        def has_routes() -> bool:
            if re.search(rf"\[{routes}\] play> $", texts[-1]):
                return True
            texts.append(self.type("wait 1"))
            return False

        check(name, eventually(has_routes), "".join(texts))


def fetch(url: str) -> str:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as page:
            return str(page.read().decode())
    except OSError as error:
        return str(error)


def leftovers() -> list[str]:
    """Files, and processes that have inherited this test's TMPDIR."""
    found = os.listdir(TMPDIR)
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if f"TMPDIR={TMPDIR}\0".encode() in (process / "environ").read_bytes():
                found.append((process / "cmdline").read_text())
        except OSError:
            pass
    return found


def check_nothing_is_left(how: str) -> None:
    check(f"{how} leaves no file or process", eventually(lambda: not leftovers()), leftovers())


t = Terminal()
check("its files and processes can be seen", len(leftovers()) > 10, leftovers())
t.expect("a mistyped fault gets the usage", "cut d path", r"Usage:\s+cut HOST path")
t.reaches("a host without paths is redirected", "cut a path", r"a: through [bc], .*")
t.expect("the fault's pause is shown", "pauses", r"cut a path +(?!0\.0)\d+\.\d\d s")
t.expect("detourctl runs on that host", "a detourctl status", "All paths down")
check("another host's page shows it", eventually(lambda: "All paths down" in fetch(t.pages[2])), fetch(t.pages[2]))
for command in "init", "check", "--json accept x":
    t.expect(f"{command} is kept from this machine", f"a detourctl {command}", "left out")
t.interrupts("wait 9999")
t.interrupts("a detourctl events --follow")
t.type("cut a network 1")
t.reaches("it survives a network and a peer", "cut b power", r"a: through c, b: off, c: local")
t.type("cut c path")
t.expect("the hosts that respond suspect the array", "a detourctl status", r"every host that responds \(b does not\)")
t.expect("the end of a freeze shows its length", "restore c", r"longest pause: a [1-9]\d+\.\d\d s")
t.type("cut a power")
t.reaches("all hosts return", "restore", r"a: local, b: local, c: local")
t.expect("an incident outlasts a power cut", "a detourctl events", r"incident: interrupted: .*lasted at least")
t.type("lose a path 1")
check("a path that completes nothing is shown so",
      eventually(lambda: re.search(r"3260 \S*stalled", t.type("a detourctl paths"))))
t.type("restore")
t.reaches("links that lose commands cause a failover", "lose b path", r".*b: through [ac], .*")
t.expect("the data is verified at the end", "quit", "play: ok, 0 errors, 0 mismatches")
check("make succeeds", os.waitpid(t.pid, 0)[1] == 0)
check_nothing_is_left("quit")

t = Terminal()
os.write(t.fd, b"\x03")
check_nothing_is_left("Ctrl-C")

t = Terminal()
os.close(t.fd)
check_nothing_is_left("a closed terminal")

print(f"1..{len(results)}")
sys.exit(not all(results))
