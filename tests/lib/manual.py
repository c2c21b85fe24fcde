# SPDX-License-Identifier: BSD-3-Clause
"""manual.py BUILD links|commands|names FILE...

Prints "FILE: WHAT" for each thing that a Markdown or POD file names and that
does not exist.  Run it from the top of the source tree.
"""
import functools
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

PRODUCT = ["common", "ctl", "deploy", "device", "health", "lun", "plugin", "proxy"]
BUILT = ["detourctl", "detour-proxy", "detour-health", "detour-device"]
SCRIPTS = ["detour-pki", "detour-move-vm", "check_detour"]
WITH_COMMANDS = ["detourctl", "detour-pki"]
# Settings of multipath, LVM, NVMe, Linux and Pacemaker.
FOREIGN = {
    "attr_model", "dirty_ratio", "fence_mpath", "fence_scsi", "path_checker",
    "pcmk_host_list", "polling_interval", "resv_enable", "search_for_devnames",
    "user_friendly_names",
}


def code(text: str) -> list[str]:
    """The lines of code blocks, with continuations joined, and all code spans."""
    text = text.replace("\\\n", "")
    fenced = "".join(re.findall(r"^```\w*\n(.*?)^```", text, re.M | re.S))
    prose = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
    indent = " " if "=head1" in text else "    "
    spans = re.findall(r"`([^`]+)`|C<([^<>]+)>", prose)
    return (
        fenced.splitlines()
        + [line.strip() for line in prose.splitlines() if line.startswith(indent)]
        + [" ".join((a or b).split()) for a, b in spans]
    )


def anchors(page: Path) -> set[str]:
    """As GitHub derives them from the headings."""
    return {
        re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        for heading in re.findall(r"^#+ (.*)", page.read_text(), re.M)
    }


def links(page: Path, text: str) -> Iterator[str]:
    for link in re.findall(r"\]\((?!\w+:)([^)\s]+)\)", text):
        name, _, anchor = link.partition("#")
        target = page.parent / name if name else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield link
    for path in re.findall(r"[`<]((?:docs|tests|deploy)/[\w./-]+)[`>]", text):
        if not Path(path).exists():
            yield path
    for name, section in re.findall(r"([\w.-]*detour[\w.-]*)\((\d)\)", text):
        if not any(any(Path(d).rglob(f"{name}.{section}.pod")) for d in PRODUCT + ["docs"]):
            yield f"{name}({section})"


@functools.cache
def usage(program: str) -> str:
    path = Path(sys.argv[1] if program in BUILT else "deploy", program)
    return subprocess.run(
        [path, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ).stdout


def arguments(program: str, words: list[str]) -> Iterator[str]:
    """The options and the command among words that program does not have."""
    text = usage(program)
    wants_command = program in WITH_COMMANDS
    is_value = False
    for word in words:
        if re.fullmatch(r"--?[a-zA-Z][a-z-]*", word):
            if not re.search(rf"(?<![\w-]){word}(?![\w-])", text):
                yield word
            is_value = bool(re.search(rf"(?<![\w-]){word}(, --[a-z]+)? [A-Z]", text))
        elif is_value:
            is_value = False
        elif wants_command and re.fullmatch(r"[a-z][a-z-]*", word):
            wants_command = False
            if not re.search(rf"^  {word}\b", text, re.M):
                yield word


def commands(_page: Path, text: str) -> Iterator[str]:
    makefiles = ["Makefile", "tests/tests.mk", "tests/sim/sim.mk", "deploy/install.mk"]
    rules = re.findall(r"^([a-z][\w -]*):", "".join(Path(m).read_text() for m in makefiles), re.M)
    targets = " ".join(rules).split()
    programs = "|".join(BUILT + SCRIPTS)
    for line in code(text):
        if "systemctl" in line or "journalctl" in line:
            continue  # there the names are units
        for program, rest in re.findall(rf"(?:^|[\s=/])({programs}) ([^|&;#>]*)", line):
            for word in arguments(program, rest.split()):
                yield f"{program} {word}"
        for target in re.findall(r"(?:^|&& )make ([a-z-]+)", line):
            if target not in targets:
                yield f"make {target}"


@functools.cache
def product_words() -> set[str]:
    files = (f for d in PRODUCT for f in Path(d).rglob("*") if f.is_file() and f.suffix != ".pod")
    return {w for f in files for w in re.findall(r"\w+", f.read_text(errors="replace"))}


def names(_page: Path, text: str) -> Iterator[str]:
    table = Path("common/config/config_read.c").read_text()
    keys = set(re.findall(r'(?:\{"|name = "|LUN_[A-Z]+\(|NAMED\([\w ]+, )([a-z_]+)', table))
    used = set(re.findall(r"`([a-z_]+) = [^`]*`", text))
    used.update(re.findall(r"C<([a-z_]+) = ", text))
    section = r"^ +\[(?:cluster|self|health|host \S+|lun \S+)\]\n((?: +\w+ = .*\n)+)"
    for body in re.findall(section, text, re.M):
        used.update(re.findall(r"^ +(\w+) = ", body, re.M))
    yield from sorted(used - keys - FOREIGN)
    words = set(re.findall(r"[`<.]([a-z][a-z0-9]*(?:_[a-z0-9]+)+)[`>]", text))
    yield from sorted(words - product_words() - FOREIGN)


def main() -> None:
    check = {"links": links, "commands": commands, "names": names}[sys.argv[2]]
    for page in map(Path, sys.argv[3:]):
        for fault in check(page, page.read_text()):
            print(f"{page}: {fault}")


main()
