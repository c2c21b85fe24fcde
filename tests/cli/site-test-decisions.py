# SPDX-License-Identifier: BSD-3-Clause
"""site-test-decisions.py DIRECTORY: it has the file "loaded", which blockcheck has written."""
import os
import sys
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from site_test import agent, changes, instance, spare, steps
from site_test.spare import MIB
from site_test.system import Problem, run

DIR = Path(sys.argv.pop())
LOADED = (DIR / "loaded").read_bytes()


class File(spare.Spare):
    """A LUN that a load has used, with one more byte of data."""

    def __init__(self, size: int, data_at: int | None = None) -> None:
        self.device, self.size, self.block_size = DIR / "lun", size, 512
        with self.device.open("wb") as file:
            file.write(LOADED[: 2 * MIB])
            file.truncate(size)
            if data_at is not None:
                file.seek(data_at)
                file.write(b"x")

    @contextmanager
    def opened(self, mode: int) -> Iterator[int]:
        fd = os.open(self.device, mode)
        yield fd
        os.close(fd)


class Data(unittest.TestCase):
    def test_an_interrupted_test_leaves_no_data(self) -> None:
        self.assertIn(spare.STAMP, LOADED)
        self.assertIsNone(File(32 * MIB).first_data())

    def test_one_byte_near_either_end_is_data(self) -> None:
        size = 100 * MIB + 512
        for at in 0, 3 * MIB + 511, 32 * MIB - 1, size - 31 * MIB, size - 1:
            self.assertEqual(File(size, at).first_data(), at // 512 * 512)

    def test_samples_cover_a_large_lun(self) -> None:
        offsets = spare.chunks_to_examine(1 << 40)
        self.assertLess(max(b - a for a, b in zip(offsets, offsets[1:])), 5 << 30)
        self.assertLessEqual(set(spare.LOADS), set(offsets))

    def test_stamps_outside_the_loads_are_data(self) -> None:
        self.assertIsNotNone(spare.foreign_block(LOADED[MIB : 2 * MIB], 20 * MIB, 512))

    def test_erasing_spares_a_new_user(self) -> None:
        lun = File(32 * MIB, 5 * MIB)
        self.assertEqual(lun.erase_loads(), 5 * MIB)
        self.assertEqual(lun.device.read_bytes().replace(b"\0", b""), b"x")


class Decisions(unittest.TestCase):
    def test_spellings_of_one_wwid(self) -> None:
        self.assertTrue(spare.same_identity("naa.600A098038303634", "3600a098038303634"))
        self.assertFalse(spare.same_identity("naa.600a098038303635", "3600a098038303634"))
        self.assertFalse(spare.same_identity("", "3600a098038303634"))

    def test_the_second_detour_shares_no_port_directory_or_key(self) -> None:
        (DIR / "installed").write_text(
            "[cluster]\nname = production\nnumber = 4000\n"
            + "".join(f"[host h{n}]\nnumber = {n}\naddress = 127.0.0.{n}, ::{n}\n" for n in (1, 2, 3))
            + '[self]\nhost = h1\nca = "/a # b/ca"\ncert = /cert\nkey = /key\n'
            + "[lun data]\ndevice = /dev/mapper/data\nio_timeout = 3s\nqueue_limit = 1m\nreadonly = yes\n"
            + "failback_after = 15m\nfailback_max = 30m\n"
        )
        installed = instance.parse_config(run("detourctl", "--config", DIR / "installed", "config"))
        lun = instance.lun_settings(installed) | {"device": "/dev/mapper/spare"}
        (DIR / "second").write_text(instance.config_text(installed, ["h1", "h3"], 10812, lun))
        second = instance.parse_config(run("detourctl", "--config", DIR / "second", "config"))
        self.assertEqual(list(instance.sections(second, "host")), ["h1", "h3"])
        self.assertEqual(second["host h3"], installed["host h3"] | {"port": "10812"})
        self.assertEqual(second["self"]["ca"], '"/a # b/ca"')
        for section, key in ("cluster", "number"), ("self", "rundir"), ("self", "statedir"):
            self.assertNotEqual(second[section][key], installed[section][key])
        (keys,) = instance.sections(second, "lun").values()
        self.assertEqual([keys[k] for k in ("io_timeout", "queue_limit", "readonly", "reconnect")], ["3s", "0s", "no", "no"])
        self.assertEqual(keys["failback_after"], "10s")
        self.assertTrue(instance.is_own_key("de707a0003000001", installed, ["h1", "h3"]))
        self.assertFalse(instance.is_own_key("de707a0002000001", installed, ["h1", "h3"]))
        self.assertFalse(instance.is_own_key("de70fa0003000001", installed, ["h1", "h3"]))

    def test_paths_are_restored_without_a_writable_directory(self) -> None:
        with mock.patch("tempfile.tempdir", str(DIR / "missing")):
            self.assertRaisesRegex(Problem, "status 3: said", changes.Changes(restore="echo said; exit 3").restore_paths)

    def test_a_host_without_a_ready_peer_or_with_a_session_is_exposed(self) -> None:
        self.assertIn("no peer", agent.exposure([{"lun": "data", "peers": [{"state": "not ready"}]}]))
        self.assertIn("of h2", agent.exposure([{"luns": [{"sessions": [{"host": "h2"}]}]}]))
        self.assertEqual(agent.exposure([{"lun": "data", "peers": [{"state": "ready"}]}, {"luns": [{"sessions": []}]}]), "")

    def test_only_a_complete_run_of_the_load_passes(self) -> None:
        ok = "blockcheck: ok, 9 requests, 0 errors, longest stall 120 ms"
        self.assertEqual(steps.judge({"status": 0, "output": ok}, ""), 120)
        self.assertRaises(steps.Failure, steps.judge, {"status": 1, "output": "blockcheck: FAILED: 2 errors"}, "")
        for status, output in (0, ""), (-9, ok), (2, "blockcheck: FAILED: no memory"):
            self.assertRaises(Problem, steps.judge, {"status": status, "output": output}, "")


unittest.main()
