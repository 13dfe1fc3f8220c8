"""The private and undocumented names of other libraries on which this package relies.

The names that `import torch` loads are checked at the start, and the others once the script has
imported their feature's module; wait for that module with _patch.when_imported. The check is
silent, because the process may never train. Consult the result before you use a name:

    if not private.problem("broadcast"): ...  # silent, for installing hooks and for obstacles
    if private.usable("buckets"): ...         # in training: warns once that the feature is off
    private.require("ddp")                    # in training: raises an error

Only a name that some versions lack may be read with a default, as in getattr(x, "_name", None).
tests/unit/python/private_test.py compares the table with the code and with PyTorch.
"""

from __future__ import annotations

import functools
import importlib
import inspect
import re
import sys
from typing import NamedTuple

import torch

from .._connection import warn

TESTED = "1.13, 2.6 and 2.16"
VERSION = tuple(map(int, re.findall(r"\d+", torch.__version__)[:2]))


class Row(NamedTuple):
    owner: str  # "module", "module:Class", "module:Class()" for instances, or "node:AutogradNode"
    names: str
    since: tuple[int, int] = (0, 0)  # the first tested version of PyTorch that has them
    until: tuple[int, int] = (99, 0)  # and the last


class Feature(NamedTuple):
    purpose: str  # follows "dstrain cannot"
    module: str  # a public module, without which a script does not use the feature
    rows: list[Row]


C10D = "torch._C._distributed_c10d"
DDP = "torch.nn.parallel:DistributedDataParallel"
FSDP = "torch.distributed.fsdp._fully_shard"
LOADER = "torch.utils.data.dataloader"

FEATURES = {
    "compile": Feature("hide its hooks from torch.compile", "torch._dynamo", [
        Row("torch", "_disable_dynamo", since=(2, 6)),
        Row("torch._dynamo.eval_frame", "skip_code", since=(2, 6)),
        Row("torch._dynamo.eval_frame:OptimizedModule()", "_orig_mod", since=(2, 6)),
        Row("torch._dynamo.utils", "counters", since=(2, 6)),
        Row("torch._utils", "is_compiling", since=(2, 6), until=(2, 6)),
    ]),
    "group": Feature("provide the process group", "torch", [
        Row("torch.distributed.distributed_c10d",
            "_new_process_group_helper rendezvous _pg_map _pg_names _pg_group_ranks"),
        Row("torch.distributed.distributed_c10d", "BackendConfig _pg_backend_config "
            "_get_split_source", since=(2, 6)),
        Row("torch.distributed.distributed_c10d", "_abort_process_group _set_pg_timeout",
            since=(2, 6), until=(2, 16)),
        Row(C10D, "_DistributedBackendOptions _create_work_from_future BroadcastOptions "
            "ReduceOptions"),
        Row(f"{C10D}:ProcessGroup", "_allgather_base _reduce_scatter_base _start_coalescing "
            "_end_coalescing _get_sequence_number_for_group"),
        Row(f"{C10D}:ProcessGroup", "_get_backend _device_types _set_group_name _set_group_desc",
            since=(2, 6)),
        Row(f"{C10D}:Reducer", "_set_forward_pass_work_handle"),
        Row(f"{C10D}:Work", "_source_rank"),
        Row("torch:Tensor", "_nnz _values"),
    ]),
    "profiler": Feature("show collectives in the profiler", "torch", [
        Row("torch._C._autograd", "_profiler_enabled _record_function_with_args_enter"),
        Row("torch:ops.profiler", "_call_end_callbacks_on_jit_fut"),
    ]),
    "buckets": Feature("keep gradients in shared memory", "torch", [
        Row(f"{C10D}:Reducer", "_rebuild_buckets"),
        Row("torch.utils._python_dispatch", "TorchDispatchMode"),
    ]),
    "ddp": Feature("follow the steps of DistributedDataParallel", "torch", [
        Row(DDP, "_check_sync_bufs_pre_fwd _sync_buffers"),
        Row(f"{DDP}()", "_join_config parameters_to_ignore require_forward_param_sync"),
        Row("torch.nn:Module()", "_buffers _non_persistent_buffers_set"),
        Row("torch.autograd:Variable", "_execution_engine"),
    ]),
    "exchange": Feature("check the options of DistributedDataParallel", "torch", [
        Row(DDP, "_get_ddp_logging_data"),
        Row(f"{DDP}()", "_comm_hooks _delay_all_reduce_params _use_python_reducer mixed_precision",
            since=(2, 6)),
        Row(f"{DDP}()", "skip_all_reduce_unused_params", since=(2, 16)),
    ]),
    "broadcast": Feature("shorten the first broadcast of the weights", "torch", [
        Row("torch.distributed.utils", "_sync_params_and_buffers"),
    ]),
    "loss_scale": Feature("read the loss scale asynchronously", "torch", [
        Row("torch.cuda.amp:GradScaler()", "_scale"),
    ]),
    "fsdp": Feature("follow the steps of FSDP2", "torch.distributed.fsdp", [
        Row(f"{FSDP}._fsdp_state:FSDPState", "init _lazy_init _root_pre_forward", since=(2, 6)),
        Row(f"{FSDP}._fsdp_state:FSDPState()", "_is_root _state_ctx", since=(2, 6)),
        Row(f"{FSDP}._fsdp_state:FSDPStateContext()", "iter_forward_root", since=(2, 6)),
        Row(f"{FSDP}._fsdp_param_group", "foreach_reduce", since=(2, 6)),
        Row(f"{FSDP}._fsdp_param:FSDPParam()", "sharded_param", since=(2, 6)),
        Row("torch.distributed.fsdp:FSDPModule", "_get_fsdp_state", since=(2, 6)),
        Row("torch.distributed.tensor:DTensor", "_local_tensor", since=(2, 6)),
    ]),
    "checkpoint": Feature("save a checkpoint from one replica", "torch.distributed.checkpoint", [
        Row("torch.distributed.checkpoint:DefaultSavePlanner()", "dedup_save_to_lowest_rank",
            since=(2, 6)),
    ]),
    "loaders": Feature("follow the batches of a DataLoader", "torch", [
        Row(f"{LOADER}:_BaseDataLoaderIter()", "_index_sampler"),
    ]),
    "shares": Feature("divide batches unequally", "torch", [
        Row("torch.utils._pytree", "tree_flatten tree_unflatten"),
        Row("torch.nn:Module()", "_backward_hooks _buffers _forward_hooks _forward_pre_hooks"),
        Row("torch:Tensor", "_backward_hooks _version"),
        Row("node:MeanBackward0", "_saved_self_sizes", until=(1, 13)),
        Row("node:MeanBackward0", "_saved_self_sym_sizes", since=(2, 6)),
        Row("node:NllLossBackward0", "_saved_reduction _saved_self _saved_total_weight"),
    ]),
    "attach": Feature("find the model's buffers", "torch", [
        Row("torch.nn:Module()", "_non_persistent_buffers_set"),
    ]),
    "schedulers": Feature("detect schedulers that checkpoints omit", "torch", [
        Row("torch.optim.lr_scheduler:StepLR()", "_with_counter", until=(1, 13)),
        Row("torch.optim.lr_scheduler:StepLR()", "_wrapped_by_lr_sched", since=(2, 6)),
    ]),
    "torchrun": Feature("adapt torchrun", "torch.distributed.run", [
        Row("torch.distributed.run", "config_from_args get_args_parser macros run"),
    ]),
    "composer": Feature("adapt Composer's launcher", "composer.cli.launcher", [
        Row("composer.cli.launcher", "_get_parser main"),
    ]),
    "accelerate_launch": Feature("adapt `accelerate launch`", "accelerate.commands.launch", [
        Row("accelerate.commands.launch", "default_config_file load_config_from_file "
            "prepare_simple_launcher_cmd_env simple_launcher multi_gpu_launcher deepspeed_launcher "
            "tpu_launcher tpu_pod_launcher sagemaker_launcher"),
    ]),
}

_problems: dict[str, str] = {}


def _attributes(kind: type) -> set[str]:
    """Returns the names that a class's methods use, since there is no instance to inspect yet."""
    codes = [getattr(inspect.unwrap(member), "__code__", None) for base in kind.__mro__
             for member in vars(base).values() if inspect.isfunction(member)]
    names = set(dir(kind))
    for code in filter(inspect.iscode, codes):
        names.update(code.co_names)
        codes.extend(code.co_consts)  # includes nested functions
    return names


def _find(owner: str) -> object:
    module, _, path = owner.partition(":")
    if module == "node":  # PyTorch 1.13 does not export these classes
        return next((kind for kind in object.__subclasses__() if kind.__name__ == path), None)
    try:
        return functools.reduce(getattr, re.findall(r"\w+", path), importlib.import_module(module))
    except (ImportError, AttributeError):
        return None


def missing(row: Row) -> list[str]:
    """Returns the names that this version should have, but lacks."""
    if not row.since <= VERSION <= row.until:
        return []
    owner = _find(row.owner)
    known = _attributes(owner) if isinstance(owner, type) and row.owner.endswith("()") else ()
    return [name for name in row.names.split() if name not in known and not hasattr(owner, name)]


def check(feature: str) -> None:
    """Records whether a feature's names exist."""
    purpose, module, rows = FEATURES[feature]
    library = module.partition(".")[0]
    version = getattr(sys.modules[library], "__version__", "")
    names = [f"{row.owner.replace(':', '.').removesuffix('()')}.{name}"
             for row in rows for name in missing(row)]
    _problems[feature] = (f"dstrain cannot {purpose} without '{names[0]}', which {library} "
                          f"{version} lacks" if names else "")


def problem(feature: str) -> str:
    """Returns why a feature is unusable, as a clause that can follow "because", or ""."""
    if feature not in _problems and FEATURES[feature].module in sys.modules:
        check(feature)
    return _problems.get(feature, "")


_warn_once = functools.cache(warn)


def usable(feature: str) -> bool:
    """For a feature without which training is still correct."""
    if problem(feature):
        _warn_once(f"{problem(feature)}; training continues without that")
    return not problem(feature)


def require(*features: str) -> None:
    for text in filter(None, map(problem, features)):
        raise RuntimeError(f"{text}; install a tested version (PyTorch {TESTED}, Accelerate 1.16), "
                           "or run the script with --launch")


for _feature in FEATURES:
    if FEATURES[_feature].module == "torch":  # before a script can replace any method
        check(_feature)
