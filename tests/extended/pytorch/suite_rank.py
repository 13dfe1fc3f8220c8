"""One rank of a third-party test suite: suite_rank.py SUITE DIRECTORY [PATTERN].

The suites' own runners start new processes for every test. This one runs all tests in one process
per rank, with a new default group for each, and skips the tests listed in DIRECTORY/done. It writes
the outcome to DIRECTORY/TEST/rank-N. A test that hangs ends the process; suites.py then restarts.
"""
import faulthandler
import gc
import importlib
import os
import pkgutil
import re
import runpy
import socket
import sys
import time
import traceback
import unittest
from datetime import timedelta
from pathlib import Path
from unittest import mock

import torch
import torch.distributed as dist

TIMEOUT_S = int(os.environ.get("TEST_TIMEOUT", "120"))
RANK, WORLD = int(os.environ["RANK"]), int(os.environ["WORLD_SIZE"])


def methods(case, run):
    """Maps the test names of a MultiProcessTestCase to functions that run this rank's part."""
    from torch.testing._internal import common_distributed, common_utils

    skips = {skip.exit_code: skip.message for skip in common_distributed.TEST_SKIPS.values()}

    def call(name, directory):
        test = case(name)
        test.rank, test.file_name = RANK, str(directory / "store")
        common_utils.set_rng_seed(common_utils.SEED or 1234)
        try:
            run(test, name, directory)
        except SystemExit as error:
            if error.code in skips:
                raise unittest.SkipTest(skips[error.code]) from None
            if error.code:
                raise

    return {name: lambda directory, name=name: call(name, directory)
            for name in unittest.defaultTestLoader.getTestCaseNames(case)}


def distributed_tests():
    os.environ.update(BACKEND="gloo", INIT_METHOD="file://")
    from torch.testing._internal.distributed import distributed_test as module

    class Case(module.TestDistBackend, module.DistributedTest._DistTestBase):
        pass

    def run(test, name, directory):  # follows TestDistBackend.setUp and _run
        os.environ["TEMP_DIR"] = str(directory)
        for part in "barrier", "test_dir":
            (directory / part).mkdir(exist_ok=True)
        module.INIT_METHOD, module.Barrier.barrier_id = f"file://{directory}/second-store", 0
        seconds = module.CUSTOM_PG_TIMEOUT.get(name, module.default_pg_timeout)
        dist.init_process_group("gloo", init_method=test.init_method, world_size=WORLD, rank=RANK,
                                timeout=timedelta(seconds=seconds))
        meet(directory, "initialised")
        getattr(test, name)()

    return methods(Case, run)


def autograd_tests():
    from torch.testing._internal.common_utils import TestCase
    from torch.testing._internal.distributed import ddp_under_dist_autograd_test as module
    from torch.testing._internal.distributed.rpc import tensorpipe_rpc_agent_test_fixture as agent

    class Case(agent.TensorPipeRpcAgentTestFixture, module.DdpComparisonTest, TestCase):
        world_size = WORLD

    return methods(Case, lambda test, name, _: getattr(test, name)())


def run_on_cpus(script):
    """Runs a script of Accelerate. Two of them assume GPUs, and need an adjustment."""
    if script.endswith("test_distributed_data_loop"):
        module = importlib.import_module(script)
        for function in dir(module):  # Accelerate ignores join_uneven_inputs on CPUs, so these hang
            if re.match("test_(can_)?join_", function):
                setattr(module, function, lambda *_: None)
        module.main()
    elif script.endswith("test_ddp_comm_hook"):
        ddp = torch.nn.parallel.DistributedDataParallel
        init = ddp.__init__

        def init_without_devices(*args, device_ids=None, output_device=None, **options):
            init(*args, **options)

        with mock.patch.object(ddp, "__init__", init_without_devices):
            importlib.import_module(script).main()
    else:
        runpy.run_module(script, run_name="__main__", alter_sys=True)


def accelerate_scripts():
    from accelerate import state
    from accelerate.test_utils import scripts

    def run(name, directory):
        state.AcceleratorState._reset_state(reset_partial_state=True)
        state.GradientState._reset_state()
        if RANK == 0:  # gloo's previous store may still be listening
            with socket.create_server(("127.0.0.1", 0)) as server:
                (directory / "port").write_text(str(server.getsockname()[1]))
        meet(directory, "port")
        os.environ["MASTER_PORT"] = (directory / "port").read_text()
        run_on_cpus(f"{scripts.__name__}.{name}")

    # test_notebook starts its own processes. The other scripts in external_deps download models or
    # need DeepSpeed.
    names = [module.name for module in pkgutil.iter_modules(scripts.__path__)
             if module.name.startswith("test_") and module.name != "test_notebook"]
    if importlib.util.find_spec("evaluate"):
        names.append("external_deps.test_metrics")
    return {name: lambda directory, name=name: run(name, directory) for name in names}


def meet(directory, point):
    """A barrier that does not depend on the group under test."""
    (directory / f"{point}-{RANK}").touch()
    while not all((directory / f"{point}-{rank}").exists() for rank in range(WORLD)):
        time.sleep(0.005)


def outcome_of(test, directory):
    try:
        test(directory)
    except unittest.SkipTest as reason:
        return f"skipped\n{reason}"
    except (Exception, SystemExit):
        return f"failed\n{traceback.format_exc()}"
    return "passed"


def run_test(test, directory):
    directory.mkdir(exist_ok=True)
    environment = dict(os.environ)
    with open(directory / f"rank-{RANK}", "w", buffering=1) as result:
        faulthandler.enable(result)
        faulthandler.dump_traceback_later(TIMEOUT_S, exit=True, file=result)
        outcome = outcome_of(test, directory)
        print(outcome, file=result)
        if not outcome.startswith("failed"):  # after a failure, closing releases the other ranks
            meet(directory, "returned")
        (directory / f"returned-{RANK}").touch()
        if dist.is_initialized():
            dist.destroy_process_group()
        gc.collect()
        meet(directory, "closed")
        faulthandler.cancel_dump_traceback_later()
        faulthandler.disable()
    os.environ.clear()
    os.environ.update(environment)
    torch.set_default_dtype(torch.float32)


def main(suite, root, pattern=""):
    root = Path(root)
    tests = {"distributed_test": distributed_tests, "ddp_under_dist_autograd": autograd_tests,
             "accelerate": accelerate_scripts}[suite]()
    done = (root / "done").read_text().split()
    gc.freeze()  # makes the collection after each test fast
    pending = [name for name in tests if name not in done and re.search(pattern, name)]
    # Distributed autograd keeps the first RPC agent of a process, so each test needs a new one.
    names = pending[:1] if suite == "ddp_under_dist_autograd" else pending
    for name in names:
        print(f"--- {name}", flush=True)
        run_test(tests[name], root / name)
    if names == pending:
        (root / "complete").touch()


if __name__ == "__main__":
    main(*sys.argv[1:])
