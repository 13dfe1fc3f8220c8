"""Derives a lock with the build of PyTorch that suits a host's GPUs and their driver."""

from __future__ import annotations

import re
import tempfile
from pathlib import Path
from typing import Any

import pylock
import sources
import tools

FAMILY = ("torch", "torchvision", "torchaudio", "torchcodec", "xformers")
GPU_LIBRARY = re.compile(r"nvidia-|cuda-|(pytorch-)?triton")
OLDEST_DRIVER = {"11": 450, "12": 525, "13": 580}  # by the major version of CUDA
# From this version of CUDA on, builds have kernels for Blackwell, and may lack those before Turing.
BLACKWELL_CUDA = (12, 8)
LEGACY_BACKEND = "cu126"
RUNTIME = "nvidia-cuda-runtime"
DETECTED = ("nvidia-", "amd-")  # other variants are values of --torch-backend
OLDEST_TORCH = "1.13"
CHOOSE = "choose a build, such as cpu, with UV_TORCH_BACKEND in the host's env"


class NoBuild(tools.Failure):
    """The indexes have replied, and have no suitable build."""


def applies(lock: str) -> bool:
    """False if there is no PyTorch, or the user has chosen a build such as 2.6.0+cu124."""
    torch = [package for package in pylock.packages(lock) if package.name == "torch"]
    return bool(torch) and all(p.is_indexed and "+" not in p.version for p in torch)


def version_of(lock: str) -> str:
    return next(str(p.version) for p in pylock.packages(lock) if p.name == "torch")


def runs(cuda: tuple[int, ...], variant: str) -> bool:
    """True if a build for this version of CUDA works with these NVIDIA GPUs and their driver."""
    driver = re.match(r"nvidia-(\d+)", variant)
    if not driver or variant.endswith("-legacy" if cuda >= BLACKWELL_CUDA else "-blackwell"):
        return False
    return int(driver[1]) >= OLDEST_DRIVER.get(str(cuda[0]), 0)


def suits(lock: str, variant: str) -> bool:
    """True if the lock's build of PyTorch is known to work with these GPUs."""
    locked = pylock.packages(lock)
    builds = " ".join(package.version for package in locked if package.name == "torch")
    if variant.startswith("amd-"):
        return "+rocm" in builds
    if "+" in builds:
        found = re.search(r"\+cu(\d+)(\d)", builds)
        return found is not None and runs((int(found[1]), int(found[2])), variant)
    runtimes = [p.version for p in locked if p.name.startswith(RUNTIME)]
    cuda = max((tuple(map(int, re.findall(r"\d+", each))) for each in runtimes), default=(0,))
    return str(cuda[0]) in OLDEST_DRIVER and runs(cuda, variant)


def backend_for(variant: str) -> tuple[str, dict[str, str]]:
    """Returns uv's --torch-backend and its variables. uv's "auto" considers only the driver."""
    vendor, detail, generation, *_ = *variant.split("-"), "", ""
    if generation == "legacy" and int(detail.split(".")[0]) >= OLDEST_DRIVER["12"]:
        return LEGACY_BACKEND, {}
    variable = {"nvidia": "UV_CUDA_DRIVER_VERSION", "amd": "UV_AMD_GPU_ARCHITECTURE"}.get(vendor)
    return ("auto", {variable: detail}) if variable else (variant, {})


def pin(package: pylock.Package) -> str:
    marker = package.field("marker")
    return f"{package.name}=={package.version}{' ; ' + marker if marker else ''}"


def resolve(record: dict[str, Any], wanted: list[str], pins: list[str], variant: str) -> str:
    """Returns a lock from the record's indexes. Without a variant, it has the default build."""
    options = sources.index_options([*map(Path, record["files"])])
    backend, variables = backend_for(variant)
    command = [record["uv"], "pip", "compile", "--universal", "--format", "pylock.toml"]
    command += ["--torch-backend", backend] if backend else []
    command += ["--python-version", record["python"]]
    directory = Path(record["source"]).parent
    with tempfile.TemporaryDirectory() as work:
        Path(work, "wanted.txt").write_text("\n".join(options + wanted))
        Path(work, "pins.txt").write_text("\n".join(pins))
        command += [Path(work, "wanted.txt"), "-c", Path(work, "pins.txt")]
        try:
            lock = tools.run(command, directory, False, **variables)
        except tools.Failure as error:
            if "No solution found" in str(error):
                raise NoBuild(error) from None
            raise tools.Failure(f"cannot look for a build of PyTorch: {error}") from None
    found = pylock.packages(pylock.with_absolute_paths(tools.redact(lock), directory))
    return pylock.compose(package for package in found if package.may_apply(record["python"]))


def resolve_family(record: dict[str, Any], variant: str) -> list[pylock.Package]:
    """Resolves PyTorch and its dependencies again, in the versions of the record's lock."""
    locked = [package for package in pylock.packages(record["lock"]) if package.is_indexed]
    pins = [pin(p) for p in locked if not GPU_LIBRARY.match(p.name)]
    lock = resolve(record, [pin(p) for p in locked if p.name in FAMILY], pins, variant)
    if variant.startswith(DETECTED) and not suits(lock, variant):
        raise NoBuild  # uv's "auto" ends at the CPU build
    return pylock.packages(lock)


def derive(record: dict[str, Any], variant: str) -> str:
    text = "\n".join(sources.read(Path(file)) for file in record["files"] if file[-5:] != ".lock")
    named = set(re.findall(r"[\w-]+", text.lower()))
    chosen = resolve_family(record, variant)
    replaced = {*FAMILY} | {p.name for p in chosen if GPU_LIBRARY.match(p.name)}
    replaced |= {p.name for p in resolve_family(record, "") if GPU_LIBRARY.match(p.name)} - named
    kept = [package for package in pylock.packages(record["lock"]) if package.name not in replaced]
    added = [package for package in chosen if package.name not in {p.name for p in kept}]
    return pylock.compose(sorted(kept + added, key=lambda package: package.name))


def default_lock(record: dict[str, Any], variant: str, reason: object) -> str:
    """Every build runs on a CPU, and the script may need no GPU."""
    tools.emit("warning", f"using the default build of PyTorch for '{variant}' hosts: {reason}")
    return str(record["lock"])


def lock_for(record: dict[str, Any], variant: str) -> str:
    """Returns "" if the locked version has no build for such a host."""
    if suits(record["lock"], variant):
        return str(record["lock"])
    try:
        key = ["build", record["lock"], record["python"], variant]
        return str(tools.cached(key, lambda _: derive(record, variant)))
    except tools.Failure as error:
        if isinstance(error, NoBuild) and variant != "cpu":  # every build runs on a CPU
            return ""
        if variant.startswith(DETECTED) and RUNTIME in record["lock"]:  # it is known not to work
            raise tools.Failure(f"{error}; the default build does not suit '{variant}' hosts, so "
                                f"require another version, or {CHOOSE}") from None
        return default_lock(record, variant, error)


def find_problem(record: dict[str, Any], needed: list[str]) -> str:
    """Names a variant for which the locked version has no build, or returns ""."""
    lacking = next((each for each in needed if not lock_for(record, each)), "")
    return lacking and f"PyTorch {version_of(record['lock'])} has no build for '{lacking}' hosts"


def find_remedy(record: dict[str, Any], needed: list[str]) -> tuple[str, str]:
    """Returns the lock's problem, if any, and the newest version that suits all variants."""
    problem = find_problem(record, needed)
    lock = record["lock"]
    wanted = [f"torch>={OLDEST_TORCH}"]
    wanted += [package.name for package in pylock.packages(lock) if package.name in FAMILY]
    while problem:
        try:
            lock = resolve(record, wanted, [], "")
        except NoBuild:
            raise tools.Failure(f"{problem}, and no version suits all hosts; {CHOOSE}") from None
        if not find_problem({**record, "lock": lock}, needed):
            break
        wanted.append(f"torch<{version_of(lock).partition('+')[0]}")
    return problem, version_of(lock)
