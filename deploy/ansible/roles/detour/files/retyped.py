#!/usr/bin/python3
# SPDX-License-Identifier: BSD-3-Clause
"""Lists the role's values that YAML reads as something other than what was typed.

Usage: retyped.py SOURCE...    inventory files and directories, or the playbook

YAML reads 010 as 8, 1.10 as 1.1, and the name no as false.  After parsing, that
cannot be seen any more, so this reads the files again.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import yaml  # type: ignore

NAMES = ("detour_name", "detour_cluster", "hosts")


def files(source: Path) -> Iterator[Path]:
    tops = [source] if source.is_dir() else [
        source, source.parent / "group_vars", source.parent / "host_vars"]
    for top in tops:
        for path in [top, *sorted(top.rglob("*"))] if top.is_dir() else [top]:
            if path.is_file() and path.suffix in ("", ".yml", ".yaml"):
                yield path


def is_retyped(node: yaml.ScalarNode, is_name: bool) -> bool:
    kind = node.tag.rpartition(":")[2]
    if kind in ("int", "float"):
        return bool(str(yaml.safe_load(node.value)) != node.value)
    return is_name and kind == "bool"


def retyped(node: yaml.Node, ours: bool, is_name: bool, seen: set[int]) -> Iterator[yaml.Node]:
    if id(node) in seen:
        return
    seen.add(id(node))
    if isinstance(node, yaml.ScalarNode) and ours and is_retyped(node, is_name):
        yield node
    elif isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from retyped(item, ours, is_name, seen)
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield from retyped(key, ours, True, seen)
            yield from retyped(value, ours or str(key.value).startswith("detour_"),
                               key.value in NAMES, seen)


def main() -> int:
    found = False
    for path in sorted({path for source in sys.argv[1:] for path in files(Path(source))}):
        try:
            tree = yaml.compose(path.read_bytes(), Loader=yaml.SafeLoader)
        except (OSError, yaml.YAMLError):
            continue  # INI, a script, or a file that Ansible does not read either
        for node in retyped(tree, False, False, set()):
            print(f"{path}:{node.start_mark.line + 1}: YAML reads {node.value} as "
                  f"{yaml.safe_load(node.value)}: put it in quotes", file=sys.stderr)
            found = True
    return found


if __name__ == "__main__":
    sys.exit(main())
