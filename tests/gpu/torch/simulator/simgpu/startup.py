"""Shortens PyTorch's start and exit, which take most of a test's time."""

import atexit
import contextlib
import gc
import os
import sys
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader
from types import CodeType

# Optimizers and DDP import TorchDynamo only to exclude themselves from compilation, which takes
# over a third of the start. These edits skip that until something else has imported it.
HAS_DYNAMO = '"_dynamo" in vars(__import__("torch"))'
EDITS = {
    "torch._compile": {
        "import torch._dynamo\n\n": f"if not {HAS_DYNAMO}: return fn(*args, **kwargs)\n"
                                    "                import torch\n",
    },
    "torch.nn.parallel.distributed": {
        "torch._dynamo.utils.get_optimize": f"{HAS_DYNAMO} and torch._dynamo.utils.get_optimize",
    },
    "torch.optim.optimizer": {
        "import torch._dynamo\n": "\n",
        "torch._dynamo.graph_break()":
            "torch.compiler.is_compiling() and torch._dynamo.graph_break()",
    },
}


class EditingLoader(SourceFileLoader):
    def get_code(self, name: str) -> CodeType:
        source = self.get_source(name)
        for old, new in EDITS[name].items():
            assert old in source, f"{name} no longer contains {old!r}; update {__file__}"
            source = source.replace(old, new)
        return self.source_to_code(source, self.path)


@contextlib.contextmanager
def importing() -> Iterator[None]:
    """Hides the objects that an import creates from the garbage collector."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def shorten() -> None:
    os.environ.setdefault("OMP_NUM_THREADS", "1")  # idle threads spin
    sys.modules["triton"] = None  # its kernels could not run
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)
