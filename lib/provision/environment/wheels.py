"""Makes wheels on the user's machine, for the packages that a host cannot download.

uv has no command that downloads wheels. It installs each package into an empty prefix instead,
using the user's credentials and checking the lock's hashes, and the result is packed again. This
also covers source distributions, git repositories and local directories.
"""

from __future__ import annotations

import base64
import csv
import io
import re
import shutil
import tempfile
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pylock
import sources
import toml
import tools
import workspace

INSTALLER_FILES = ("INSTALLER", "REQUESTED", "RECORD", "direct_url.json")
SHEBANG = re.compile(rb"\A#!(?:/bin/sh\n'''exec' .*\n' '''|.*python.*)\n")


def add_file(archive: zipfile.ZipFile, name: str, path: Path) -> list[object]:
    """Returns the file's row of RECORD. Times are fixed, so that equal files give equal wheels."""
    entry = zipfile.ZipInfo(name)
    entry.external_attr = (0o100755 if path.stat().st_mode & 0o100 else 0o100644) << 16
    entry.compress_type, entry.file_size = zipfile.ZIP_DEFLATED, path.stat().st_size
    setattr(entry, "_compresslevel", 1)  # noqa: B010 (public only since Python 3.13)
    with path.open("rb") as source, archive.open(entry, "w") as target:
        shutil.copyfileobj(source, target, 1 << 20)
    digest = base64.urlsafe_b64encode(bytes.fromhex(tools.describe_file(path)["digest"]))
    return [name, "sha256=" + digest.decode().rstrip("="), path.stat().st_size]


def contents(prefix: Path, metadata: Path) -> dict[str, Path]:
    """Maps the names in the wheel to installed files, without those that an installer makes."""
    data = f"{metadata.stem}.data"
    generated = re.findall(r"(?m)^(\S+?)\s*=", sources.read(metadata / "entry_points.txt"))
    files = {}
    for path in sorted(prefix.rglob("*")):
        if not path.is_file() or path == prefix / ".lock":
            continue
        if metadata.parent in path.parents:
            is_added = path.name in INSTALLER_FILES or path.name.startswith("uv_")
            if path.parent != metadata or not is_added:
                files[str(path.relative_to(metadata.parent))] = path
        elif path.parent != prefix / "bin":
            files[f"{data}/data/{path.relative_to(prefix)}"] = path
        elif path.name not in generated:
            content = SHEBANG.sub(b"#!python\n", path.read_bytes())
            mode = path.stat().st_mode
            path.unlink()  # it may be a hard link into uv's cache
            path.write_bytes(content)
            path.chmod(mode)
            files[f"{data}/scripts/{path.name}"] = path
    return files


def pack(prefix: Path, directory: Path) -> dict[str, Any] | None:
    """Packs the package in `prefix`. There is none if its marker excludes the platform."""
    metadata = next(prefix.glob("lib*/*/*-packages/*.dist-info"), None)
    if not metadata:
        return None
    tags = re.findall(r"(?m)^Tag: (\S+)-(\S+)-(\S+)", sources.read(metadata / "WHEEL"))
    tag = "-".join(".".join(sorted(set(part))) for part in zip(*tags)) or "py3-none-any"
    name, version = metadata.stem.rsplit("-", 1)
    wheel = directory / f"{name.replace('-', '_')}-{version}-{tag}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        rows = [add_file(archive, *file) for file in contents(prefix, metadata).items()]
        record = io.StringIO()
        csv.writer(record).writerows([*rows, [f"{metadata.name}/RECORD", "", ""]])
        archive.writestr(zipfile.ZipInfo(f"{metadata.name}/RECORD"), record.getvalue())
    return tools.describe_file(wheel)


def canonical(requirement: str) -> str:
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip())[0]).lower()


def build_inputs(record: dict[str, Any], package: pylock.Package) -> tuple[list[Any], list[Any]]:
    """Returns the locked packages that a build sees without isolation, and by match-runtime."""
    settings = toml.parse(record.get("build", ""))
    settings = workspace.merge(settings.get("pip", {}), settings)
    others = [other for other in pylock.packages(record["lock"]) if other.name != package.name]
    is_named = package.name in map(canonical, settings.get("no-build-isolation-package", []))
    is_shared = is_named or (settings.get("no-build-isolation") and not package.has("wheels"))
    matched = [
        canonical(extra["requirement"])
        for name, extras in settings.get("extra-build-dependencies", {}).items()
        for extra in extras
        if canonical(name) == package.name and workspace.lookup(extra, "match-runtime")
    ]
    shared = [other for other in others if is_shared and other.has("wheels")]
    return shared, [other for other in others if other.name in matched]


def install(record: dict[str, Any], package: pylock.Package, work: Path, *flags: str) -> Path:
    """Installs one package below `work`, and returns the prefix."""
    lock, files = work / "pylock.toml", [*map(Path, record["files"])]
    variables = sources.index_variables(files) if record.get("indexes") else {}

    def uv(*words: object) -> None:
        directory = Path(record["source"]).parent
        tools.run([record["uv"], *words], directory, False, UV_COMPILE_BYTECODE="0", **variables)

    def add(chosen: list[pylock.Package], *options: object) -> None:
        lock.write_text(sources.authenticate(pylock.compose(chosen), files))
        uv("pip", "install", "-r", lock, *options)

    shared, matched = build_inputs(record, package)
    python = tools.attempt([record["uv"], "python", "find", record["python"]])
    try:
        if shared:
            uv("venv", "--no-project", "--python", python or record["python"], work / "venv")
            python = str(work / "venv/bin/python")
            add(shared, "--python", python)
        target = ["--prefix", work / "prefix", *(["--python", python] if python else [])]
        add([package, *matched], *target, *flags, "--python-version", record["python"])
        if matched:
            uv("pip", "uninstall", *target, *(other.name for other in matched))
    except tools.Failure as error:
        raise tools.Failure(f"cannot get '{package.label}' on this machine: {error}") from None
    return work / "prefix"


def download(record: dict[str, Any], chosen: list[pylock.Package], platform: str) -> list[Any]:
    def wheel_of(package: pylock.Package) -> Any:
        def fill(directory: Path) -> Any:
            with tempfile.TemporaryDirectory(dir=directory) as work:
                prefix = install(record, package, Path(work), "--python-platform", platform)
                wheel = pack(prefix, directory)
            if wheel:
                tools.emit("info", f"fetched {package.label} ({tools.show_bytes(wheel['bytes'])})")
            return wheel

        key = ["wheel", package.text, platform, record["python"]]
        if record.get("build"):
            key += [record["build"], [*map(pylock.compose, build_inputs(record, package))]]
        return tools.cached(key, fill)

    with ThreadPoolExecutor(4) as pool:
        return [wheel for wheel in pool.map(wheel_of, chosen) if wheel]


def take_source_roots(prefix: Path, project: Path) -> list[Path]:
    """Removes the files that make an installation editable, and returns where they point."""
    roots = []
    for path in prefix.glob("lib*/*/*-packages/*"):
        text = sources.read(path)
        if path.suffix == ".pth":
            roots += [Path(line) for line in text.splitlines() if line.startswith("/")]
        elif path.name.startswith("__editable__"):  # setuptools maps packages to directories
            mapping = "".join(re.findall(r"(?m)^MAPPING.*", text))
            roots += [Path(found).parent for found in re.findall(r": '(/[^']*)'", mapping)]
        else:
            continue
        path.unlink()
    return roots or [project]


def build_local(record: dict[str, Any], package: pylock.Package, program: Path) -> None:
    """Adds the wheel of a local directory to the record.

    An editable package in the program's directory is uploaded with the program. Its wheel has only
    metadata and console scripts, so that editing its code needs no new environment.
    """
    project = Path(str(package.directory)).resolve()
    is_uploaded = package.is_editable and program in (project, *project.parents)
    if not is_uploaded:
        package = pylock.Package(package.text.replace("editable = true", "editable = false"))
    with tempfile.TemporaryDirectory() as work:
        flags = [] if is_uploaded else ["--reinstall-package", package.name]
        prefix = install(record, package, Path(work), *flags)
        for root in take_source_roots(prefix, project) if is_uploaded else ():
            if program in (root.resolve(), *root.resolve().parents):
                record["roots"].append(str(root.resolve().relative_to(program)))
        wheel = pack(prefix, Path(work))
        if wheel:
            built = wheel["path"]
            path = tools.cached(["built", wheel["digest"]], lambda to: shutil.copy(built, str(to)))
            record["wheels"].append({**wheel, "path": path})
