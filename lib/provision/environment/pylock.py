"""Reads and edits the pylock.toml files that uv writes. Python 3.8 has no TOML parser, but uv's
layout is regular: one [[packages]] table per package, and one line per file."""

from __future__ import annotations

import operator
import os
import re
from collections.abc import Iterable

TABLE = "[[packages]]\n"

PYPI_FILES = 'url = "https://files.pythonhosted.org/'
LINUX = {"sys_platform": "linux", "platform_system": "Linux", "os_name": "posix"}
COMPARISONS = {"==": operator.eq, "!=": operator.ne, "<": operator.lt, ">=": operator.ge}


def may_hold(condition: str, python: str) -> bool:
    """False if a comparison in a marker is false on every Linux host with this minor version."""
    found = re.fullmatch(r"\(?(\w+) (==|!=|<|>=) '([^']*)'\)?", condition)
    if found and found[1] in LINUX:
        return bool(COMPARISONS[found[2]](LINUX[found[1]], found[3]))
    if found and found[1] == "python_full_version" and re.fullmatch(r"3\.\d+(\.\*)?", found[3]):
        return bool(COMPARISONS[found[2]](int(python[2:]), int(found[3].split(".")[1])))
    return True


class Package:
    def __init__(self, text: str) -> None:
        self.text = text.rstrip() + "\n"
        if PYPI_FILES in text and not self.has("index") and not self.has("archive"):
            # With its index named, uv finds the files that it has cached for other projects.
            self.text = self.text.replace("\n", '\nindex = "https://pypi.org/simple"\n', 1)
        self.name = self.field("name")
        self.version = self.field("version")
        self.label = f"{self.name} {self.version}".strip()
        self.is_git = self.has("vcs")
        self.is_indexed = not (self.is_git or self.has("directory") or self.has("archive"))
        found = re.search(r'^directory = .*?path = "([^"]*)"', text, re.M)
        self.directory = found[1] if found else None
        self.is_editable = "editable = true" in text

    def has(self, key: str) -> bool:
        return f"\n{key} = " in f"\n{self.text}"

    def field(self, key: str) -> str:
        found = re.search(f'^{key} = "(.*)"$', self.text, re.M)
        return found[1] if found else ""

    def may_apply(self, python: str) -> bool:
        """uv writes markers in disjunctive normal form, and evaluates them exactly later."""
        clauses = self.field("marker").split(" or ")
        return any(all(may_hold(part, python) for part in each.split(" and ")) for each in clauses)

    def url(self) -> str | None:
        """Returns the URL of one of its files, or None if a host cannot download it."""
        found = re.search(r'url = "(https?://[^"]*)"', self.text)
        return found[1] if found and not self.is_git else None

    def download_bytes(self, machine: str) -> int:
        """Estimates the size of its wheel for a Linux host. PyTorch's index reports no sizes."""
        wheels = re.findall(rf'(?:linux[^"]*{machine}|-any)\.whl"[^}}]*?size = (\d+)', self.text)
        if not wheels and self.name == "torch" and "+" in self.version:
            return 200_000_000 if self.version.endswith("+cpu") else 3_000_000_000
        return max(map(int, wheels), default=0)


def packages(lock: str) -> list[Package]:
    return [Package(text) for text in lock.split(TABLE)[1:]]


def compose(chosen: Iterable[Package]) -> str:
    head = 'lock-version = "1.0"\ncreated-by = "uv"\n'
    tables = [f"\n{TABLE}{package.text}" for package in chosen]
    return head + ("".join(tables) or "packages = []\n")


def with_absolute_paths(lock: str, directory: object) -> str:
    def absolute(match: re.Match[str]) -> str:
        return f'path = "{os.path.normpath(os.path.join(str(directory), match[1]))}"'

    return re.sub(r'\bpath = "([^"]*)"', absolute, lock)
