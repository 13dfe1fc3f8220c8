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


def applies(lock: str) -> bool:
    """False if there is no PyTorch, or the user has chosen a build such as 2.6.0+cu124."""
    torch = [package for package in pylock.packages(lock) if package.name == "torch"]
    return bool(torch) and all(p.is_indexed and "+" not in p.version for p in torch)


def suits(lock: str, variant: str) -> bool:
    """True if the default build of PyTorch works with these NVIDIA GPUs and their driver."""
    runtimes = [p for p in pylock.packages(lock) if p.name.startswith("nvidia-cuda-runtime")]
    driver = re.match(r"nvidia-(\d+)", variant)
    if not driver or not runtimes:
        return False
    cuda = max(tuple(map(int, re.findall(r"\d+", package.version))) for package in runtimes)
    lacks = "-legacy" if cuda >= BLACKWELL_CUDA else "-blackwell"
    return int(driver[1]) >= OLDEST_DRIVER.get(str(cuda[0]), 9999) and not variant.endswith(lacks)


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


def resolve_family(record: dict[str, Any], variant: str | None) -> list[pylock.Package]:
    """Resolves PyTorch and its dependencies again, in the versions of the record's lock."""
    locked = [package for package in pylock.packages(record["lock"]) if package.is_indexed]
    options = sources.index_options([*map(Path, record["files"])])
    backend, variables = backend_for(variant or "")
    command = [record["uv"], "pip", "compile", "--universal", "--format", "pylock.toml"]
    command += ["--torch-backend", backend] if backend else []
    with tempfile.TemporaryDirectory() as work:
        wanted, pins = Path(work, "wanted.txt"), Path(work, "pins.txt")
        wanted.write_text("\n".join(options + [pin(p) for p in locked if p.name in FAMILY]))
        pins.write_text("\n".join(pin(p) for p in locked if not GPU_LIBRARY.match(p.name)))
        command += ["--python-version", record["python"], wanted, "-c", pins]
        directory = Path(record["source"]).parent
        lock = tools.run(command, directory, False, **variables)
    found = pylock.packages(pylock.with_absolute_paths(tools.redact(lock), directory))
    return [package for package in found if package.may_apply(record["python"])]


def derive(record: dict[str, Any], variant: str) -> str:
    text = "\n".join(sources.read(Path(file)) for file in record["files"] if file[-5:] != ".lock")
    named = set(re.findall(r"[\w-]+", text.lower()))
    chosen = resolve_family(record, variant)
    replaced = {*FAMILY} | {p.name for p in chosen if GPU_LIBRARY.match(p.name)}
    replaced |= {p.name for p in resolve_family(record, None) if GPU_LIBRARY.match(p.name)} - named
    kept = [package for package in pylock.packages(record["lock"]) if package.name not in replaced]
    added = [package for package in chosen if package.name not in {p.name for p in kept}]
    return pylock.compose(sorted(kept + added, key=lambda package: package.name))


def lock_for(record: dict[str, Any], variant: str) -> str:
    if suits(record["lock"], variant):
        return str(record["lock"])
    try:
        key = ["variant", record["lock"], record["python"], variant]
        return str(tools.cached(key, lambda _: derive(record, variant)))
    except tools.Failure as error:
        tools.emit("warning", f"using the default build of PyTorch for '{variant}' hosts: {error}")
        return str(record["lock"])
