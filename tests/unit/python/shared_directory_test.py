"""The watcher, and two shared directories that exchange files through a fake worker."""

import os
import pathlib
import queue
import shutil
import socket
import struct
import tempfile
import unittest
from unittest import mock

from dstrain._files import directory, hooks, transfer
from dstrain._files.directory import Entry, SharedDirectory
from dstrain._files.rules import HOLD, SEND, SKIP, Rules
from dstrain._files.watch import Watcher
from dstrain._group import channel
from dstrain._group.messages import HEAD, Mail

CHECKPOINT = b"PK\3\4" + bytes(range(256)) * 5000  # more than one message


class Worker:
    """The workers of two ranks. file_rules_test.c tests the real rules."""

    def __init__(self):
        self.notices = [queue.SimpleQueue(), queue.SimpleQueue()]
        self.tensors = {}
        self.classifications = 0

    def classify(self, body, limit, requested):
        self.classifications += 1
        strings = []
        while body:
            end = 4 + int.from_bytes(body[:4], "little")
            strings.append(os.fsdecode(body[4:end]))
            body = body[end:]
        for name in strings[1:]:
            path = pathlib.Path(strings[0], name)
            if "skipped" in name or ".dstrain-" in name:
                yield f"{SKIP}\n"
            elif path.is_file() and path.stat().st_size <= limit and b"KEY" in path.read_bytes():
                yield f"{SKIP}private key\n"
            else:
                yield f"{HOLD if 'ignored' in name and not requested else SEND}\n"


class Channel:
    """A channel to the fake worker, and its buffer."""

    def __init__(self, worker, rank):
        self.worker = worker
        self.rank = rank
        self.tensor = None

    def open(self):
        return Channel(self.worker, self.rank)

    def reserve(self, size):
        return self

    def put(self, offset, tensor):
        self.tensor = tensor.clone()

    def get(self, offset, tensor):
        tensor.copy_(self.tensor)

    def request(self, kind, body=b"", *, peer=0, number=0, size=0, total=0):
        if kind == channel.LAYOUT:
            return struct.pack("<5I", self.rank, 0, 0, 1, 0)
        if kind == channel.CLASSIFY:
            return "".join(self.worker.classify(body, size, total)).encode()
        if kind == channel.COLLECT:
            return self.worker.notices[self.rank].get()
        if kind == channel.POST:
            self.worker.notices[peer].put(HEAD.pack(self.rank, len(body)) + body)
        elif channel.TRANSFER.unpack(body)[0]:
            self.worker.tensors[number] = self.tensor
        else:
            self.tensor = self.worker.tensors.pop(number)
        return b""


def write(path, data=b"data"):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def fetch(path):
    """Asks for a placeholder's file as a hook does. Returns the reason for a failure, or ""."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.connect("\0" + os.readlink(path).removeprefix(hooks.PLACEHOLDER))
        sock.sendall(bytes(path))
        sock.shutdown(socket.SHUT_WR)
        return sock.recv(4096, socket.MSG_WAITALL).decode()


class Case(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.root)
        self.worker = Worker()

    def watch(self, root, since=float("inf")):
        watcher = Watcher(str(root), Rules(Channel(self.worker, 0), str(root)), since)
        if not watcher.polls:  # a user has few inotify instances
            self.addCleanup(os.close, watcher.inotify)
        return watcher


class WatcherTest(Case):
    def test_first_changes_are_the_files_since_the_start(self):
        write(self.root / "a/b")
        self.assertEqual(self.watch(self.root).changes(), {})
        self.assertEqual(set(self.watch(self.root, since=1).changes()), {"a", "a/b"})

    def test_events_and_polling_find_the_same_changes(self):
        for name in "same", "edited", "old/deep/file":
            write(self.root / name)
        watchers = [self.watch(self.root), self.watch(self.root)]
        watchers[1].polls = True
        write(self.root / "edited", b"longer")
        (self.root / "old").rename(self.root / "new")
        for watcher in watchers:
            changes = watcher.changes()
            self.assertEqual({name: c.existed for name, c in changes.items() if c.status}, {
                "edited": True, "new": False, "new/deep": False, "new/deep/file": False})
            self.assertEqual({name for name, c in changes.items() if not c.status},
                             {"old", "old/deep", "old/deep/file"})
            self.assertEqual(watcher.changes(), {})

    def test_skipped_directories_and_links_are_not_entered(self):
        write(self.root / "a/file")
        watcher = self.watch(self.root)
        write(self.root / "a/new/file")
        (self.root / "a").rename(self.root / "skipped")
        (self.root / "a").symlink_to("skipped")
        present = {name for name, change in watcher.changes().items() if change.status}
        self.assertEqual(present, {"a", "skipped"})

    def test_each_level_needs_one_request(self):
        for number in range(20):
            write(self.root / f"{number}/deep/file")
        self.watch(self.root)
        self.assertEqual(self.worker.classifications, 2)


class SharingTest(Case):
    """Rank 0 runs in the user's directory, and rank 1 in a copy."""

    def setUp(self):
        super().setUp()
        self.messages = []
        self.addCleanup(mock.patch.stopall)
        mock.patch.multiple(directory, warn=self.messages.append,
                            notify=self.messages.append).start()
        mock.patch.object(transfer, "QUIET_S", 0).start()
        self.home = self.root / "home"
        self.copy = self.root / "copy"
        write(self.home / "mine")
        for name in "mine", "old/1.pt", "old/2.pt":
            write(self.copy / name, CHECKPOINT)
        self.hosts = [SharedDirectory(Mail(Channel(self.worker, rank)), self.watch(root), rank == 1)
                      for rank, root in enumerate([self.home, self.copy])]

    def apply(self, rank, entries, defers=True):
        self.hosts[rank].apply([(1 - rank, entry) for entry in entries], defers)
        return self.hosts[rank].view()

    def barrier(self, defers=True, at_barrier=True):
        listings = self.listings = [host.announce(at_barrier) for host in self.hosts]
        for host in self.hosts:
            host.round += 1
        return [self.apply(rank, listings[1 - rank], defers) for rank in range(2)]

    def test_small_files_and_links_arrive_at_the_barrier_and_do_not_return(self):
        name = os.fsdecode(b"out/a b\n\xff")
        write(self.home / name)
        write(self.home / "empty", b"")
        os.chmod(self.home / name, 0o750)
        os.utime(self.home / name, ns=(5, 5))
        (self.home / "link").symlink_to(self.home / name)
        self.barrier()
        status = (self.copy / name).stat()
        self.assertEqual((status.st_mode & 0o777, status.st_mtime_ns), (0o750, 5))
        self.assertEqual(os.readlink(self.copy / "link"), name)
        self.assertEqual((self.copy / "empty").read_bytes(), b"")
        self.assertEqual(self.hosts[1].announce(), [])

    def test_changed_files_need_one_request(self):
        for number in range(20):
            write(self.home / str(number))
        self.worker.classifications = 0
        self.assertEqual(len(self.hosts[0].announce()), 20)
        self.assertEqual(self.hosts[0].announce(), [])
        self.assertEqual(self.worker.classifications, 1)

    def test_checkpoints_arrive_when_read_and_leave_no_placeholders(self):
        for name in "read", "unread", "deleted":
            write(self.copy / name, CHECKPOINT)
        self.barrier()
        (self.copy / "deleted").unlink()
        self.assertEqual([fetch(self.home / "read"), fetch(self.home / "deleted")], ["", ""])
        self.assertEqual((self.home / "read").read_bytes(), CHECKPOINT)
        self.hosts[0].close()
        self.assertEqual(set(os.listdir(self.home)), {".dstrain-received", "mine", "read"})

    def test_a_directory_of_several_hosts_gets_checkpoints_at_once(self):
        write(self.copy / "model", CHECKPOINT)
        self.barrier(defers=False)
        self.assertEqual((self.home / "model").read_bytes(), CHECKPOINT)

    def test_only_the_users_ignored_files_wait_for_a_reader(self):
        write(self.home / "ignored/a")
        write(self.copy / "ignored/b")
        self.barrier()
        self.assertTrue((self.home / "ignored/b").exists())
        self.assertEqual(fetch(self.copy / "ignored/a"), "")
        self.assertTrue((self.copy / "ignored/a").exists())

    def test_a_secret_is_not_announced_and_causes_one_warning(self):
        for data in b"KEY", b"new KEY":
            write(self.home / "account", data)
            self.assertEqual(self.hosts[0].announce(), [])
        self.assertEqual(len(self.messages), 1)
        self.assertIn("'account' with other hosts, because it is secret", self.messages[0])

    def test_a_large_or_late_secret_is_not_served(self):
        write(self.home / "large", bytes(directory.SEARCHED) + b"KEY")
        write(self.home / "ignored")
        self.barrier()
        write(self.home / "ignored", b"KEY")
        for name in "large", "ignored":
            self.assertEqual(fetch(self.copy / name), "it is secret (private key)")
            self.assertFalse((self.copy / name).exists())

    def test_an_unannounced_file_is_not_served(self):
        self.apply(0, [Entry("old/1.pt", directory.FILE)])
        self.assertEqual(os.listdir(self.home / "old"), [])

    def test_outside_and_skipped_names_are_not_accepted(self):
        for name in "../outside", str(self.root / "outside"), "skipped/a":
            self.apply(0, [Entry(name, directory.DIRECTORY),
                           Entry("link", directory.LINK, target=name)])
        self.assertEqual(os.listdir(self.home), ["mine"])
        self.assertFalse((self.root / "outside").exists())

    def test_the_users_file_is_neither_replaced_nor_deleted(self):
        write(self.copy / "mine", b"trained")
        aliases, _ = self.barrier()[0]
        alias = pathlib.Path(aliases[str(self.home / "mine")])
        self.assertEqual(alias.read_bytes(), b"trained")
        (self.copy / "mine").unlink()
        self.barrier()
        self.assertFalse(alias.exists())
        self.assertEqual((self.home / "mine").read_bytes(), b"data")

    def append(self, path, data):
        hooks.edits[str(path)] = True
        with path.open("ab") as file:
            file.write(data)

    def test_simultaneous_writers_keep_their_versions_until_one_overwrites(self):
        write(self.home / "file", b"0")
        write(self.copy / "file", b"1")
        self.assertEqual(self.barrier()[1][1], {str(self.copy / "file"): False})
        self.assertEqual((self.copy / "file").read_bytes(), b"1")
        write(self.home / "file", b"later")
        hooks.edits[str(self.home / "file")] = False
        self.assertEqual(self.barrier(defers=False), [({}, {})] * 2)
        self.assertEqual((self.copy / "file").read_bytes(), b"later")

    def test_identical_downloads_neither_conflict_nor_travel(self):
        for writers in [self.home, self.copy], [self.home], [self.copy]:
            for root in writers:
                write(root / "data", CHECKPOINT)
            self.assertEqual(self.barrier(), [({}, {})] * 2)
            self.assertTrue((self.home / "data").exists() and (self.copy / "data").exists())

    def test_appends_in_turn_add_up_and_simultaneous_appends_conflict(self):
        for root in self.copy, self.home:
            self.append(root / "rows", root.name.encode())
            self.barrier(defers=False)
        self.assertEqual((self.copy / "rows").read_bytes(), b"copyhome")
        for root in self.copy, self.home:
            self.append(root / "rows", b"the same row")
        self.assertEqual([list(view[1].values()) for view in self.barrier()], [[True]] * 2)

    def test_a_file_that_is_open_for_writing_is_not_replaced(self):
        with (self.copy / "file").open("w"):
            self.barrier()
            write(self.home / "file")
            self.assertEqual(self.barrier()[1][1], {str(self.copy / "file"): True})

    @mock.patch.object(directory, "STREAK_S", float("inf"))
    def test_growing_files_are_announced_again_only_after_a_read(self):
        for count in 5, 10:
            for _ in range(5):
                for path in self.copy / "rows", self.copy / "both.log", self.home / "both.log":
                    self.append(path, b".")
                self.barrier(at_barrier=False)
            self.assertEqual(self.listings, [[], []])
            self.assertEqual(fetch(self.home / "rows"), "")
            self.assertEqual((self.home / "rows").read_bytes(), b"." * count)

    def test_offered_files_can_be_read_replaced_and_removed(self):
        self.apply(0, self.hosts[1].offer(["old/1.pt", "old/2.pt", "absent", "../home/mine", ""]))
        self.assertEqual(fetch(self.home / "old/2.pt"), "")
        self.assertEqual((self.home / ".dstrain-received").read_text().split()[1:], ["old/2.pt"])
        (self.home / "old/1.pt").unlink()
        write(self.home / "old/2.pt", b"better")
        self.barrier(defers=False)
        self.assertEqual(os.listdir(self.copy / "old"), ["2.pt"])
        self.assertEqual((self.copy / "old/2.pt").read_bytes(), b"better")
