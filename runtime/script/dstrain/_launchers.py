"""Makes torchrun, `accelerate launch` and `composer` start only this rank's process.

Every rank runs the whole command, including any launcher. The launcher reads its options and
configuration files as usual; _imports.py calls adapt() to replace the step that starts processes.
"""

from __future__ import annotations

import contextlib
import functools
import os
import runpy
import signal
import subprocess
import sys
from argparse import Namespace
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import NoReturn

from . import _connection
from ._connection import notify
from ._patch import intercept
from ._torch import private

Launcher = Callable[[Namespace], None]

PROGRAMS = {"torchrun", "accelerate", "accelerate-launch", "torch.distributed.run",
            "torch.distributed.launch", "accelerate.commands.launch",
            "accelerate.commands.accelerate_cli", "composer", "composer.__main__"}
# torchrun's options that select the program, or that dstrain's own rendezvous replaces.
HANDLED = {"training_script", "training_script_args", "module", "no_python", "run_path", "nnodes",
           "nproc_per_node", "node_rank", "standalone", "master_addr", "master_port", "local_addr",
           "rdzv_backend", "rdzv_conf", "rdzv_endpoint", "rdzv_id", "monitor_interval",
           "start_method"}
ALTERNATIVES = {"max_restarts": "use `dstrain run --ranks` for restarts",
                **dict.fromkeys(("log_dir", "redirects", "tee", "local_ranks_filter"),
                                "`dstrain logs` shows the output of each rank")}


def rendezvous() -> dict[str, str]:
    """Returns RANK, WORLD_SIZE and related variables as the worker has set them."""
    return dict(entry.split("=", 1) for entry in os.environ["DSTRAIN_RENDEZVOUS"].split())


def check_rank() -> None:
    """Fails if a launcher or a wrapper has given this process another rank or world size."""
    own = rendezvous()
    for name in "RANK", "WORLD_SIZE":
        if os.environ.get(name, own[name]) != own[name]:
            raise RuntimeError(
                f"{name} was changed to {os.environ[name]}, but this process is rank {own['RANK']} "
                f"of {own['WORLD_SIZE']}; do not set this variable, and start the script directly "
                "or with torchrun, `accelerate launch` or `composer`")


def _log(text: str) -> None:
    if rendezvous()["RANK"] == "0":
        notify(text)


def _report(least: int, most: int, ignored: list[str]) -> None:
    """Reports how the run differs from what the launcher would have started."""
    own = rendezvous()
    world = int(own["WORLD_SIZE"])
    if most and not least <= world <= most:  # Accelerate gives 0 without GPUs
        _log(f"the launcher asks for a world size of {least if world < least else most}, but the "
             f"run has {world}, so the global batch size may differ; --hosts sets the world size")
    for name in ignored:
        _log(f"ignoring the launcher's option --{name}"
             + (f"; {ALTERNATIVES[name]}" if name in ALTERNATIVES else ""))
    if own["LOCAL_WORLD_SIZE"] != "1" and os.getpgrp() != os.getpid():
        _log("any commands before and after the launcher run once per rank, not once per host")


def _run_here(words: list[str]) -> None:
    """Runs what follows `python` in a command, in this process."""
    if words[0] == "-u":
        words = words[1:]
    if words[0] == "-m":
        sys.argv[:] = words[1:]
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv[:] = words
        sys.path.insert(0, os.path.dirname(os.path.realpath(words[0])))
        runpy.run_path(words[0], run_name="__main__")


def _start(command: list[str], variables: Mapping[str, str]) -> None:
    """Replaces this process, unless it is a program of its own that may have more to do."""
    environment = {**variables, **rendezvous()}
    # Reading a Trainer's arguments creates the process group, which no other process could use.
    if _connection.current and command[0] == sys.executable:
        os.environ.update(environment)
        _run_here(command[1:])
        return
    spec = getattr(sys.modules["__main__"], "__spec__", None)
    sys.stdout.flush()
    sys.stderr.flush()
    if (spec.name if spec else os.path.basename(sys.argv[0])) in PROGRAMS:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it
        try:
            os.execvpe(command[0], command, environment)
        except OSError as error:
            sys.exit(f"dstrain: cannot start '{command[0]}': {error.strerror}")
    child = subprocess.Popen(command, env=environment)
    while child.returncode is None:
        with contextlib.suppress(KeyboardInterrupt):  # the child may be saving
            child.wait()
    if child.returncode:
        raise subprocess.CalledProcessError(child.returncode, command)


def _torchrun(module: ModuleType, _: Launcher, args: Namespace) -> None:
    defaults = vars(module.get_args_parser().parse_args(["script"]))
    ignored = [name for name, value in defaults.items()
               if name not in HANDLED and getattr(args, name, value) != value]
    args.log_dir = os.devnull  # or PyTorch would create a directory
    config, program, words = module.config_from_args(args)
    _report(config.min_nodes * config.nproc_per_node, config.max_nodes * config.nproc_per_node,
            ignored)
    words = module.macros.substitute(words, rendezvous()["LOCAL_RANK"])
    if callable(program):  # --run-path
        os.environ.update(rendezvous())
        program(*words)
    else:
        _start([program, *words], os.environ)


def _accelerate_simple(module: ModuleType, _: Launcher, args: Namespace) -> None:
    _report(args.num_processes, args.num_processes,
            ["mpirun_hostfile"] if getattr(args, "mpirun_hostfile", None) else [])
    args.num_machines = 1
    args.mpirun_hostfile = None
    command, variables = module.prepare_simple_launcher_cmd_env(args)
    if variables["ACCELERATE_USE_CPU"] == "False":  # the worker sets it on hosts without GPUs
        variables["ACCELERATE_USE_CPU"] = os.environ.get("ACCELERATE_USE_CPU", "False")
    variables.pop("KMP_AFFINITY", None)  # would bind all ranks to the same cores
    _start(command, {**os.environ, **variables})


def _accelerate_distributed(launcher: Launcher, args: Namespace) -> None:
    """For one machine, Accelerate calls torchrun in this process. Port 0 is never in use."""
    args.num_machines = 1
    args.main_process_port = 0
    launcher(args)


def _provide_defaults(module: ModuleType) -> None:
    """Uses the starting machine's default configuration, unless this host has its own."""
    text = os.environ.get("DSTRAIN_ACCELERATE_CONFIG")
    if text and not os.path.isfile(module.default_config_file):
        file = os.memfd_create("default_config.yaml")
        os.write(file, os.fsencode(text))
        reader = sys.modules[module.load_config_from_file.__module__]
        for owner in module, reader:
            vars(owner)["default_config_file"] = f"/proc/self/fd/{file}"


def _composer(module: ModuleType, _: Callable[[], int]) -> None:
    args = module._get_parser().parse_args()
    os.environ.update(rendezvous())
    world = args.world_size or args.nproc or int(os.environ["WORLD_SIZE"])
    _report(world, world, [name for name in ("stdout", "stderr") if getattr(args, name)])
    python = [sys.executable, "-m"] if args.module_mode else [sys.executable]
    words = [os.path.expandvars(os.path.expanduser(word)) for word in args.training_script_args]
    _start([*([] if args.command_mode else python), args.training_script, *words], os.environ)


def _refuse(*_: object) -> NoReturn:
    sys.exit("dstrain: cannot run `accelerate launch` for TPUs or SageMaker; "
             "use another Accelerate configuration")


def adapt(module: ModuleType) -> None:
    """Takes a launcher's module, once it has been imported."""
    name = module.__name__.partition(".")[0]
    feature = {"torch": "torchrun", "accelerate": "accelerate_launch", "composer": "composer"}[name]
    handlers: dict[str, Callable[..., None]]
    if feature == "torchrun":
        os.environ.pop("PET_MONITOR_INTERVAL", None)  # see runtime/worker/launch.c
    if private.problem(feature):  # a program may import a launcher without using it
        handlers = {name: lambda *_, **__: private.require(feature)
                    for name in ("main", "run", "launch_command") if hasattr(module, name)}
    elif feature == "torchrun":
        handlers = {"run": functools.partial(_torchrun, module)}
    elif feature == "composer":
        handlers = {"main": functools.partial(_composer, module)}
    else:
        _provide_defaults(module)
        handlers = {
            "simple_launcher": functools.partial(_accelerate_simple, module),
            **dict.fromkeys(("multi_gpu_launcher", "deepspeed_launcher"), _accelerate_distributed),
            **dict.fromkeys(("tpu_launcher", "tpu_pod_launcher", "sagemaker_launcher"), _refuse)}
    for name, handler in handlers.items():
        intercept((module, name), handler, aliases=False)
