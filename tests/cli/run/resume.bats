#!/usr/bin/env bats
# bats file_tags=long
# dstrain resume: an interrupted run ends with the result of an uninterrupted one.
# shellcheck disable=SC2030,SC2031 # each test is a subshell

load ../../support/dstrain

# Steps of a few milliseconds, in which ranks sleep: few are done until a signal comes.
slowly() {
	cat >recipe.yaml <<-'END'
		name: slow
		hosts: local:2
		data: {format: synthetic, samples: 3200, features: 64, classes: 10, noise: 2}
		model: {preset: mlp, hidden: [64]}
		train: {batch: 128, optimizer: {name: sgd, lr: 0.05, momentum: 0.9}}
		fault: {compute: 5ms}
		checkpoint: {every: 30, keep: 2}
	END
}

# Starts an endless run, runs COMMAND after STEPS steps, and checks the exit status of the run.
interrupted() { # STEPS STATUS COMMAND...
	local steps=$1 wanted=$2 status=0

	shift 2
	begin "$steps" --set train.steps=1000000 "${flags[@]}"
	"$@"
	wait "$orchestrator" || status=$?
	assert_equal "$status" "$wanted"
	wait_for 8 nothing_runs
}

# Resumes the run for 60 more steps, and compares it with an uninterrupted one.
assert_resumes_exactly() {
	local end

	end=$(($(steps_of run) + 60))
	./dstrain resume run --set train.steps=$end >out 2>&1
	train --quiet --run-dir whole "${flags[@]}" --set train.steps=$end
	assert_same_training whole run
}

# No two runs of ranks that go at their own pace are the same.
assert_as_good() { # DIR
	tail -n 1 "$1/metrics.jsonl" | python3 -c 'import json, sys
end = json.loads(sys.stdin.read())
assert end["step"] == 40 and end["accuracy"] > 0.5, end'
}

assert_stop_changes_nothing() { # FLAGS
	flags=("$@")
	rm -rf whole run
	interrupted 20 130 signal INT
	assert_resumes_exactly
}

signal() { # NAME
	kill -"$1" "$orchestrator"
}

flip_byte() { # FILE OFFSET
	python3 -c 'import sys
with open(sys.argv[1], "r+b") as file:
	file.seek(int(sys.argv[2]))
	byte = file.read(1)[0]
	file.seek(int(sys.argv[2]))
	file.write(bytes([byte ^ 255]))' "$@"
}

kill_a_worker() {
	kill -9 "$(workers | tail -n 1)"
}

# Checkpoints are written in the background, so they can be several steps late.
after_checkpoint() { # COMMAND...
	wait_for 60 status_shows run '^last checkpoint +step ([6-9][0-9]|[0-9]{3,})$'
	"$@"
}

@test "a run that is stopped repeatedly by Ctrl-C or SIGTERM resumes exactly" {
	slowly
	interrupted 2 130 signal INT
	assert_equal "$(cat out)" ""
	run -0 cat said
	assert_output --regexp 'stopped after step [0-9]+; continue with: dstrain resume run'
	interrupted_again 143 TERM
	interrupted_again 130 INT
	assert_resumes_exactly
}

# As interrupted, of a resumed run.
interrupted_again() { # STATUS SIGNAL
	local status=0 steps

	steps=$(($(steps_of run) + 50))
	./dstrain resume run >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 has_steps run "$steps"
	signal "$2"
	wait "$orchestrator" || status=$?
	assert_equal "$status" "$1"
	run -0 cat said
	assert_output --partial "resuming from step"
}

@test "a run whose orchestrator was killed resumes exactly" {
	slowly
	interrupted 75 137 after_checkpoint signal KILL
	assert_resumes_exactly
	run -0 cat out
	[[ $output =~ "resuming from step "([0-9]+) ]]
	[ "${BASH_REMATCH[1]}" -ge 60 ] && [ $((BASH_REMATCH[1] % 30)) = 0 ]
}

@test "a run whose worker was killed resumes exactly" {
	slowly
	interrupted 75 3 after_checkpoint kill_a_worker
	run -0 cat said
	assert_output --regexp "the checkpoint of step [0-9]+0 is kept; continue with: dstrain resume run"
	assert_resumes_exactly
}

# A strategy may depend on the number of steps: both runs are asked for as many.
@test "every strategy trains in micro-batches and resumes, and synchronous ones resume exactly" {
	local strategy

	slowly
	for strategy in $(batch_strategies); do
		rm -rf whole run
		train --quiet --set train.steps=40 --set checkpoint.every=23 --set fault.compute=0s \
			--set train.micro_batch=24 --set sync.strategy="$strategy"
		cp -r run whole
		rm -r run/checkpoints/step-40
		if is_paced whole; then # these may have passed the step to save at
			[ -z "$(newest run)" ] || ./dstrain resume run >out 2>&1
			assert_as_good run
		else
			./dstrain resume run >out 2>&1
			grep -q "resuming from step 23" out
			assert_same_training whole run
		fi
	done
}

# A scheme may depend on the number of steps: both runs are asked for as many.
@test "every optimizer and compression scheme resumes exactly" {
	local choice noise flags=(--quiet --set train.steps=40 --set checkpoint.every=23 --set fault.compute=0s)

	slowly
	sed -i 's/optimizer: {name: sgd, lr: 0.05, momentum: 0.9}/optimizer: {name: sgd, lr: 0.001}/' recipe.yaml
	for choice in $(registry optim | sed 's/^/train.optimizer.name=/') \
		$(registry compress | sed 's/^/compress.scheme=/'); do
		rm -rf whole run
		noise=()
		[ "$choice" != compress.scheme=dp_sign ] || noise=(--set compress.noise=seeded)
		train "${flags[@]}" --set "$choice" "${noise[@]}"
		cp -r run whole
		rm -r run/checkpoints/step-40
		./dstrain resume run >out 2>&1
		grep -q "resuming from step 23" out
		assert_same_training whole run
	done
}

@test "dropout, schedules and shards by label resume exactly" {
	slowly
	# The schedule needs a fixed number of steps. Slow steps leave time to interrupt the run.
	flags=(--set model.dropout=0.2 --set data.shard=by_label --set train.clip=1
		--set train.schedule.name=cosine --set train.schedule.warmup=10
		--set train.steps=300 --hosts local:3 --set fault.compute=100ms)
	train --quiet --run-dir whole "${flags[@]}" --set fault.compute=0s
	interrupted 20 130 signal INT
	./dstrain resume run --quiet --set fault.compute=0s
	assert_same_training whole run
}

@test "every transport resumes exactly" {
	slowly
	for transport in $(registry transport); do
		assert_stop_changes_nothing --set transport.name="$transport"
	done
}

@test "a damaged checkpoint is skipped with the reason, the one before is used" {
	train --quiet --run-dir whole
	train --quiet
	flip_byte run/checkpoints/step-64/model.safetensors 700
	run ./dstrain resume run
	assert_success
	assert_output --partial "skipping checkpoint step-64: checksum mismatch for 'model.safetensors'"
	assert_output --partial "resuming from step 60"
	assert_same_training whole run
}

@test "a run of an earlier version resumes with that version's defaults" {
	train --quiet --set train.steps=40
	sed -i '/^version:/d' run/recipe.yaml
	rm -r run/logs # as copies by git leave it
	run ./dstrain resume run --set train.steps=80
	assert_success
	run -0 grep '^version' run/recipe.yaml
	assert_output "version: 1"
	./dstrain resume run --quiet --set train.steps=90
	run -0 grep '^version' run/recipe.yaml
	assert_output "version: 1"
}

@test "a run of an earlier version keeps the steps of its epochs" {
	train --quiet --set train.epochs=1 --set data.drop_last=yes
	sed -i -e '/^version:/d' -e '/drop_last/d' run/recipe.yaml
	run ./dstrain resume run
	assert_success
	assert_output --partial "already complete: 31 steps"
	run ./dstrain resume run --set train.epochs=2
	assert_success
	assert_output --partial "resuming from step 31"
	assert_output --partial "62 steps"
}

@test "a different number of ranks is allowed and reported" {
	train --quiet --set train.steps=40
	run ./dstrain resume run --hosts local:3 --set train.steps=80
	assert_success
	assert_output --partial "3 ranks instead of 2"
	assert_output --partial "resuming from step 40"
	has_steps run 80
	run ./dstrain resume run --set train.steps=90
	assert_success
	assert_output --partial "3 ranks on 1 host"
}

# Prints a digest of the sum of the residuals in a checkpoint.
residuals_at() { # STEP
	python3 - "run/checkpoints/step-$1" <<-'END'
	import glob, hashlib, json, struct, sys
	total = None
	for path in sorted(glob.glob(f"{sys.argv[1]}/rank-*.safetensors")):
	    data = open(path, "rb").read()
	    size = struct.unpack("<Q", data[:8])[0]
	    first, last = json.loads(data[8:8 + size])["residual"]["data_offsets"]
	    debt = struct.unpack(f"<{(last - first) // 4}f", data[8 + size + first:8 + size + last])
	    total = debt if total is None else [struct.unpack("<f", struct.pack("<f", a + b))[0] for a, b in zip(total, debt)]
	assert any(total)
	print(hashlib.sha256(struct.pack(f"<{len(total)}f", *total)).hexdigest())
	END
}

@test "compression residuals are taken over by the remaining ranks" {
	train --quiet --set compress.scheme=topk --set compress.feedback=classic --set train.steps=40
	run ./dstrain resume run --hosts local:1 --set train.steps=41
	assert_success
	assert_output --partial "compression residuals"
	# A single rank sends nothing, so its residuals stay unchanged.
	residuals=$(residuals_at 41)
	assert_equal "$residuals" "$(residuals_at 40)"
}

@test "ranks with different weights resume from their mean on a different number of ranks" {
	train --quiet --set sync.strategy=local_sgd --set train.steps=40
	run ./dstrain resume run --hosts local:1 --set train.steps=80
	assert_success
	has_steps run 80
	python3 -c '
import json
steps = [l for l in map(json.loads, open("run/metrics.jsonl")) if l["kind"] == "step"]
assert steps[40]["loss"] < steps[0]["loss"] / 2, (steps[0], steps[40])'
}

@test "more epochs extend a finished run" {
	train --quiet --run-dir whole --set train.epochs=4
	train --quiet
	run ./dstrain resume run --set train.epochs=4
	assert_success
	assert_output --partial "resuming from step 64"
	assert_same_training whole run
	run -0 grep epochs: run/recipe.yaml
	assert_output --partial 4
}

@test "a finished run is left as it is" {
	train --quiet
	before=$(find run -type f ! -name lock | sort | xargs sha256sum)
	run ./dstrain resume run
	assert_success
	assert_output --regexp "already complete: 64 steps"
	assert_output --partial "--set train.epochs="
	assert_equal "$(find run -type f ! -name lock | sort | xargs sha256sum)" "$before"
	run bash -c './dstrain resume run --json 2>/dev/null'
	assert_success
	python3 -c 'import json, sys
r = json.loads(sys.argv[1]); assert r["result"] == "done" and r["step"] == r["steps"] == 64' "$output"
	run ./dstrain resume run --set train.epochs=1
	assert_success
	assert_output --partial "already complete"
}

@test "resume completes a run whose orchestrator was killed after the last checkpoint" {
	train --quiet
	rm run/result.json
	./dstrain resume run --dry-run
	./dstrain resume run --set train.epochs=1
	assert test ! -e run/result.json
	./dstrain resume run
	run -0 ./dstrain status run
	assert_line --regexp '^state +done$'
}

@test "a missing run, or one without a checkpoint, cannot be resumed" {
	run ./dstrain resume nowhere
	assert_failure 2
	assert_output --partial "no run or run directory named 'nowhere'"
	train --quiet
	rm -r run/checkpoints/step-*
	run ./dstrain resume run
	assert_failure 1
	assert_output --partial "no valid checkpoint in 'run/checkpoints'"
	[ -s run/metrics.jsonl ]
}

@test "a run that left no checkpoint is started again as run and resume say" {
	train --quiet
	rm -r run/checkpoints/step-*
	run train
	assert_failure 1
	assert_output "dstrain: error: 'run' contains a run without a checkpoint to resume from; choose another directory, or remove it"
	run ./dstrain resume run
	assert_failure 1
	assert_output "dstrain: error: no valid checkpoint in 'run/checkpoints'; to start over: dstrain run run/recipe.yaml --run-dir NEW_DIR"
	./dstrain run run/recipe.yaml --run-dir NEW_DIR --quiet
	diff <(losses run) <(losses NEW_DIR)
	rm -r run
	train --quiet
	run -1 train
	assert_output "dstrain: error: 'run' is not empty; to resume its run: dstrain resume run"
}

@test "a run that is stopped before its first step does not suggest resuming" {
	LD_PRELOAD=$(held) ./dstrain run recipe.yaml --run-dir run >out 2>said 3>&- &
	orchestrator=$!
	wait_for 60 test -e run/logs/rank-0.log
	signal INT
	status=0
	wait "$orchestrator" || status=$?
	assert_equal "$status" 130
	run -0 cat said
	[ -n "$(newest run)" ] || refute_output --partial "dstrain resume"
}

@test "one dstrain at a time" {
	slowly
	begin 1 --set train.steps=100000
	run ./dstrain resume run
	assert_failure
	assert_output --partial "'run' is in use by another dstrain process"
	signal INT
	wait "$orchestrator" || true
	./dstrain resume run --set train.steps=1 --quiet
}

@test "a resume that fails to start changes nothing" {
	train --quiet
	before=$(find run -type f ! -name lock | sort | xargs sha256sum)
	run ./dstrain resume run --set train.optimizer.name=adm
	assert_failure 2
	assert_output --partial "adm"
	run ./dstrain resume run --hosts nowhere.yaml
	assert_failure 2
	run ./dstrain resume run --dry-run --set train.epochs=9
	assert_success
	assert_equal "$(find run -type f ! -name lock | sort | xargs sha256sum)" "$before"
}

@test "an optimizer or model that the checkpoint is not of is an error" {
	train --quiet --set train.steps=20
	result=$(jq -S . run/result.json)
	run ./dstrain resume run --set train.steps=30 --set train.optimizer.momentum=0 --set train.optimizer.name=adam
	assert_failure
	run ./dstrain resume run --set train.steps=30 --set 'model.hidden=[33]'
	assert_failure 1
	assert_output --partial "check that the recipe matches the checkpoint"
	assert_output --partial "no new checkpoint was saved, so the run keeps its previous hosts and settings"
	assert_equal "$(jq -S . run/result.json)" "$result"
	run ./dstrain resume run --set train.steps=30
	assert_success
}

@test "resume lists the changed settings, and only those" {
	train --quiet --set train.steps=20
	run ./dstrain resume run --dry-run --set train.steps=40 --set train.batch=50 --set model.hidden='[32, 16]'
	assert_success
	assert_line 'dstrain: recipe changed: model.hidden is [32, 16], was [32]; train.steps is 40, was 20; train.batch is 50, was 64'
	# One that an earlier version began lacks keys, and has a digest of what it had.
	sed -i '/^version:/d; /^  clip:/d' run/recipe.yaml
	digest=$(sha256sum <run/recipe.yaml | cut -d ' ' -f 1)
	sed -i "s/\"recipe_sha256\": \"[0-9a-f]*\"/\"recipe_sha256\": \"$digest\"/" "$(newest run)/manifest.json"
	run -0 ./dstrain resume run --dry-run --set train.steps=40
	assert_line 'dstrain: recipe changed: train.steps is 40, was 20'
	refute_output --partial edited
	sed -i 's/^  steps: 20/  steps: 60/' run/recipe.yaml
	run -0 ./dstrain resume run --dry-run
	assert_line "dstrain: 'run/recipe.yaml' was edited since the checkpoint was written"
	refute_output --partial changed:
}

@test "resume reports a stretched schedule, with the old and new learning rates" {
	train --quiet --set train.steps=40 --set train.schedule=cosine
	run ./dstrain resume run --set train.steps=80
	assert_success
	assert_line 'dstrain: train.schedule now ends at step 80: the learning rate resumes at 0.05 (was 0.00015)'
	assert_equal "$(grep '"step":41,' run/metrics.jsonl | grep -o '"lr":0.05[^,]*' | cut -c 1-9)" '"lr":0.05'
	train --quiet --run-dir constant --set train.steps=40
	run ./dstrain resume constant --set train.steps=80
	assert_success
	refute_output --partial train.schedule
}

# Most memory that a process of a command held, in KiB.
peak() { # COMMAND...
	python3 - "$@" <<-'END'
		import resource, subprocess, sys
		subprocess.run(sys.argv[1:], check=True)
		print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
	END
}

@test "a resumed run needs no more memory than before, whatever its model and its metrics hold" {
	local first again

	first=$(peak ./dstrain run recipe.yaml --quiet --run-dir run --set model.hidden='[2000, 3000]' --set train.steps=2)
	yes '{"kind":"step","step":1,"loss":1.0000000000000000000000000000000000000000000000000000000}' |
		head -n 800000 >>run/metrics.jsonl
	again=$(peak ./dstrain resume run --quiet --set train.steps=3)
	# Sanitizers keep freed memory.
	readelf --dyn-syms -W dstrain | grep -qE "__(asan|tsan|ubsan)_" || [ "$again" -lt $((first * 11 / 10)) ] ||
		fail "$again KiB, $first KiB before"
}

@test "resume refuses a grace or fanout of zero" {
	for flag in --grace=0s --fanout=0; do
		run ./dstrain resume nowhere $flag
		assert_failure 2
		assert_output --partial -- "${flag%=*}"
	done
}
