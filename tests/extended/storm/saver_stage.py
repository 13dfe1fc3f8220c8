"""A lab that runs saver.py, and the queries of that script's journal."""

from __future__ import annotations

import collections
import json
import shutil
import signal
import subprocess
from pathlib import Path

import saver
from small_disks import SmallCluster, SmallStage
from stage import cluster, send, wait_until

cluster.BOOT = cluster.BOOT.replace(
    "mount -c --bind home",
    f"mkdir {saver.SHARED}\nmount -c --bind ../../shared {saver.SHARED}\nmount -c --bind home",
)


class SharingCluster(SmallCluster):
    def start_hosts(self) -> None:
        (self.dir / "shared").mkdir()
        super().start_hosts()


class SaverStage(SmallStage):
    lab_type = SharingCluster

    def up(self) -> None:
        super().up()
        self.shared = self.lab.dir / "shared"
        self.project = self.dir / "project"
        self.project.mkdir(exist_ok=True)
        shutil.copy(saver.__file__, self.project)
        self.said.write_text("")

    def cache(self, host: str) -> Path:
        return self.disk(host) / ".cache/dstrain"

    def log(self, line: str) -> None:
        with open(self.said, "a") as said:
            said.write(f"== {line}\n")

    def start_saver(self, settings: dict[str, object], *words: object) -> None:
        (self.shared / "settings.json").write_text(json.dumps(settings))
        with open(self.said, "ab") as said:
            self.child = subprocess.Popen(
                self.command(*words),
                cwd=self.project,
                stdin=subprocess.DEVNULL,
                stdout=said,
                stderr=said,
                start_new_session=True,
            )

    def events(self, *names: str) -> list[list[dict]]:
        """Returns these events, grouped by attempt and epoch."""
        groups = collections.defaultdict(list)
        for row in self.records(self.shared):
            if row["event"] in names:
                groups[row["attempt"], row["epoch"]].append(row)
        return list(groups.values())

    def finished(self, name: str) -> list[dict]:
        """Returns the last rank's record of each load or save that all ranks have finished."""
        return [rows[-1] for rows in self.events(name) if len(rows) == rows[0]["world"]]

    def longest_gap_s(self) -> float:
        """Returns the longest pause within a save."""
        saves = self.events("writing", "saved")
        gaps = [b["time"] - a["time"] for rows in saves for a, b in zip(rows, rows[1:])]
        return max(gaps, default=0)

    def keep(self, number: int) -> Path:
        """Copies the logs and the run directory, and lists the files of the hosts."""
        place = self.dir.parent / f"round-{number}"
        shutil.rmtree(place, ignore_errors=True)
        place.mkdir()
        shutil.copy(self.said, place)
        with open(place / "files", "w") as files:
            for words in (  # both continue if a file vanishes
                ["cp", "-a", self.shared / "metrics.jsonl", place / "journal.jsonl"],
                ["cp", "-a", self.run_dir, place],
                ["find", *(f"{h}/home/.cache" for h in self.hosts), "-printf", r"%T@ %9s %p\n"],
            ):
                subprocess.run(
                    words, cwd=self.lab.dir / "hosts", stdout=files, stderr=files, check=False
                )
        return place

    def clear(self) -> None:
        """Leaves only the binary on the hosts."""

        def kill_all() -> bool:
            pids = self.ours()
            send(pids, signal.SIGKILL)
            return not pids

        self.child.kill()  # first, or it would restart the ranks
        self.child.wait()
        wait_until(kill_all, cluster.KILL_S, 0.1)
        super().clear()
        for host in self.hosts:
            for path in set(self.cache(host).glob("*")) - {self.cache(host) / "bin"}:
                shutil.rmtree(path, ignore_errors=True)
        for path in self.shared.iterdir():
            path.unlink()
        self.said.write_text("")
