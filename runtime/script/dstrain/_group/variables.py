"""Gives torchrun's variables to a model.script that uses a process group. The launcher imports
this module for every script, so it must not import PyTorch."""

import os
import re


def set_variables() -> None:
    """Sets torchrun's environment variables, which Accelerate, Transformers and Lightning read.
    Each rank appears as a separate host, because it sees only one GPU."""
    rank = os.environ["DSTRAIN_RANK"]
    world = os.environ["DSTRAIN_WORLD"]
    os.environ.update(RANK=rank, WORLD_SIZE=world, GROUP_RANK=rank, GROUP_WORLD_SIZE=world,
                      NODE_RANK=rank, LOCAL_RANK="0", LOCAL_WORLD_SIZE="1")
    os.environ.setdefault("MASTER_ADDR", "dstrain.invalid")  # required, but never connected to
    os.environ.setdefault("TORCHELASTIC_RUN_ID", "dstrain")  # or Lightning trusts Slurm's variables


def _calls(source: bytes, function: bytes) -> bool:
    """Returns whether the code refers to a function of this package, outside comments."""
    source = re.sub(rb"#.*", b"", source)
    names = b"|".join([b"dstrain", *re.findall(rb"\bimport\s+dstrain\s+as\s+(\w+)", source)])
    return bool(re.search(rb"\b(?:(?:%s)\.|from\s+dstrain\s+import\s+(?:\([^)]*|.*)\b)%s"
                          % (names, function), source))


def uses_group(path: str) -> bool:
    """Returns whether a script, or a module that it imports from its directory, calls
    dstrain.init_process_group. Scripts that call attach must not get torchrun's variables, which
    would make their libraries start a process group."""
    root = os.path.dirname(path)
    pending = [path]
    seen = {path}
    for file in pending:
        try:
            with open(file, "rb") as stream:
                source = stream.read()
        except OSError:
            continue
        if _calls(source, b"attach"):
            return False
        if _calls(source, b"init_process_group"):
            return True
        for package, names in re.findall(r"^\s*(?:from\s+([\w.]+)\s+)?import\s+(\([^)]*|.*)",
                                         source.decode(errors="replace"), re.MULTILINE):
            dots = len(package) - len(package.lstrip("."))
            base = os.path.join(file, *[".."] * dots) if dots else root
            for name in "", *re.findall(r"[\w.]+", names):
                stem = os.path.normpath(os.path.join(base, *f"{package}.{name}".split(".")))
                found = {stem + ".py", os.path.join(stem, "__init__.py")} - seen
                seen |= found
                pending += sorted(found)
    return False
