"""The part of building environments that runs on the user's machine.

The result of a resolution is the record, which the run directory keeps as environment.json:
  source, files   the requirements file, and all files that affect its resolution
  member          the program's directory, if `source` is the lock of its workspace
  digest          of those files
  build           the text of a uv.toml with the build settings; `indexes` has variables for it
  active          a local interpreter that already satisfies the requirements, or null
  python, lock    the minor version of Python, and the text of pylock.toml; the lock is null
                  until a host needs it
  is_new          no host has received the lock, so its version of PyTorch may still change
  wheels, roots   wheels of local directories, and import paths within the program's directory
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pylock
import sources
import toml
import tools
import variants
import wheels
import workspace

VERSION = "import sys; print('%d.%d' % sys.version_info[:2])"


def require_uv() -> str:
    wanted = "uv>={}.{}.{}".format(*tools.OLDEST_UV)

    def install(directory: Path) -> str:
        tools.emit("info", f"found no {wanted}; installing it into dstrain's cache with pip")
        has_pip = tools.attempt(["python3", "-m", "pip", "--version"])
        command = ["python3" if has_pip else sys.executable, "-m", "pip", "install", "--target"]
        tools.run([*command, directory / "uv", "--only-binary", ":all:", wanted])
        return str(directory / "uv/bin/uv")

    try:
        return tools.find_uv() or str(tools.cached("uv", install))
    except tools.Failure as error:
        raise tools.Failure(
            f"cannot install {wanted}: {error}; install it yourself, or set environment=none"
        ) from None


def describe_uv(uv: str) -> Any:
    """Describes the executable behind `uv`, which may be a shim; None if there is none.

    uv tells the programs that it starts where it is.
    """
    command = [uv, "run", "--no-project", "--no-config", "--python", sys.executable]
    path = Path(tools.attempt([*command, "printenv", "UV"])).resolve()
    with contextlib.suppress(OSError), path.open("rb") as file:
        if file.read(4) == b"\x7fELF":
            key = ["describe", str(path), path.stat().st_mtime]
            return tools.cached(key, lambda _: tools.describe_file(path))
    return None


def project_of(record: dict[str, Any]) -> Path:
    return Path(record.get("member") or Path(record["source"]).parent)


def export(uv: str, record: dict[str, Any]) -> str:
    command = [uv, "export", "--frozen", "--format", "pylock.toml"]
    if record.get("member"):
        command += ["--package", workspace.manifest(project_of(record), "project", "name")]
    return tools.run(command, Path(record["source"]).parent)


def satisfies(python: str, record: dict[str, Any]) -> bool:
    """True if installing the requirements for this interpreter would change nothing."""
    source = Path(record["source"])
    has_uv = tools.find_uv() or (tools.entry_path("uv") / tools.COMPLETE).exists()
    if not has_uv and source.suffix not in (".toml", ".lock"):
        command = [python, "-m", "pip", "install", "--dry-run", "--no-index", "-r", source]
        output = tools.attempt(command, source.parent)
        return "already satisfied" in output and "Would install" not in output
    uv = require_uv()
    command = [uv, "pip", "install", "--dry-run", "--offline", "--break-system-packages"]
    command += ["--python", python, "-r"]
    with tempfile.TemporaryDirectory() as work:
        wanted = Path(work, "pylock.toml") if source.name == "uv.lock" else source
        if wanted != source:
            wanted.write_text(pylock.with_absolute_paths(export(uv, record), source.parent))
        report = tools.attempt([*command, wanted], source.parent)
    # uv would rebuild an installed local project whose metadata is newer; that one will do.
    added = set(re.findall(r"(?m)^\+ (\S+)", report))
    rebuilt = set(re.findall(r"(?m)^- (\S+)==\S+ \(from file:", report))
    if "Would make no changes" not in report and not (added and added <= rebuilt):
        return False
    name = sources.installed_name(source)
    return not name or bool(tools.attempt([uv, "pip", "show", "--python", python, name]))


def requested_python(project: Path) -> str | None:
    files = [path / ".python-version" for path in (project, workspace.find_root(project))]
    found = re.search(r"(?m)^[^#\n]*?(3\.\d+)", "\n".join(map(sources.read, files)))
    return found[1] if found else None


def find_active(record: dict[str, Any]) -> str | None:
    project = project_of(record)
    requested = requested_python(project)
    in_path = shutil.which("python") or shutil.which("python3")
    for python in (in_path, shutil.which(str(workspace.find_root(project) / ".venv/bin/python"))):
        if not python or not satisfies(python, record):
            continue
        if not requested or tools.attempt([python, "-c", VERSION]) == requested:
            return python
    return None


def choose_python(record: dict[str, Any]) -> str:
    project = project_of(record)
    if record["active"]:
        return tools.run([record["active"], "-c", VERSION]).strip()
    command = [record["uv"], "python", "find", "--show-version"]
    version = requested_python(project) or tools.attempt(command, project)
    required = sources.read(project / "pyproject.toml")
    found = re.match(r"(3\.\d+)", version) or re.search(r"requires-python.*?=\s*(3\.\d+)", required)
    return found[1] if found else "{}.{}".format(*sys.version_info)


def names_wheel(text: str) -> bool:
    """True if the text may require dstrain's wheel, which hosts do not need and may not fit."""
    return "dstrain" in text and "runtime/script" not in text


def compile_lock(record: dict[str, Any], pins: list[str], limit: str, work: Path) -> str:
    """Prefers `pins`, the versions that local ranks use, so that all ranks have the same."""
    source = Path(record["source"])
    tools.emit("info", f"resolving the packages in '{source}' for Python {record['python']}")
    command = [record["uv"], "pip", "compile", "--universal", "--format", "pylock.toml", source]
    command += ["--python-version", record["python"]]
    if sources.is_package(source):
        (work / "project.txt").write_text("-e .\n")
        command.append(work / "project.txt")
    texts = [sources.read(Path(file)) for file in record["files"] if not file.endswith(".whl")]
    if names_wheel("".join(texts)):
        (work / "without.txt").write_text("dstrain; python_version < '0'\n")  # never true
        for file in work / "without.txt", *os.environ.get("UV_OVERRIDE", "").split():
            command += ["--override", file]
    if limit:
        (work / "limit.txt").write_text(limit)
        for file in work / "limit.txt", *os.environ.get("UV_CONSTRAINT", "").split():
            command += ["-c", file]
    if pins:
        (work / "pins.txt").write_text("\n".join(pins))
        lock = tools.attempt([*command, "-c", work / "pins.txt"], source.parent)
        if lock:
            return tools.redact(lock)
        tools.emit("warning", "other hosts may get other package versions than this machine has")
    return tools.redact(tools.run(command, source.parent))


def name_index(package: pylock.Package, record: dict[str, Any]) -> pylock.Package:
    """`uv pip compile` omits a package's index, where match-runtime would look for it."""
    if package.has("index") or not package.is_indexed:
        return package
    url = urlsplit(package.url() or "")
    text = " ".join([record["build"], *record["indexes"].values()])
    known = re.findall(rf"{url.scheme}://{re.escape(url.netloc)}(/[^\s\",]*)", text)
    if not url.netloc or not known:
        return package
    path = max(known, key=lambda each: sources.shared_parts(each, url.path))
    line = f'index = "{url.scheme}://{url.netloc}{path}"'
    return pylock.Package(package.text.replace("\n", f"\n{line}\n", 1))


def add_lock(record: dict[str, Any], program: Path, limit: str = "") -> None:
    """`limit` is a further constraint, which has no effect on the user's own lock file."""
    source, uv = Path(record["source"]), record["uv"]
    record["python"] = choose_python(record)
    try:
        if source.name == "uv.lock":
            lock = tools.redact(export(uv, record))
        elif re.fullmatch(r"pylock\.(.*\.)?toml", source.name):
            lock = tools.redact(sources.read(source))
        else:
            freeze = [uv, "pip", "freeze", "--python", record["active"]]
            installed = tools.attempt(freeze) if record["active"] else ""
            pins = re.findall(r"(?m)^[\w.-]+==[^+\s]+", installed)
            key = [record["digest"], record["python"], pins, sources.settings()]
            key += [limit] if limit else []
            lock = tools.cached(key, lambda work: compile_lock(record, pins, limit, work))
    except tools.Failure as error:
        raise tools.Failure(f"cannot resolve the packages in '{source}': {error}") from None
    locked = pylock.packages(pylock.with_absolute_paths(lock, source.parent))
    locked = [package for package in locked if package.may_apply(record["python"])]
    locked = [each for each in locked if not (each.name == "dstrain" and names_wheel(each.text))]
    if "match-runtime" in record.get("build", ""):
        locked = [name_index(package, record) for package in locked]
    record["lock"] = pylock.compose(package for package in locked if not package.directory)
    record["packages"] = [package.label for package in locked]
    record["has_variants"] = variants.applies(record["lock"])
    for package in locked:
        if package.directory:
            wheels.build_local(record, package, program)


def fit_to_hosts(record: dict[str, Any], program: Path, found: list[str]) -> dict[str, Any]:
    """Returns a record whose version of PyTorch has a build for each variant."""
    needed = sorted(set(found) - {"cpu"})
    key = ["remedy", record["lock"], record["python"], needed, sources.settings()]
    problem, version = tools.cached(key, lambda _: variants.find_remedy(record, needed))
    if not problem:
        return record
    advice = f"require 'torch=={version}', or {variants.CHOOSE}"
    if record["active"]:
        raise tools.Failure(f"{problem}, but local ranks use it in '{record['active']}'; {advice}")
    older = {**record, "wheels": [], "roots": []}
    try:
        add_lock(older, program, f"torch<={version}")
    except tools.Failure as error:
        raise tools.Failure(f"{problem}; {advice}: {error}") from None
    if variants.find_problem(older, needed):
        raise tools.Failure(f"{problem}, but '{record['source']}' requires it; {advice}")
    tools.emit("info", f"{problem}; all hosts get {variants.version_of(older['lock'])}")
    return older


def find_source(request: dict[str, Any], program: Path) -> Path | None:
    """A member of a workspace has no lock of its own, but uses the root's."""
    files = [Path(file) for file in request["candidates"]]
    root = workspace.find_root(program)
    if request["auto"] and root != program:
        files = [file for file in files if file.name != "uv.lock"]
        is_listed = sources.declares_dependencies(program / "pyproject.toml")
        if is_listed or workspace.manifest(program, "dependency-groups"):
            files.insert(0, root / "uv.lock")
    return next((file for file in files if sources.declares_dependencies(file)), None)


def describe_source(source: Path, program: Path) -> dict[str, Any]:
    is_shared = source.resolve() == workspace.find_root(program) / "uv.lock"
    member = program if is_shared and source.resolve().parent != program else None
    project = member or source.parent
    is_project = source.name in ("uv.lock", "pyproject.toml")
    files = sources.related_files(source, workspace.manifests(project) if is_project else [])
    texts = [(str(file), tools.redact(sources.read(file))) for file in files]
    return {
        "source": str(source),
        "member": member and str(member),
        "files": [*map(str, files)],
        "digest": tools.digest_of([texts, requested_python(project)]),
    }


def add_build_settings(record: dict[str, Any]) -> None:
    record["build"] = toml.compose(workspace.build_settings(project_of(record)))
    has_extras = "extra-build-dependencies" in record["build"]
    indexes = sources.index_variables([*map(Path, record["files"])]) if has_extras else {}
    record["indexes"] = {name: tools.redact(value) for name, value in indexes.items()}
    # A host would skip an index in a directory, and take a package of that name from the next one.
    urls = re.findall(r'url" = (\[.*?"]|".*?")', record["build"])
    urls += indexes.values()
    words = re.findall(r'[^\s"[\],][^\s",]*', " ".join(urls)) if has_extras else []
    record["builds_at_home"] = any(not re.search("https?://", word) for word in words)


def load(state: Path) -> dict[str, Any] | None:
    try:
        record: dict[str, Any] = json.loads((state / "environment.json").read_text())
        record["lock"] = (state / "pylock.toml").read_text() if record["lock"] else None
        for wheel in record["wheels"]:
            wheel["path"] = str(state / Path(wheel["path"]).name)
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError):
        raise tools.Failure(f"'{state}' is damaged; resume with --allow-changes") from None
    return record


def replace(path: Path, text: str) -> None:
    temporary = path.with_name(path.name + ".dstrain.tmp")
    with temporary.open("w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(path)


def save(record: dict[str, Any], state: Path) -> None:
    state.mkdir(exist_ok=True)
    if sources.read(state / "pylock.toml") != record["lock"]:
        for outdated in state.glob("pylock*.toml"):
            outdated.unlink()
        if record["lock"]:
            replace(state / "pylock.toml", record["lock"])
    for wheel in record["wheels"]:
        if Path(wheel["path"]).parent != state:
            wheel["path"] = shutil.copy(wheel["path"], str(state))
    stored = {**record, "lock": record["lock"] and "pylock.toml"}
    replace(state / "environment.json", json.dumps(stored, indent=2) + "\n")


def resolve(request: dict[str, Any]) -> dict[str, Any]:
    """Returns the run's record, or a new one; {} if no file declares any dependencies."""
    program = Path(request["directory"]).resolve()
    source = find_source(request, program)
    current = describe_source(source, program) if source else {}
    record = load(Path(request["state"]).absolute()) if request["state"] else None
    if record and current and record["digest"] != current["digest"]:
        warning = f"the run keeps its locked packages, without your changes to '{source}'"
        tools.emit("warning", f"{warning}; to apply them, resume with --allow-changes")
    if not record and not source:
        return {}
    empty: dict[str, Any] = {**current, "active": None, "lock": None, "wheels": [], "roots": []}
    record = {**(record or empty), "is_new": not record}
    sources.adopt_pip_settings([*map(Path, record["files"])])
    if os.path.exists(record["source"]):  # also on resume, as this machine's uv rereads them
        add_build_settings(record)
    if source and not record["lock"]:
        record["active"] = find_active({**record, **current}) if request["local"] else None
    if record["active"] and not os.path.exists(record["active"]):
        record["active"] = None
    if record["lock"] or request["remote"] or (request["local"] and not record["active"]):
        record["uv"] = require_uv()
        if not record["lock"]:
            add_lock(record, program)
    return record


def settle(request: dict[str, Any], record: dict[str, Any]) -> dict[str, Any]:
    """Returns the final record, once the first hosts have described their GPUs."""
    program = Path(request["directory"]).resolve()
    if not record["lock"]:  # a host joins a run that began on this machine alone
        record["uv"] = require_uv()
        add_lock(record, program)
    if record.get("is_new") and record["has_variants"] and "variant" in request["needs"]:
        try:
            record = fit_to_hosts(record, program, request["variants"])
        except tools.Failure as error:
            tools.emit("warning", f"some hosts may be unable to use their GPUs: {error}")
        return {**record, "is_new": False}
    return record


def choose_lock(record: dict[str, Any], variant: str) -> str:
    """Keeps the locked version of PyTorch, even if it has no build for such a host."""
    try:
        if lock := variants.lock_for(record, variant):
            return str(lock)
        _, version = variants.find_remedy(record, [variant])
        reason = (f"the locked version has none for their GPUs; require 'torch=={version}' and "
                  f"resume with --allow-changes, or {variants.CHOOSE}")
    except tools.Failure as error:
        reason = str(error)
    return str(variants.default_lock(record, variant, reason))


def supply(request: dict[str, Any], record: dict[str, Any]) -> dict[str, Any]:
    """Returns the lock, wheels and uv that a host has asked for."""
    needs, state = request["needs"], request["state"] and Path(request["state"])
    sources.adopt_pip_settings([*map(Path, record["files"])])
    if not state:
        record = settle(request, record)
    elif not record["lock"] or (record.get("is_new") and record["has_variants"]):
        with tools.locked(state / "lock"):  # the orchestrator's copy may be outdated
            record = settle(request, load(state) or record)
            save(record, state)
    reply = {**record, "supplied": needs, "uploads": []}
    if record["has_variants"] and needs.get("variant"):
        stored = state and state / f"pylock.{needs['variant'].replace('.', '_')}.toml"
        known = sources.read(stored) if stored else ""
        reply["lock"] = known or choose_lock(record, needs["variant"])
        if stored and not known:
            with tools.locked(state / "lock"):
                replace(stored, reply["lock"])
    if "names" in needs:
        chosen = [p for p in pylock.packages(reply["lock"]) if p.name in needs["names"]]
        reply["fetched"] = wheels.download(reply, chosen, needs["platform"])
        reply["uploads"] += reply["fetched"] + record["wheels"]
    if needs.get("uv") == os.uname().machine and (uv := describe_uv(record["uv"])):
        reply["sent_uv"] = uv
        reply["uploads"].append(uv)
    return reply


def handle(request: dict[str, Any]) -> dict[str, Any]:
    if "needs" in request:
        return supply(request, request["record"])
    if "record" in request:
        save(request["record"], Path(request["state"]))
        return dict(request["record"])
    return resolve(request)
