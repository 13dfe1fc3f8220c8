#!/usr/bin/env bats
# `dstrain run -- COMMAND`: the command line, refusals, plans, output, status and the queue.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/queue
load ../../support/lean

setup_file() {
	lean_torch
}

refuses() { # MESSAGE ARGUMENTS...
	local message=$1

	shift
	run ./dstrain run "$@"
	assert_failure 2
	assert_output --partial "$message"
	assert [ ! -e runs ]
}

result() { # RUN PYTHON-EXPRESSION of r, the result
	python3 -c 'import json, sys
r = json.load(open(sys.argv[1] + "/result.json"))
print(eval(sys.argv[2]))' "$@"
}

@test "the operands are a command, a recipe, or both" {
	printf '#!/bin/sh\necho "$RANK of $WORLD_SIZE $*" >>ranks\n' >job.sh
	chmod +x job.sh recipe.yaml
	./dstrain run -H local:2 -- ./job.sh
	assert_equal "$(sort ranks | xargs)" "0 of 2 1 of 2"
	assert_equal "$(result runs/job 'r["state"], r["step"], r["loss"]')" "('done', 0, None)"
	./dstrain run -- ./job.sh
	assert [ -e runs/job-2/result.json ]
	printf 'name: named\nhosts: local:3\ncompress: int8\nmodel: {command: [false]}\n' >wan.yaml
	./dstrain run wan.yaml -- ./job.sh --set 'a b'
	assert_equal "$(grep -c 'of 3 --set a b$' ranks)" 3
	assert grep -q 'scheme: int8' runs/named/recipe.yaml
	cp recipe.yaml plain
	for recipe in recipe.yaml plain synthetic-mlp; do
		run -0 "${DSTRAIN:-$REPO/dstrain}" check --print -- "$recipe"
		assert_output --partial "preset: mlp"
	done
	run -0 ./dstrain check --print -- python -m my.module
	assert_line "name: my.module"
}

@test "unsupported launchers and incomplete command lines get the command to use" {
	touch train.py
	refuses "use: dstrain run -H local:2 -- python train.py --lr 0.1" -H local:2 python train.py --lr 0.1
	refute_output --partial "unknown flag"
	refuses "use: dstrain run -- python3 train.py --lr 0.1" -- train.py --lr 0.1
	refuses "'deepspeed' and its options do not apply; use: dstrain run --hosts a,b --set sync=diloco -- python3 -m my.module -n 'a b'" \
		-H a,b --set sync=diloco -- deepspeed --num_nodes 2 --module my.module -n 'a b'
	refuses "--hosts local:8 -- python3 train.py" -- deepspeed --num_gpus 8 train.py
	refuses "--hosts local:3 -- python -u train.py" -- /usr/bin/mpirun -np 3 python -u train.py
}

@test "neither a dry run nor dstrain plan starts the command" {
	local network=$REPO/recipes/networks/two-racks.yaml

	run ./dstrain run --dry-run --set sync=auto --emulate "$network" -- touch ran
	assert_success
	assert_line "each rank runs (in directory $(pwd -P)): touch ran"
	assert_line "plan: chosen once the script has built its model"
	echo 'model: {command: [touch, ran]}' >command.yaml
	run ./dstrain plan command.yaml --links "$network"
	assert_failure 2
	assert_output --partial "pass --bytes"
	assert [ ! -e ran ]
}

@test "the output of rank 0 is shown as text, and a failure shows the failing rank's" {
	local say='printf "1 %%\r\033[1mrank $RANK\033[0m\nno newline"'

	./dstrain run -H local:2 --json -- sh -c "$say" >out 2>said
	run -0 grep -v '^dstrain: ' said
	assert_output $'rank 0\nno newline'
	python3 -m json.tool out
	run -0 ./dstrain run -H local:2 --quiet -- sh -c "$say"
	assert_output ""
	run ./dstrain run -H local:2 -- sh -c '[ "$RANK" = 0 ] || { echo "no data" && exit 4; }'
	assert_failure 1
	assert_output --regexp "rank-1.log:.*no data.*rank 1 on 'local': 'sh' exited with status 4"
}

@test "a traceback is printed once, and the error comes last" {
	printf 'import os, time\ntime.sleep(600 * (os.environ["RANK"] != os.environ["FAILS"]))\nopen("absent")\n' >train.py
	for rank in 0 1; do
		FAILS=$rank run -1 ./dstrain run -H local:2 -- python3 train.py
		assert_equal "$(grep -c Traceback <<<"$output")" 1
		assert_regex "${lines[-1]}" "^dstrain: error: rank $rank .*FileNotFoundError.*train.py, line 3"
	done
}

@test "the error gives the cause from any Python process, unless the command survives it" {
	run -1 ./dstrain run -- python3 -c 'import subprocess; subprocess.check_call(["python3", "-c", "import absent"])'
	assert_regex "${lines[-1]}" "status 1 after ModuleNotFoundError: No module named 'absent'"
	run -1 ./dstrain run -- python3 -c 'import argparse; argparse.ArgumentParser().parse_args()' --lr
	assert_regex "${lines[-1]}" "status 2 after a usage error: unrecognized arguments: --lr"
	run -1 ./dstrain run -- python3 -c 'import sys; sys.exit("no data")'
	assert_regex "${lines[-1]}" "no data$"
	./dstrain run -- sh -c 'python3 -c "import absent" || true'
}

@test "the error gives the cause although the script has replaced sys.excepthook" {
	local fail='import sys; sys.excepthook = print; raise ValueError("no vocabulary")'

	for start in pass 'import torch; torch.distributed.init_process_group("gloo")'; do
		run -1 ./dstrain run -- /usr/bin/python3 -c "$start; $fail"
		assert_regex "${lines[-1]}" "error: .*ValueError: no vocabulary"
	done
}

@test "only a command that succeeds is warned that compression had no effect" {
	run -0 ./dstrain run -H local:2 --set compress=int8 -- true
	assert_output --partial 'had no effect'
	run -1 ./dstrain run -H local:2 --set compress=int8 -- sh -c 'exit $RANK'
	refute_output --partial 'had no effect'
}

@test "status shows a running command, and stop sends it SIGTERM" {
	./dstrain run -H local:2 --run-dir run --detach -- sh -c \
		'trap "touch saved-$RANK; exit" TERM; touch up-$RANK; while :; do sleep 0.1; done' 3>&-
	wait_for 60 test -e up-0 -a -e up-1
	wait_for 60 status_shows run '^state +running$'
	run -0 ./dstrain status run
	assert_line --regexp '^program +sh -c '
	./dstrain stop run
	assert [ -e saved-0 -a -e saved-1 ]
	assert_equal "$(result run 'r["state"], r["exit_status"]')" "('stopped', 143)"
}

@test "the queue runs a command in every slot, from the code that it was added with" {
	echo 'echo "old $RANK" >>ran' >job.sh
	add_gate
	queue add --quiet --after 1 --train -H local:2 -- sh job.sh
	queue add --quiet --after 2 --set compress=int8 --run-dir packed -- true
	run -0 queue add --after 3 -H local:2 -- sh -c 'echo "once $RANK" >>ran'
	assert_output --partial "add --train"
	echo 'echo new >>ran' >job.sh
	touch go
	wait_for 60 are 'done' 'done' 'done' 'done'
	assert_equal "$(sort ran | xargs)" "old 0 old 1 once"
	assert_equal "$(job_field 2 name)" job
	assert grep -q 'scheme: int8' packed/recipe.yaml
}

@test "a rank that the others wait for in a collective is named" {
	cat >train.py <<-'END'
		import os, time, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(3, 2))
		optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
		for step in range(3):
		    while step == 2 and dist.get_rank() == 1 and not os.path.exists("go"):
		        time.sleep(0.1)
		    model(torch.randn(8, 3)).sum().backward()
		    optimizer.step()
	END
	./dstrain run -H local:2 -- /usr/bin/python3 train.py >out 2>said 3>&- &
	wait_for 120 grep -q 'waiting for rank 1 (local), which finished step 2 ' said
	run -0 ./dstrain status runs/train
	touch go
	wait $!
	assert_line --regexp '^state +training$'
	assert_line --regexp '^steps +2$'
}

@test "the plan is chosen for the script's model, which starts once, and the run is reported" {
	printf 'nic: 100mbit\ndelay: 1ms\nracks: {r1: "h[1-3]"}\n' >network.yaml
	cat >train.py <<-'END'
		import torch, torch.distributed as dist
		from dstrain._connection import warn
		print("started", file=open("starts", "a"))
		dist.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(300, 200))
		optimizer = torch.optim.AdamW(model.parameters())
		warn("the same\033[2J\non every rank")
		for step in range(6):
		    optimizer.zero_grad()
		    model(torch.randn(8, 300)).square().mean().backward()
		    optimizer.step()
	END
	run ./dstrain run --emulate network.yaml --set sync=auto --set metrics=tensorboard \
		-- /usr/bin/python3 train.py
	assert_success
	assert_equal "$(wc -l <starts)" 3
	assert_line "dstrain: the model has 60200 parameters"
	assert_line --regexp '^dstrain: plan: .*, predicted [0-9.e-]+ s of communication per step'
	assert_equal "$(grep -cF 'warning: the same?[2J on every rank' <<<"$output")" 1
	assert_line --regexp '^step time +[0-9.e-]+ s, including'
	assert [ -s "$(sed -n 's/^model file *//p' <<<"$output")" ]
	assert grep -q 'order: planned' runs/train/recipe.yaml
	assert grep -q 'scheme: none' runs/train/recipe.yaml
	assert_equal "$(result runs/train 'r["plan"]["name"]')" \
		"$(python3 -c 'import json; print(json.load(open("runs/train/plan.json"))["name"])')"
	assert_equal "$(result runs/train 'r["step"], r["steps"], r["payload_sent"] > 6 * 60200 * 4')" \
		"(6, 0, True)"
	run -0 ./dstrain status runs/train
	assert_line --regexp '^steps +6$'
	assert_line --regexp '^software +Python'
	./dstrain ckpt verify runs/train
	./dstrain report runs/train -o report.html
	assert grep -qE '<dt>Step time</dt><dd[^>]*>[0-9.e-]+ s<' report.html
	for command in eval export; do
		run ./dstrain "$command" runs/train
		assert_failure 1
		assert_output --partial "safetensors.torch.load_file"
	done
	run ./dstrain resume runs/train --set sync=local_sgd
	assert_success
	assert_line --regexp '^model file .*/step-12/model.safetensors$'
	assert_equal "$(grep -c '"kind":"step"' runs/train/metrics.jsonl)" 12
}

@test "resume adds options to a command, or replaces it" {
	echo 'echo "$LR $*" >>seen' >train.sh
	./dstrain run --quiet --run-dir run -- sh train.sh first
	./dstrain resume --quiet run -- --resume "a b"
	./dstrain resume --quiet run -- --resume "a b" ckpt=last
	./dstrain resume --quiet run -- LR=2 sh train.sh second
	./dstrain resume --quiet -- run
	assert_equal "$(cat seen)" $' first\n first --resume a b\n first --resume a b ckpt=last\n2 second\n2 second'
}

@test "the hint to resume asks for options only until some have been given" {
	run -1 ./dstrain run --launch --run-dir run -- false
	run -1 ./dstrain resume run
	assert_output --partial "dstrain resume run [-- OPTIONS"
	run -1 ./dstrain resume run -- --resume last
	assert_output --partial "dstrain resume run (keeps your changes"
	run -1 ./dstrain resume run -- --resume last
	run -1 ./dstrain resume run
	assert_output --partial "dstrain resume run (keeps your changes"
	assert_equal "$(json 'it["command"]' <run/result.json)" "false --resume last"
}
