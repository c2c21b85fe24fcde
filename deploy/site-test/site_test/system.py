# SPDX-License-Identifier: BSD-3-Clause
"""The test's own files, and running other programs."""
import json
import os
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

NAME = "detour-site-test"
HOME = Path(__file__).resolve().parent.parent  # of the program and blockcheck
RUN = Path("/run", NAME)

Json = dict[str, Any]


class Problem(Exception):
    """The test cannot begin or continue.  That says nothing about detour or the array."""


def say(text: str) -> None:
    """A closed terminal must not keep the result from its file."""
    with suppress(OSError):
        print(text, flush=True)


def attempt(*argv: object, timeout_s: float = 120) -> tuple[int, str]:
    """Returns the exit status and all output.  A program that is missing or late has status 255."""
    words = [str(word) for word in argv]
    # Not a pipe, which a background process of the user's command could keep open.
    # Not on a disk, because the paths must also be restored when that is full or read-only.
    with open(os.memfd_create("output"), "w+b") as output:
        try:
            status = subprocess.run(
                words, stdin=subprocess.DEVNULL, stdout=output, stderr=output, timeout=timeout_s
            ).returncode
        except subprocess.TimeoutExpired:
            return 255, f"{words[0]} did not finish within {timeout_s:.0f} s"
        except OSError as error:
            return 255, f"{words[0]}: {error.strerror}"
        output.seek(0)
        return status, output.read().decode(errors="replace").strip()


def run(*argv: object) -> str:
    """Returns the output, or raises Problem."""
    status, output = attempt(*argv)
    if status != 0:
        raise Problem(f"{argv[0]} failed: {output or f'exit status {status}'}")
    return output


def run_json(*argv: object, key: str = "") -> Any:
    """The object that the program prints, whatever its exit status; or that member of it."""
    output = attempt(*argv)[1]
    try:
        result = json.JSONDecoder().raw_decode(output, output.index("{"))[0]
        return result[key] if key else result
    except (ValueError, KeyError) as error:
        raise Problem(f"{' '.join(map(str, argv))} failed: {output}") from error


def attribute(path: Path) -> str:
    """A file of sysfs or proc, or "" if it cannot be read."""
    try:
        return path.read_text(errors="replace").strip()
    except OSError:
        return ""
