"""Runs the unchanged scripts in scripts/ with torchrun and with dstrain, and compares them."""
import json
import math
import re
import shutil
import socket
import statistics
import subprocess
from pathlib import Path

TIMEOUT_S = 900
STEPS = 100  # as in scripts/task.py
UNTRAINED_LOSS = math.log(32)
# A rank with PyTorch's own gloo backend occasionally aborts with this message as Python exits.
ABORT_AT_EXIT = "terminate called without an active exception"

SETTINGS = {
    "bsp": [],
    "resume": [],
    "int8": ["compress=int8"],
    "local_sgd": ["sync=local_sgd", "sync.period=8"],
    "ds_sync": ["sync=ds_sync", "compress=int8"],
}
# Relative to bsp. local_sgd averages 12 times, and also to evaluate, to save and at the end.
BYTE_LIMITS = {"int8": 0.30, "local_sgd": 0.17}
# In every step, Trainer gathers token counts and Lightning broadcasts a stop flag. Whether that
# takes a tenth of the time depends on the machine.
TRUE_WARNINGS = {
    "local_sgd": "own collective at .*(accelerate/utils/operations.py|Lightning calls it)",
}

# The command of each script, and its runs besides torchrun and bsp.
SCRIPTS = {
    "trainer": (["train_trainer.py"], ["resume", "int8", "local_sgd"]),
    "lora": (["train_trainer.py", "--lora"], ["int8", "local_sgd"]),
    "accelerator": (["train_accelerate.py"], ["int8", "local_sgd", "ds_sync"]),
    "lightning": (["train_lightning.py"], ["int8", "local_sgd"]),
    "fsdp2": (["train_fsdp2.py"], []),
}


def execute(command, directory):
    """Runs a command in a new copy of the scripts, and returns the script's result."""
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(Path(__file__).with_name("scripts"), directory)
    with open(directory / "output", "w") as output:
        status = subprocess.call(["timeout", "-k", "60", str(TIMEOUT_S), *command], cwd=directory,
                                 stdout=output, stderr=output)
    if status:
        raise RuntimeError(f"exit status {status}; see {directory / 'output'}")
    return json.loads((directory / "result.json").read_text())


def run_torchrun(python, command, directory, attempts=3):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
    # With Python 3.11, PyTorch 1.13 cannot parse the default values of --redirects and --tee.
    launcher = [python, "-m", "torch.distributed.run", "--nproc_per_node=2", "--redirects=1",
                "--tee=1", "--log_dir=logs", f"--master_port={port}"]
    try:
        return execute([*launcher, *command], directory)
    except RuntimeError:
        if attempts == 1 or ABORT_AT_EXIT not in (directory / "output").read_text():
            raise
    print("torchrun aborted; repeating the reference run")
    return run_torchrun(python, command, directory, attempts - 1)


def run_dstrain(dstrain, command, directory):
    """The name of the directory selects the settings."""
    flags = [word for setting in SETTINGS[directory.name] for word in ("--set", setting)]
    hosts = "local:3" if directory.name == "ds_sync" else "local:2"
    result = execute([dstrain, "run", "--hosts", hosts, "--run-dir", "run", *flags, "--", *command],
                     directory)
    metrics = map(json.loads, (directory / "run/metrics.jsonl").read_text().splitlines())
    return {**json.loads((directory / "run/result.json").read_text()), **result,
            "losses": [line.get("loss") for line in metrics if line["kind"] == "step"],
            "warnings": re.findall("dstrain: warning: (.*)", (directory / "output").read_text())}


def problems(name, run, bsp, torchrun):
    if name in ("bsp", "resume") and run["weights"] != torchrun["weights"]:
        yield "the weights differ from torchrun's"
    progress = UNTRAINED_LOSS - torchrun["validation_loss"]
    if not UNTRAINED_LOSS - run["validation_loss"] > 0.9 * progress > 0.3:
        yield f"validation loss {run['validation_loss']}, torchrun {torchrun['validation_loss']}"
    for key in "payload_sent", "bytes_sent":
        if name in BYTE_LIMITS and not 0 < run[key] < BYTE_LIMITS[name] * bsp[key]:
            yield f"{key} is {run[key]}, against {bsp[key]} with bsp"
    for warning in run["warnings"]:
        busy = "times as long as before" in warning
        if not busy and not re.search(TRUE_WARNINGS.get(name, "$^"), warning):
            yield f"warning: {warning}"
    if name == "resume":
        if not 0 < run["step"] < STEPS:
            yield f"the resumed script ran {run['step']} steps"
    elif run["step"] != STEPS or None in run["losses"]:
        yield f"dstrain counted {run['step']} steps, {run['losses'].count(None)} without a loss"
    elif not math.isclose(statistics.mean(run["losses"]), run["training_loss"], rel_tol=1e-3):
        yield f"mean reported loss {statistics.mean(run['losses'])}, script {run['training_loss']}"


def check(dstrain, python, root, script, pattern):
    """Prints the figures of each run. Yields its name and its problems, if any."""
    command, names = SCRIPTS[script]
    torchrun, bsp = run_torchrun(python, command, root / "torchrun"), None
    print(f"{script:12} {'torchrun':10} loss {torchrun['validation_loss']:.4f}")
    for name in "bsp", *(name for name in names if re.search(pattern, name)):
        resume = ["--resume", root / "bsp/out/checkpoint-60"] if name == "resume" else []
        run = run_dstrain(dstrain, [python, *command, *resume], root / name)
        bsp = bsp or run
        print(f"{script:12} {name:10} loss {run['validation_loss']:.4f},", ", ".join(
            f"{key} {run[key] / 1e6:5.1f} MB ({run[key] / max(bsp[key], 1):6.1%})"
            for key in ("payload_sent", "bytes_sent")))
        yield name, "; ".join(problems(name, run, bsp, torchrun))
