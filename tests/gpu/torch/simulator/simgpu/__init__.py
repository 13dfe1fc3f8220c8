"""Simulated GPUs for PyTorch. A .pth file calls `install` whenever the interpreter starts.

Reports and NCCL's messages go to the virtual environment's directory. Processes that share an
interpreter therefore share them, even if their launcher passes on no variables.
"""

from __future__ import annotations

import atexit
import ctypes
import importlib.machinery
import os
import sys
from collections.abc import Sequence
from types import ModuleType

from . import startup

HERE = os.path.dirname(__file__)
COUNTERS = ("faults", "contexts", "communicators", "closed", "nccl_calls", "kernels", "waits",
            "copies", "to_host", "to_device", "pageable", "registered")

# These symbols are global and come first, so they hide those of libcudart and libnccl.
_runtime = ctypes.CDLL(f"{HERE}/runtime.so", ctypes.RTLD_GLOBAL)
_runtime.simgpu_count.restype = ctypes.c_size_t


def counts() -> dict[str, int]:
    """Returns this process's totals. `closed` counts communicators, and the last four are bytes."""
    _runtime.simgpu_check_registered()
    return {name: _runtime.simgpu_count(name.encode()) for name in COUNTERS}


@ctypes.CFUNCTYPE(None)
def _log_stack() -> None:
    import traceback

    _runtime.simgpu_log(os.fsencode("".join(
        f"simgpu:   {frame.filename}:{frame.lineno} {frame.name}\n"
        for frame in traceback.extract_stack()[-9:-1])))


class _TorchLoader(importlib.machinery.SourceFileLoader):
    def exec_module(self, torch: ModuleType) -> None:
        with startup.importing():
            super().exec_module(torch)
        ctypes.CDLL(f"{HERE}/operators.so").simgpu_replace_operators()
        importlib.import_module("simgpu.batch_norm")
        torch.backends.cudnn.enabled = False
        torch.backends.cuda.enable_cudnn_sdp(False)
        torch.backends.cuda.enable_flash_sdp(False)
        torch.backends.cuda.enable_mem_efficient_sdp(False)
        torch.cuda._device_count_nvml = lambda: -1  # NVML would count this machine's real GPUs


class _TorchFinder:
    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None,
                  target: ModuleType | None = None) -> importlib.machinery.ModuleSpec | None:
        if name != "torch" and name not in startup.EDITS:
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path)
        loader = _TorchLoader if name == "torch" else startup.EditingLoader
        spec.loader = loader(name, spec.origin)
        return spec


def install() -> None:
    if _TorchFinder in sys.meta_path:  # Python reads .pth files more than once
        return
    sys.meta_path.insert(0, _TorchFinder)
    _runtime.simgpu_start(os.fsencode(sys.prefix), _log_stack)
    atexit.register(_runtime.simgpu_check_registered)
    os.environ.update(TORCH_DISABLE_NATIVE_JIT="1", TORCH_DISABLE_NATIVE_AOT="1")
    if os.environ.get("SIMGPU_COUNT") != "0":  # dstrain sets this where /dev has no GPU
        os.environ.pop("ACCELERATE_USE_CPU", None)
    startup.shorten()
