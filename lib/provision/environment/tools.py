"""Messages, child processes and the cache, for the programs that build environments.

environment_call.c sends these modules to a Python on the user's machine or on a host. They use
only the standard library of Python 3.8. Each line of output is a JSON object with one of the keys
info, warning, error and reply.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Callable

MARK = ".dstrain-owned-environment"
COMPLETE = "complete.json"
UNUSED_DAYS = 30
REMINDER_S = 20
OLDEST_UV = (0, 6, 17)  # reads and writes pylock.toml
OLDEST_BUILDING_UV = (0, 9, 0)  # knows all build settings
INDEX_ADVICE = (
    "; each package comes from the first index that has it, extra ones first; if you trust all "
    "the indexes, export UV_INDEX_STRATEGY=unsafe-best-match or set index-strategy in uv.toml"
)
USERINFO = re.compile(r"(https?://)[^/\s\"']+@")
PROGRESS = re.compile(r"(Downloading|Downloaded|Building|Installed) ")

held_locks: set[int] = set()
output_lock = threading.Lock()


class Failure(Exception):
    """An error whose text is shown to the user."""


def redact(text: str) -> str:
    return USERINFO.sub(r"\1", text)


def emit(kind: str, value: object) -> None:
    with output_lock:
        print(json.dumps({kind: redact(value) if isinstance(value, str) else value}), flush=True)


def digest_of(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def describe_file(path: Path) -> dict[str, Any]:
    """Returns what the orchestrator needs to upload a file."""
    digest = hashlib.sha256()
    with path.open("rb") as file:
        for block in iter(lambda: file.read(1 << 20), b""):
            digest.update(block)
    return {"path": str(path), "digest": digest.hexdigest(), "bytes": path.stat().st_size}


def show_bytes(count: float) -> str:
    for unit, size in (("GiB", 1 << 30), ("MiB", 1 << 20)):
        if count >= size:
            return f"{count / size:.1f} {unit}"
    return f"{count / 1024:.1f} KiB"


def plural(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def summarise(lines: list[str]) -> str:
    """Joins the error message of uv or pip into one line."""
    starts = [i for i, line in enumerate(lines) if re.match("error|ERROR|\u00d7", line)]
    text = " ".join(lines[starts[0] if starts else -5 :])
    text = re.sub(r"^(error|ERROR): ", "", " ".join(re.sub("[^ -~]", " ", text).split()))
    text, advice = redact(text), ""
    if "--index-strategy" in text:  # users cannot pass the flag that uv recommends
        text, advice = re.split(r"\.? (?:hint: |A compatible version)", text)[0], INDEX_ADVICE
    return (text if len(text) <= 600 else f"{text[:350]} ... {text[-250:]}") + advice


def run(argv: Sequence[object], cwd: object = None, show: bool = False, **variables: str) -> str:
    """Returns a program's stdout, or its stderr if that is empty. `show` reports its progress."""
    try:
        child = subprocess.Popen(
            [str(word) for word in argv],
            cwd=str(cwd) if cwd else None,
            env={**os.environ, "NO_COLOR": "1", "GIT_TERMINAL_PROMPT": "0", **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
            pass_fds=tuple(held_locks) if show else (),  # in case the child outlives us
        )
    except OSError as error:
        raise Failure(f"cannot start '{argv[0]}': {error.strerror}") from None
    lines: list[str] = []

    def read_errors() -> None:
        for line in child.stderr or ():
            lines.append(line.strip())
            if show and PROGRESS.match(lines[-1]):
                emit("info", lines[-1][0].lower() + lines[-1][1:])

    reader = threading.Thread(target=read_errors, daemon=True)
    reader.start()
    output = child.stdout.read() if child.stdout else ""
    reader.join()
    if child.wait() != 0:
        raise Failure(summarise(lines) or f"'{argv[0]}' exited with status {child.returncode}")
    return output or "\n".join(lines)


def attempt(argv: Sequence[object], cwd: object = None) -> str:
    """Like run, but returns an empty string if the program fails."""
    try:
        return run(argv, cwd).strip()
    except Failure:
        return ""


def find_uv(oldest: tuple[int, ...] = OLDEST_UV) -> str | None:
    """Also looks where uv's installers put it, which a non-interactive shell may not search."""
    for directory in (*os.get_exec_path(), "~/.local/bin", "~/.cargo/bin"):
        uv = shutil.which("uv", path=os.path.abspath(os.path.expanduser(directory)))
        version = re.match(r"uv (\d+)\.(\d+)\.(\d+)", attempt([uv, "--version"])) if uv else None
        if version and tuple(map(int, version.groups())) >= oldest:
            return uv
    return None


def cache_root() -> Path:
    return Path(sys.argv[1], "environments")


def uploads() -> Path:
    return Path(sys.argv[1], "data")


def entry_path(key: object) -> Path:
    return cache_root() / digest_of(key)[:16]


def remove_entry(path: Path) -> None:
    """The counterpart of owned_remove. The mark goes last, so that an interruption is harmless."""
    if not (path / MARK).exists() or path.is_symlink():
        return
    mounts = Path("/proc/self/mountinfo").read_text(errors="replace").replace("\\040", " ")
    if f" {path.resolve()}/" in mounts or f" {path.resolve()} " in mounts:
        raise OSError(f"cannot remove '{path}', because it contains a mount point")
    (path / COMPLETE).unlink(missing_ok=True)
    children = [child for child in path.iterdir() if child.is_dir() and not child.is_symlink()]
    for owned in (*children, path):
        shutil.rmtree(owned)


@contextlib.contextmanager
def locked(path: Path, waiting: str = "") -> Iterator[None]:
    """Holds a lock file, whose modification time records its last use."""
    with path.open("a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if waiting:
                emit("info", waiting)
            fcntl.flock(file, fcntl.LOCK_EX)
        os.utime(path)
        held_locks.add(file.fileno())
        try:
            yield
        finally:
            held_locks.discard(file.fileno())


def cached(key: object, fill: Callable[[Path], Any], waiting: str = "") -> Any:
    """Returns the result of fill(directory), which is called only once for each key."""
    path = entry_path(key)
    cache_root().mkdir(parents=True, exist_ok=True)
    with locked(path.with_suffix(".lock"), "" if (path / COMPLETE).exists() else waiting):
        with contextlib.suppress(FileNotFoundError, ValueError):
            return json.loads((path / COMPLETE).read_text())
        remove_entry(path)
        path.mkdir(exist_ok=True)
        (path / MARK).touch()
        try:
            result = fill(path)
        except BaseException:
            remove_entry(path)
            raise
        (path / COMPLETE).write_text(json.dumps(result))
        return result


def is_in_use(path: Path) -> bool:
    for variables in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if os.fsencode(path) in variables.read_bytes():
                return True
    return False


def remove_unused() -> None:
    """Removes the entries that no run has used for UNUSED_DAYS, with their uploaded files."""
    limit = time.time() - UNUSED_DAYS * 86400
    for lock in cache_root().glob("*.lock"):
        path = lock.with_suffix("")
        with contextlib.suppress(OSError), lock.open("r+") as file:
            if lock.stat().st_mtime > limit or not (path / MARK).exists():
                continue
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if lock.stat().st_mtime > limit or is_in_use(path):
                continue
            for link in path.glob("*.whl"):
                if link.resolve().parent == uploads().resolve():
                    link.resolve().unlink(missing_ok=True)
            remove_entry(path)


def exit_with_orchestrator() -> None:
    """The orchestrator keeps our stdin open until it has the reply or is interrupted."""
    while os.read(0, 4096):
        pass
    if os.getpgrp() == os.getpid():
        os.killpg(0, signal.SIGKILL)
    os._exit(1)


def remind() -> None:
    started = time.monotonic()
    while True:
        time.sleep(REMINDER_S)
        emit("info", f"still preparing the environment ({time.monotonic() - started:.0f} s)")


def serve(handler: Callable[[dict[str, Any]], dict[str, Any]], request: dict[str, Any]) -> None:
    os.umask(0o077)
    with contextlib.suppress(OSError):
        os.setpgid(0, 0)
    for target in (exit_with_orchestrator, remind):
        threading.Thread(target=target, daemon=True).start()
    try:
        reply = handler(request)
        if not request.get("dry"):
            remove_unused()
        emit("reply", reply)
    except (Failure, OSError) as error:
        emit("error", str(error))
