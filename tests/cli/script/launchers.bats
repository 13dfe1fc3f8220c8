#!/usr/bin/env bats
# torchrun and `accelerate launch` in a command, directly or behind a wrapper.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
	export DSTRAIN_PYTHON=${PYTHON:-/usr/bin/python3}
}

write_show() { # a script that records its place, its arguments and the variables that they name
	cat >show.py <<-'END'
		import os, sys
		words = [os.environ.get(word, word) for word in ["RANK", "WORLD_SIZE", *sys.argv[1:]]]
		with open("seen", "a") as seen:
		    seen.write(" ".join(words) + "\n")
	END
}

plans() { # NAME HOSTS ARGUMENTS...
	run -0 "${DSTRAIN:-$REPO/dstrain}" check --print "${@:3}"
	assert_line "name: $1"
	assert_line --regexp "^hosts: \"?$2\"?$"
}

@test "a launcher's script names the run, and its process count is the default of --hosts" {
	plans train local:4 -- torchrun --standalone --nproc_per_node=4 train.py --nproc 2
	plans my.module local:3 -- python -m torch.distributed.run --nproc-per-node 3 -m my.module
	plans tool local:1 -- torchrun --nproc_per_node gpu --no-python tool --nproc 2
	plans train local:2 -- uv run accelerate launch --multi_gpu --num_processes 2 train.py
	plans train local:3 -H local:3 -- torchrun --nproc_per_node 4 train.py
	plans train local:1 -- python train.py torchrun --nproc_per_node 4
	plans torchrun local:1 -- torchrun --help
}

@test "torchrun behind a wrapper that replaces variables starts one process per rank" {
	cat >train.py <<-'END'
		import os, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		total = torch.tensor([1.0 + int(os.environ["RANK"])])
		dist.all_reduce(total)
		print("sum", int(total), "of", os.environ["WORLD_SIZE"])
	END
	cat >run.sh <<-'END'
		export PYTHONPATH=. WORLD_SIZE=8 RANK=0
		torchrun --nproc_per_node 8 --master_port 1 --max_restarts 2 --log_dir logs train.py
		exit
	END
	run -0 ./dstrain run -H local:2 -- sh run.sh
	assert_line "sum 3 of 2"
	assert_line --partial "asks for a world size of 8, but the run has 2"
	assert_line --partial "ignoring the launcher's option --max_restarts"
	assert_line --partial "ignoring the launcher's option --log_dir"
	assert_line --partial "run once per rank"
	refute_output --partial "option --master_port"
}

@test "the old launcher passes the local rank, and the script's exit status is the command's" {
	write_show
	echo 'sys.exit(7)' >>show.py
	run -1 ./dstrain run -- python -m torch.distributed.launch -m show
	assert_output --partial "exited with status 7"
	refute_output --partial "dstrain: ignoring"
	assert_regex "$(cat seen)" '^0 1 --local.rank=0$'
}

@test "a program that calls torchrun as a function continues afterwards" {
	write_show
	run -1 ./dstrain run -- python -c 'from torch.distributed.run import main
main(["--run_path", "show.py", "first"])
main(["--no_python", "sh", "-c", "echo second >>seen"])
main(["--no_python", "false"])'
	assert_output --partial "CalledProcessError"
	assert_equal "$(cat seen)" $'0 1 first\nsecond'
}

@test "a program that has created the process group passes it on to torchrun's script" {
	printf 'import sys, torch.distributed as dist\ndist.barrier()\nprint(dist.get_rank(), *sys.argv, file=open("seen", "a"))\n' >train.py
	./dstrain run -- python -c 'import torch.distributed.run
torch.distributed.init_process_group("gloo")
torch.distributed.run.main(["train.py", "--lr", "1"])'
	assert_equal "$(cat seen)" "0 train.py --lr 1"
}

@test "accelerate launch keeps its variables and this machine's defaults, and starts no further ranks" {
	write_show
	mkdir -p packages/accelerate/commands hf/accelerate
	touch packages/accelerate/__init__.py # hides an installed Accelerate
	printf '# default\nbf16\n' >hf/accelerate/default_config.yaml
	cat >packages/accelerate/commands/launch.py <<-'END'
		import argparse, os, sys
		default_config_file = "missing on this host"
		def load_config_from_file():
		    return open(default_config_file).read().split()[-1]
		def prepare_simple_launcher_cmd_env(args):
		    assert args.num_machines == 1 and not args.mpirun_hostfile
		    return [sys.executable, *sys.argv[1:]], dict(os.environ, ACCELERATE_USE_CPU="False",
		        ACCELERATE_MIXED_PRECISION=load_config_from_file(), MASTER_ADDR="elsewhere")
		simple_launcher = multi_gpu_launcher = deepspeed_launcher = os.abort
		tpu_launcher = tpu_pod_launcher = sagemaker_launcher = os.abort
		def main():
		    simple_launcher(argparse.Namespace(num_processes=2, num_machines=2, mpirun_hostfile="f"))
	END
	HF_HOME=$PWD/hf PYTHONPATH=$PWD/packages ACCELERATE_USE_CPU=true run -0 ./dstrain run -H local:2 -- \
		python -m accelerate.commands.launch show.py ACCELERATE_{MIXED_PRECISION,USE_CPU} MASTER_ADDR
	assert_equal "$(sort seen)" $'0 2 bf16 true 127.0.0.1\n1 2 bf16 true 127.0.0.1'
	assert_line --partial "ignoring the launcher's option --mpirun_hostfile"
	refute_output --partial "world size"
	refute_output --partial "once per rank"
}

@test "a launcher that dstrain cannot adapt fails at the start" {
	run -1 ./dstrain run -- sh -c 'PYTHONPATH=. python -m torch.distributed.run --standalone none.py'
	assert_output --partial 'as in PYTHONPATH=.:$PYTHONPATH'
	echo 'import torch; torch.distributed.init_process_group("gloo")' >train.py
	run -1 ./dstrain run -- sh -c 'WORLD_SIZE=4 python train.py'
	assert_output --partial "WORLD_SIZE was changed to 4, but this process is rank 0 of 1"
}

@test "composer starts one process per rank" {
	write_show
	mkdir -p packages/composer/cli
	touch packages/composer/__init__.py
	cat >packages/composer/cli/launcher.py <<-'END'
		import argparse
		def _get_parser():
		    parser = argparse.ArgumentParser()
		    for name in "nproc world_size stdout stderr module_mode command_mode".split():
		        parser.add_argument(f"--{name}", type=int)
		    parser.add_argument("training_script")
		    parser.add_argument("training_script_args", nargs="...")
		    return parser
		def main():
		    raise NotImplementedError
	END
	PYTHONPATH=$PWD/packages:${PYTHONPATH:-} run -0 ./dstrain run -- python -m composer.cli.launcher --nproc 8 show.py 'node$NODE_RANK'
	assert_equal "$(cat seen)" "0 1 node0"
	assert_line --partial "asks for a world size of 8"
}

@test "spawned ranks train together, and the rest of the script runs once" {
	cp "$REPO/tests/fixtures/scripts/spawned.py" .
	for method in spawn fork; do
		run -0 ./dstrain run -H local:2 --sync local_sgd -- python spawned.py $method
		assert_line --regexp '^model file '
		refute_output --partial warning
		assert_regex "$(xargs <seen)" '^(rank 0 rank 1|rank 1 rank 0) parent$'
		rm seen
	done
}

@test "the last line gives a spawned rank's exception, NaN or wrong world size" {
	cp "$REPO/tests/fixtures/scripts/spawned.py" .
	run -1 ./dstrain run -H local:2 -- python spawned.py fork raise
	assert_regex "${lines[-1]}" "rank 1 .*ValueError: bad sample .spawned.py, line 15"
	run -1 ./dstrain run -H local:2 --sync local_sgd --set sync.period=1 --compress int8 -- python spawned.py fork nan
	assert_regex "${lines[-1]}" "NaN"
	run -1 ./dstrain run -- python spawned.py fork
	assert_regex "${lines[-1]}" "nprocs=2 .*--hosts local:2"
}
