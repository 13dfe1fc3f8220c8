"""Builds a run's environment on a host, which may be the user's machine.

The reply has the `variables` that activate the environment, or else what the host `needs` from the
user's machine; the orchestrator then calls again with a record that supplies it.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import sys
from pathlib import Path
from typing import Any

import pylock
import sources
import tools

CONNECT_S = 5
MANYLINUX = (17, 28, *range(31, 41))  # the versions of glibc that uv can target
DESCRIBE = "import os, sys; print('%d.%d' % sys.version_info[:2], os.path.realpath(sys.executable))"
UNREACHABLE = re.compile(r"Failed to (fetch|download)(?! and build)|Request failed|status.* 40[13]")
NO_BUILD_DEPENDENCY = re.compile(r"Failed to \w+ requirements from|match-runtime|--find-links")
WSL = "/usr/lib/wsl/lib"  # has the driver under WSL 2, and is not in the PATH of an SSH session
GPU_FILES = ("/dev/nvidiactl", "/dev/nvhost-gpu", f"{WSL}/libcuda.so.1", "/dev/kfd")


class Needs(Exception):
    """Ends a call with a request to the user's machine."""


def query_gpus(field: str) -> str:
    program = shutil.which("nvidia-smi") or f"{WSL}/nvidia-smi"
    return str(tools.attempt([program, f"--query-gpu={field}", "--format=csv,noheader"]))


def detect_generation() -> str:
    """Names GPUs that only some builds of PyTorch have kernels for. No build has both kinds."""
    found = [*map(float, re.findall(r"\d+\.\d", query_gpus("compute_cap")))]  # none on old drivers
    if max(found, default=0) >= 10:
        return "-blackwell"
    return "-legacy" if min(found, default=7.5) < 7.5 else ""


def detect_variant() -> str:
    chosen = os.environ.get("UV_TORCH_BACKEND", "auto")
    if chosen != "auto" and re.fullmatch(r"[\w.]+", chosen):
        return chosen
    driver = sources.read(Path("/sys/module/nvidia/version")) or query_gpus("driver_version")
    found = re.match(r"\d+(\.\d+)+", driver)
    if found:
        return f"nvidia-{found[0]}{detect_generation()}"
    found = re.search(r"gfx(?!000)\w+", tools.attempt(["rocm_agent_enumerator"]))
    return f"amd-{found[0]}" if found else "cpu"


def detect_platform() -> str:
    with contextlib.suppress(ValueError, OSError, IndexError):
        minor = int((os.confstr("CS_GNU_LIBC_VERSION") or "").split(".")[1])
        return f"{os.uname().machine}-manylinux_2_{max(v for v in MANYLINUX if v <= minor)}"
    return f"{os.uname().machine}-unknown-linux-musl"


def can_download(url: str) -> bool:
    import urllib.request  # slow to import, and not needed for a cached environment

    try:
        urllib.request.urlopen(url, timeout=CONNECT_S).close()
    except Exception:
        return False
    return True


class Build:
    def __init__(self, request: dict[str, Any]) -> None:
        self.record: dict[str, Any] = request["record"]
        self.is_home: bool = request["local"]
        self.supplied: dict[str, Any] = self.record.get("supplied", {})
        self.needs: dict[str, Any] = {"platform": detect_platform()}
        if not self.record["lock"] or self.record["has_variants"]:
            self.needs["variant"] = self.supplied.get("variant") or detect_variant()
            if "variant" not in self.supplied:
                raise Needs(self.needs)
        self.packages = pylock.packages(self.record["lock"])
        self.settings: str = self.record.get("build", "")
        oldest = tools.OLDEST_BUILDING_UV if self.settings else tools.OLDEST_UV
        self.uv = self.record["uv"] if self.is_home else tools.find_uv(oldest)

    def require_uv(self, names: list[str] | None = None) -> None:
        """Asks for the user's uv if this host has none, together with the packages `names`."""
        if not self.uv and "uv" not in self.supplied:
            wanted: dict[str, Any] = {} if names is None else {"names": names}
            raise Needs({**self.needs, **wanted, "uv": os.uname().machine})
        if self.uv or "sent_uv" not in self.record:
            return
        sent = tools.uploads() / self.record["sent_uv"]["digest"]
        sent.chmod(0o700)
        if tools.attempt([sent, "--version"]):  # it may need another C library
            self.uv = str(sent)
            os.environ.setdefault("UV_CACHE_DIR", tools.cached("uv cache", lambda to: f"{to}/uv"))

    def find_python(self, may_download: bool) -> str | None:
        version = self.record["python"]
        if "{}.{}".format(*sys.version_info) == version:
            return os.path.realpath(sys.executable)
        found = tools.attempt([f"python{version}", "-I", "-c", DESCRIBE])
        if not found and may_download:
            self.require_uv()
        if not found and self.uv:
            command = [self.uv, "run", "--no-project", "--python", version]
            command += [] if may_download else ["--no-python-downloads"]
            with contextlib.suppress(tools.Failure):
                found = tools.run([*command, "python", "-I", "-c", DESCRIBE], "/", True)
        if not found and may_download:
            own = "{}.{}".format(*sys.version_info)
            raise tools.Failure(
                f"the environment needs Python {version}, which this host neither has nor can "
                f"download; install it, or write {own} to .python-version next to the requirements"
            )
        return found.strip().split(" ", 1)[1] if found else None

    def key(self, python: str | None) -> object:
        built = [wheel["digest"] for wheel in self.record["wheels"]]
        key = [self.record["lock"], built, self.record["python"], python, self.needs["platform"]]
        return [*key, self.settings] if self.settings else key

    def unavailable(self) -> list[str]:
        """Returns the names of the packages that must come from the user's machine."""
        if self.is_home or "names" in self.supplied:
            return list(self.supplied.get("names", []))
        reachable: dict[str, bool] = {}
        names = set()
        for package in self.packages:
            url = package.url()
            if url and url.split("/")[2] not in reachable:
                reachable[url.split("/")[2]] = can_download(url)
            is_built_at_home = self.record.get("builds_at_home") and not package.has("wheels")
            if not url or not reachable[url.split("/")[2]] or is_built_at_home:
                names.add(package.name)
        return sorted(names)

    def check_space(self, sent: list[str]) -> int:
        """Returns the bytes needed. uv links the packages that another environment has."""
        installed = set()
        for marker in tools.cache_root().glob(f"*/{tools.COMPLETE}") if self.uv else ():
            with contextlib.suppress(OSError, ValueError, TypeError, KeyError):
                installed.update(json.loads(marker.read_text())["installed"])
        sizes = {  # a wheel unpacks to about twice its size
            package.name: package.download_bytes(os.uname().machine) * (2 + (package.name in sent))
            for package in self.packages
            if package.label not in installed
        }
        existing = next(path for path in tools.cache_root().parents if path.exists())
        needed, free = sum(sizes.values()), shutil.disk_usage(existing).free
        if needed > free:
            raise tools.Failure(
                f"the environment needs about {tools.show_bytes(needed)}, but '{existing}' has "
                f"{tools.show_bytes(free)} free; run `dstrain clean`, or move the cache with "
                "env: {XDG_CACHE_HOME: /PATH} in the hosts file"
            )
        return needed

    def wheel_path(self, wheel: dict[str, Any]) -> Path:
        """Installers need a wheel's name, but uploads are named after their digests."""
        if self.is_home:
            return Path(wheel["path"])
        name = Path(wheel["path"]).name

        def link(directory: Path) -> str:
            (directory / name).symlink_to(tools.uploads() / wheel["digest"])
            return str(directory / name)

        return Path(tools.cached(["upload", wheel["digest"], name], link))

    def create(self, python: str, venv: Path) -> list[object]:
        """Creates the virtual environment, and returns the command that installs into it."""
        if self.uv:
            tools.run([self.uv, "venv", "--no-project", "--python", python, venv], venv.parent)
            return [self.uv, "pip", "install", "--python", venv / "bin/python"]
        if not tools.attempt([python, "-c", "import ensurepip; print(1)"]):
            raise tools.Failure(
                "this host has neither uv nor Python's ensurepip module, and cannot run your "
                "machine's uv; install uv or python3-venv on it"
            )
        tools.run([python, "-m", "venv", venv])
        return [venv / "bin/python", "-m", "pip", "--isolated", "install", "--no-cache-dir"]

    def download(self, install: list[object], sent: list[str], directory: Path) -> None:
        wanted = [package for package in self.packages if package.name not in sent]
        prebuilt = [package for package in wanted if package.has("wheels")]
        stages = [prebuilt, wanted] if "no-build-isolation" in self.settings else [wanted]
        files, cwd = [*map(Path, self.record["files"])], directory
        variables = self.record.get("indexes", {})
        if self.is_home:
            sources.adopt_pip_settings(files)
            cwd = Path(self.record["source"]).parent
            variables = variables and sources.index_variables(files)
        elif self.settings:
            (directory / "uv.toml").write_text(self.settings, encoding="utf-8")
            if os.environ.get("UV_CONFIG_FILE") or sources.is_enabled("UV_NO_CONFIG"):
                install = [*install, "--config-file", "uv.toml"]
        try:
            for lock in map(pylock.compose, filter(None, stages)):
                authenticated = sources.authenticate(lock, files) if self.is_home else lock
                (directory / "pylock.toml").write_text(authenticated)
                tools.run([*install, "-r", directory / "pylock.toml"], cwd, True, **variables)
        except tools.Failure as error:
            lacks_files = UNREACHABLE.search(str(error)) or NO_BUILD_DEPENDENCY.search(str(error))
            if self.is_home or not lacks_files:
                raise
            tools.emit("info", f"fetching the packages through your machine instead: {error}")
            raise Needs({**self.needs, "names": self.names()}) from None
        (directory / "pylock.toml").write_text(self.record["lock"])

    def names(self) -> list[str]:
        return sorted({package.name for package in self.packages})

    def describe_torch(self) -> str:
        return "".join(f", with PyTorch {p.version}" for p in self.packages if p.name == "torch")

    def check_variant(self) -> None:
        found = [*filter(os.path.exists, GPU_FILES)]
        is_cpu = self.record["has_variants"] and "+cpu" in self.describe_torch()
        if found and is_cpu and os.environ.get("UV_TORCH_BACKEND") != "cpu":
            cause = "no GPU driver answers" if self.needs["variant"] == "cpu" else "it is locked"
            tools.emit("warning", f"using PyTorch's CPU build, because {cause} "
                       f"although '{found[0]}' exists; set UV_TORCH_BACKEND in the host's env")

    def fill(self, python: str, directory: Path) -> dict[str, Any]:
        sent = self.unavailable()
        if "names" not in self.supplied:
            self.check_space(sent)
        self.require_uv(sent)
        if not self.uv:  # pip cannot read the lock
            sent = self.names()
        has_uploads = sent or self.record["wheels"]
        if has_uploads and not self.is_home and self.supplied.get("names") != sent:
            raise Needs({**self.needs, "names": sent})
        count = tools.plural(len(self.record["packages"]), "package")
        count += self.describe_torch()
        tools.emit("info", f"building the environment for Python {self.record['python']}, {count}")
        install = self.create(python, directory / "venv")
        lines = [
            f"{self.wheel_path(wheel).as_uri()} --hash=sha256:{wheel['digest']}\n"
            for wheel in self.record.get("fetched", []) + self.record["wheels"]
        ]
        (directory / "wheels.txt").write_text("".join(lines))
        try:
            if lines:  # first, because a build without isolation may import them
                flags = ["--no-index", "--no-deps", "--require-hashes", "-r", "wheels.txt"]
                tools.run([*install, *flags], directory, True, UV_OFFLINE="1")
            self.download(install, sent, directory)
        except tools.Failure as error:
            raise tools.Failure(f"cannot build the environment: {error}") from None
        return {"venv": str(directory / "venv"), "installed": [p.label for p in self.packages]}

    def preview(self) -> str:
        sent = self.unavailable()
        size = tools.show_bytes(self.check_space(sent))
        text = f"would install {tools.plural(len(self.record['packages']), 'package')} for Python "
        text += f"{self.record['python']} (about {size})"
        text += self.describe_torch()
        text += f"; {len(sent)} would be sent from this machine" if sent else ""
        return text + ("" if self.find_python(False) else "; uv would have to download Python")


def activate(request: dict[str, Any], programs: Path, roots: list[str]) -> dict[str, str]:
    """Returns the variables of the workers. On other hosts, a shell expands their values."""

    def prepend(name: str, value: object) -> str:
        if request["local"]:
            return ":".join(filter(None, [str(value), os.environ.get(name)]))
        if re.search(r"""['"\\!`$\n]""", str(value)):
            raise tools.Failure(f"the path '{value}' contains special characters; rename it")
        return f"{value}${{{name}:+:${name}}}"

    variables = {"PATH": prepend("PATH", programs), "DSTRAIN_ENVIRONMENT": "1"}
    if (programs.parent / "pyvenv.cfg").exists():
        variables["VIRTUAL_ENV"] = str(programs.parent)
    if roots:
        paths = dict.fromkeys(str(Path(request["directory"], root)) for root in roots)
        variables["PYTHONPATH"] = prepend("PYTHONPATH", ":".join(paths))
    return variables


def handle(request: dict[str, Any]) -> dict[str, Any]:
    record, dry = request["record"], request["dry"]
    if request["local"] and record["active"]:
        summary = f"'{record['active']}' already satisfies '{record['source']}'"
        if not dry:
            tools.emit("info", summary)
        variables = activate(request, Path(record["active"]).parent, [])
        return {"variables": variables, "summary": summary}
    try:
        build = Build(request)
        python = build.find_python(not dry)
        if dry and not (tools.entry_path(build.key(python)) / tools.COMPLETE).exists():
            build.check_variant()
            return {"summary": build.preview()}
        waiting = "waiting for another process that is building the same environment"
        built = tools.cached(build.key(python), lambda to: build.fill(str(python), to), waiting)
    except Needs as needs:
        return {"needs": {**record.get("supplied", {}), **needs.args[0]}}
    build.check_variant()
    variables = activate(request, Path(built["venv"], "bin"), record["roots"])
    return {"variables": variables, "summary": f"the environment is ready in '{built['venv']}'"}
