"""Shortens the start and the exit of PyTorch. Modules that it and NumPy import are loaded on first use, and
garbage is rarely collected."""
import atexit
import gc
import importlib.machinery
import importlib.util
import os
import sys

POSTPONED = {
    "numpy.ctypeslib", "numpy.fft", "numpy.ma", "numpy.polynomial", "numpy.testing",
    "torch._meta_registrations", "torch._tensor_docs", "torch._torch_docs", "torch.ao",
    "torch.distributions", "torch.fx", "torch.hub", "torch.masked", "torch.nn.intrinsic",
    "torch.nn.qat", "torch.nn.quantizable", "torch.nn.quantized", "torch.onnx", "torch.package",
    "torch.quantization", "torch.testing",
}
# The modules of PyTorch 2 import each other in cycles, which work only in their usual order.
if os.path.isdir("/usr/lib/python3/dist-packages/torch/_dynamo"):
    POSTPONED = {name for name in POSTPONED if not name.startswith("torch.")}


class Postponing(importlib.machinery.PathFinder):
    @classmethod
    def find_spec(cls, name, path=None, target=None):
        spec = super().find_spec(name, path, target) if name in POSTPONED else None
        if spec and spec.loader:
            spec.loader = importlib.util.LazyLoader(spec.loader)
        return spec


@atexit.register
def exit_quickly():
    """Skips the last garbage collections, and the C++ destructors that unregister every operator."""
    if "torch._C" in sys.modules:
        import ctypes

        libc = ctypes.CDLL(None)
        libc.on_exit(libc._exit, None)
        gc.freeze()


sys.meta_path.insert(0, Postponing)
gc.set_threshold(100000)
