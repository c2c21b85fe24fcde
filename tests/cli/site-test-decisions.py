# SPDX-License-Identifier: BSD-3-Clause
"""site-test-decisions.py DIRECTORY: it has the file "loaded", which blockcheck has written."""
import os
import sys
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from site_test import agent, changes, hosts, instance, plugins, report, spare, steps, watch
from site_test.spare import MIB
from site_test.system import Json, Problem, run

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
        self.assertEqual([keys[k] for k in ("io_timeout", "queue_limit", "readonly", "reconnect")], ["3s", "0s", "no", "yes"])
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

    def test_a_step_that_has_begun_is_not_called_not_run(self) -> None:
        first, second = steps.Step("", "first", steps.Test.quiet), steps.Step("", "second", steps.Test.quiet)
        test = mock.Mock(hosts=[], **{"rest.side_effect": Problem("interrupted")})
        self.assertRaises(Problem, steps.Test.take, test, first)
        self.assertRegex(report.table([first, second], "h1"), "first +stopped\nsecond +not run")

    def test_a_node_of_proxmox_is_reached_by_its_address_and_its_own_key(self) -> None:
        (DIR / "nodes/n2").mkdir(parents=True)
        (DIR / "nodes/n2/ssh_known_hosts").touch()
        (DIR / ".members").write_text('{"nodelist": {"n2": {"ip": "192.0.2.2"}, "n3": {"online": 0}}}')
        words = hosts.destination("n2", DIR)
        self.assertEqual(words[-1], "root@192.0.2.2")
        self.assertLessEqual({"-oHostKeyAlias=n2", f"-oUserKnownHostsFile={DIR}/nodes/n2/ssh_known_hosts"}, set(words))
        self.assertEqual(hosts.destination("n3", DIR), ["root@n3"])
        self.assertEqual(hosts.destination("n2", DIR / "missing"), ["root@n2"])

    def test_a_login_that_hangs_is_reported_and_ended(self) -> None:
        host = hosts.Host("h2", ["sh", "-c", "sleep 600"])
        with mock.patch.object(hosts, "LOGIN_S", 0.1):
            self.assertRaisesRegex(Problem, "h2: the login did not complete", host.call, "hello")
        hosts.finish([host])
        self.assertLess(host.process.wait(30), 0)


def status(phase: str = "local", paths: str = "good good", **changed: Json | list[Json]) -> Json:
    """Of a plugin with an old pause of 90 s, and an old error."""
    result: Json = {
        "lun": "data",
        "pid": 7,
        "route": {"phase": phase, "reason": "a reason", "peer": "h2", "changes": int(phase != "local")},
        "lun_status": {
            "verdict": {"state": "good" if "good" in paths else "lost"},
            "probe": {"stuck": 0},
            "paths": [{"state": state} for state in paths.split()],
        },
        "queue": {"stall_ms": 0, "longest_stall_ms": 90000},
        "errors": {"count": 1, "operation": "write", "error": "EIO"},
        "incidents": [{"time": 5, "longest_wait_ms": 90000}],
        "latency": [{"count": 2, "buckets": [[1000, 1], [1000000, 1], [5000000, 1]]}],
    }
    return result | changed


def watched(*later: Json) -> watch.Watch:
    result = watch.Watch()
    for each in status(), *later:
        result.update("h1", {"plugin-data-main": plugins.sample(each, 10)})
    return result


class RealLuns(unittest.TestCase):
    def row(self, *later: Json) -> str:
        return " ".join(report.luns_table(watched(*later), []).splitlines()[1].split())

    def test_earlier_trouble_does_not_count(self) -> None:
        self.assertEqual((watched().failure(), watched().disturbance(), watched().missed_failover(["h1"])), ("", "", ""))
        self.assertEqual(self.row(), "h1 data no I/O local 0")

    def test_a_row_has_the_pause_and_the_route_of_a_failover(self) -> None:
        failover = status("redirected", incidents=[{"time": 11, "longest_wait_ms": 1200}])
        self.assertEqual(self.row(failover, status()), "h1 data 1.2 s through h2 0")

    def test_a_pause_between_two_samples_shows_in_the_histogram(self) -> None:
        latency = [{"count": 4, "buckets": [[1000, 2], [1000000, 2], [5000000, 3]]}]
        self.assertEqual(self.row(status(latency=latency)), "h1 data under 5.0 s local 0")

    def test_an_error_a_long_wait_and_a_restart_fail(self) -> None:
        for later in (
            status(errors={"count": 2}),
            status("queueing", queue={"stall_ms": 62000, "longest_stall_ms": 90000}),
            status(incidents=[{"time": 11, "longest_wait_ms": 62000}]),
            status() | {"pid": 8},
        ):
            self.assertIn("LUN data on h1", watched(later).failure())

    def test_an_idle_lun_must_fail_over_too(self) -> None:
        for later in status("queueing"), status("local", "failed failed"):
            self.assertIn("LUN data on h1 did not fail over", watched(later).missed_failover(["h1"]))
        self.assertEqual(watched(status("redirected", "failed failed")).missed_failover(["h1"]), "")

    def test_a_new_route_or_a_stall_is_a_disturbance(self) -> None:
        for later in status("redirected"), status(queue={"stall_ms": 5000, "longest_stall_ms": 90000}):
            self.assertIn("LUN data on h1", watched(later).disturbance())

    def test_a_fault_lasts_until_every_path_is_back(self) -> None:
        self.assertEqual(changes.lacking_paths({"p": 2}, {"p": status(paths="good failed")}), ["LUN data has 1 of its 2 paths"])
        self.assertEqual(changes.lacking_paths({"p": 1}, {"p": status(paths="good failed")}), [])

    def test_a_silent_plugin_shows_no_path_and_a_stopped_one_needs_none(self) -> None:
        (DIR / "plugin-data-main.sock").touch()
        former = {"plugin-data-main": 2, "plugin-data-vm7": 2}
        self.assertEqual(changes.lacking_paths(former, plugins.ask_all(DIR)), ["plugin-data-main does not answer"])

    def test_the_table_names_the_hosts_that_were_left_out(self) -> None:
        self.assertIn("h3, h4", report.luns_table(watched(), ["h3", "h4"]))


unittest.main()
