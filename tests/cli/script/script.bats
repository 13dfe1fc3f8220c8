#!/usr/bin/env bats
# Scripts of the user's: trained with every strategy and scheme, as by others; their failures; their checkpoints.
# bats file_tags=long
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables
# Slow: about 30 processes import PyTorch, and a script trains with every strategy.

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	cp "$REPO"/tests/fixtures/scripts/*.py .
	cat >recipe.yaml <<-'END'
		name: tiny
		hosts: local:2
		model: {script: tiny.py, python: /usr/bin/python3}
		train: {epochs: 10, batch: 64}
		checkpoint: {every: 20}
	END
}

# Neither dstrain nor a script may stay behind.
teardown() {
	wait_for 8 no_script || { scripts | xargs -r ps -o pid,stat,args -p; scripts | xargs -r kill -9; false; }
	dstrain_teardown
}

assert_learns() { # [RUN]
	tail -n 1 "${1:-run}/metrics.jsonl" | python3 -S -c 'import json, sys
end = json.loads(sys.stdin.read())
assert end["step"] == 80 and end["accuracy"] > 0.85, end'
}

@test "two ranks train as DistributedDataParallel does, bit for bit" {
	OUT=$PWD/steps train --quiet --set train.steps=100
	run -0 /usr/bin/python3 ddp.py steps "$PWD/meeting"
	assert_output $'100 losses, 0 differ []\n100 losses, 0 differ []'
}

# Without PyTorch, which takes seconds to start.
@test "a NumPy script trains with every strategy and every kind of compression scheme" {
	for strategy in $(batch_strategies); do
		[[ $strategy != @(coded_reduce|fedgen|ist) ]] || continue # for built-in models only
		period=()
		# Five rounds would send only a seventh of the weights.
		[ "$strategy" != sparseloco ] || period=(--set sync.period=2)
		train --quiet --run-dir "$strategy" --set model.script=arrays.py \
			--set sync="$strategy" "${period[@]}" || fail "$strategy"
		assert_learns "$strategy"
	done
	# Scripts share the schemes with built-in models, for which compress.bats trains them all.
	for scheme in fp16 qsgd signum topk dgc cat powersgd fedtoe; do
		train --quiet --run-dir "with-$scheme" --set model.script=arrays.py \
			--set compress="$scheme" || fail "$scheme"
		tail -n 1 "with-$scheme/metrics.jsonl" | grep -q '"step":80' || fail "$scheme"
	done
}

@test "buffers with infinities, such as attention masks, keep their values" {
	export PREPARE="
mask = torch.tensor([0., float('-inf')])
model.register_buffer('mask', mask.clone())
model.register_buffer('cache', mask.clone(), persistent=False)"
	export EACH="assert torch.equal(model.mask, mask) and torch.equal(model.cache, mask)"
	train --quiet --set train.steps=20
	./dstrain resume run --quiet --set train.steps=80
	assert_learns
}

@test "schemes whose error feedback has momentum take it over from the optimizer" {
	EACH="assert optimizer.param_groups[0]['momentum'] == 0" \
		train --quiet --hosts local:1 --set compress=topk
	EACH="assert optimizer.param_groups[0]['momentum'] == 0.9" \
		train --quiet --hosts local:1 --run-dir plain --set compress=qsgd
	run -0 train --run-dir votes --set compress=signum
	assert_output --partial "set the script's lr=0.0001"
}

@test "accumulated and skipped gradients do not hang, and unused parameters are unchanged" {
	PREPARE="model.unused = torch.nn.Parameter(torch.ones(3))" EACH="
assert bool((model.unused == 1).all())
if run.step % 4 == 1:
    with run.no_sync():
        for _ in range(run.rank):
            F.cross_entropy(model(a), b).backward()
    F.cross_entropy(model(a) if run.step < 40 else model[2](model[1](model[0](a))), b).backward()
if run.step == 79:
    optimizer.step = lambda: None" train --quiet
	assert_learns
}

@test "a script's failure is reported with its cause and line" {
	assert_fails() { # MESSAGE PREPARE EACH
		PREPARE=$2 EACH=$3 run train --quiet --run-dir "$((++runs))" --hosts "local:${ranks:-1}" \
			--set model.script=arrays.py
		assert_failure
		assert_output --partial "$1"
	}
	runs=0
	ranks=2 assert_fails "the script failed: ValueError: no more pictures (arrays.py, line" "" \
		"if run.step == 5 and run.rank == 1: raise ValueError('no more pictures')"
	run -0 grep -A 1000 '^Traceback' 1/logs/rank-1.log
	assert_line --index 0 "Traceback (most recent call last):"
	assert_line --index 1 --partial "File \"$PWD/arrays.py\", line"
	assert_line "ValueError: no more pictures"
	assert_fails "the script failed: ModuleNotFoundError: No module named 'numpi' (arrays.py, line" "import numpi" ""
	assert_output --partial "; install it for /usr/bin/python3, or select another interpreter with model.python"
	assert_fails "the script failed: RuntimeError: one two (arrays.py, line" "raise RuntimeError('one\\n  two')" ""
	assert_fails "the script exited without calling dstrain.attach" "sys.exit(0)" ""
	assert_fails "the script exited before training finished" "" "sys.exit(0)"
	assert_fails "the script exited with status 7" "" "sys.exit(7)"
	assert_fails "the script exited: no data" "sys.exit('no data')" ""
	assert_fails "the script was killed by SIGKILL" "" "os.kill(os.getpid(), 9)"
	assert_fails "the script is suspended (SIGSTOP)" "" "if run.rank == 0: os.kill(os.getpid(), 19)"
	assert_fails "the script has already joined the run" "" "dstrain.attach_arrays([])"
	assert_fails "the loss became NaN or infinite at step" "" "run.arrays[0][:] = float('nan')"
}

@test "a program that cannot run the script is named" {
	run train --quiet --set model.python=/nonexistent/python3
	assert_failure
	assert_output --partial "cannot start '/nonexistent/python3': No such file or directory; check model.python"
}

@test "a recipe finds the script next to it, from any directory" {
	mkdir elsewhere
	(cd elsewhere && ../dstrain check ../recipe.yaml)
	(cd elsewhere && run ../dstrain check ../recipe.yaml --set model.script=tiny.py && assert_failure 2)
}

@test "keys that only built-in models have are errors" {
	run ./dstrain check recipe.yaml --set train.optimizer=adam --set train.clip=1 --set data.format=idx
	assert_failure 2
	for key in train.optimizer.name train.clip data.format; do
		assert_output --partial "$key: applies only to built-in models"
	done
	run ./dstrain check recipe.yaml
	assert_success
}

# Dropout, running statistics, a schedule: each has state of its own.
@test "a script that is stopped at any step resumes exactly" {
	export PREPARE="model.insert(1, torch.nn.BatchNorm1d(16)); model.insert(3, torch.nn.Dropout(0.2))"
	local ranks=0
	for strategy in bsp local_sgd; do
		rm -rf run whole
		flags=(--set "sync=$strategy" --hosts "local:$((++ranks))") # the second's ranks differ
		# Steps that sleep: few are done until the signal comes.
		EACH="__import__('time').sleep(0.02)" begin 15 --set train.steps=1000000 "${flags[@]}"
		kill -INT "$orchestrator"
		wait "$orchestrator" || true
		end=$(($(steps_of run) + 30))
		./dstrain resume run --quiet --set train.steps=$end
		train --quiet --run-dir whole --set train.steps=$end "${flags[@]}"
		assert_same_training whole run
	done
}

@test "a run resumes on a different number of ranks, and eval reproduces its evaluation" {
	EACH="seen or torch.optim.lr_scheduler.ConstantLR(optimizer, 1)" train --quiet --hosts local:1 --set train.steps=40
	grep -r "the learning-rate scheduler is not checkpointed" run/logs
	./dstrain resume run --quiet --hosts local:2 --set train.steps=80
	assert_learns
	run ./dstrain eval run --json
	assert_success
	echo "$output" | python3 -c 'import json, sys
now, then = json.load(sys.stdin), json.loads(sys.argv[1])
assert now["samples"] == 512 and now["accuracy"] == then["accuracy"], (now, then)' \
		"$(tail -n 1 run/metrics.jsonl)"
}

@test "DistributedDataParallel over dstrain is that over gloo" {
	train --quiet --set model.script=group.py --set model.arguments=[]
	assert_equal "$(grep -h "^rank" run/logs/rank-1.log run/logs/rank-0.log)" "$(/usr/bin/python3 group.py "$PWD/meeting")"
	grep -q "Cannot use ReduceOp.BAND with non-integral dtype" run/logs/rank-0.log
	run train --run-dir other --set model.script=group.py --set compress=topk --hosts local:1
	assert_failure
	assert_output --partial "dstrain.init_process_group supports only plain gradient summation"
}

@test "a script with DistributedDataParallel can be stopped" {
	STEPS=1000000000 ./dstrain run recipe.yaml --hosts local:1 --set model.script=group.py --run-dir run >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 grep -q "runs its own training loop" said
	./dstrain stop run
	wait "$orchestrator" || true
	run -0 cat said
	refute_output --partial error
}

@test "without dstrain, the same script trains alone" {
	run env PYTHONPATH="$REPO/runtime/script:$PYTHONPATH" DSTRAIN_EPOCHS=10 /usr/bin/python3 tiny.py
	assert_success
	assert_output --partial "training in one process for 80 steps with batch size 64"
	assert_output --regexp "step 80: loss .*"
	assert_output --regexp "test loss 0.*, accuracy 9[0-9].[0-9]* %"
}
