#!/usr/bin/env bats
# Runs with --ranks outlive their workers and hosts. Faults of real hosts: storm.bats and tests/extended/storm/outlive
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain

# Steps that take no processor while a test waits.
slow=("${endless[@]}" --set checkpoint.every=0 --set fault.compute=5ms)

ends() { # STATUS
	local status=0

	wait "$orchestrator" || status=$?
	cat said
	assert_equal "$status" "$1"
}

changes() { # DIR: "step ranks repeated_steps" of each
	grep '"members"' "$1/metrics.jsonl" | python3 -c 'import json, sys
for line in map(json.loads, sys.stdin):
    print(line["step"], line["ranks"], line.get("repeated_steps", "-"))'
}

@test "a run that lost a worker ends with the result of an undisturbed one" {
	begin 30 --ranks 1..2 "${slow[@]}"
	kill -9 "$(worker_of 1)"
	wait_for 60 has_views run 2
	wait_for 60 status_shows run "after step"
	victim=$(worker_of 1)
	kill -STOP "$orchestrator" # it hears of another loss and of the signal at once
	kill -9 "$victim"
	kill "$orchestrator"
	kill -CONT "$orchestrator"
	ends 143
	assert_equal "$(changes run | cut -d " " -f 2-)" "2 -"$'\n'"2 0"
	grep -q "warning: rank 1 on 'local' was killed by SIGKILL" said
	grep -q "continuing with 2 ranks from step" said
	last=$(basename "$(newest run)" | cut -d - -f 2)
	train --quiet --run-dir whole "${endless[@]}" --set train.steps="$last"
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "below the minimum, the remaining ranks wait, and a stop saves their state" {
	begin 20 --hosts local:3 --ranks 3..3 "${slow[@]}"
	kill -9 "$(worker_of 1)"
	wait_for 60 has_views run 2
	kill_until_waiting 1
	./dstrain stop run
	ends 143
	last=$(basename "$(newest run)" | cut -d - -f 2)
	train --quiet --run-dir whole --hosts local:3 "${endless[@]}" --set train.steps="$last"
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "a resized run repeats no step, and equals the chain of resumes at the recorded steps" {
	begin 20 --hosts local:3 --ranks 1..3 "${slow[@]}"
	./dstrain resize run --hosts local:2
	wait_for 60 has_views run 2
	./dstrain resize run --ranks 1..1
	wait_for 60 has_views run 3
	run ./dstrain resize run --ranks 5..6
	assert_failure 1
	assert_output --partial "the run requires at least 5 ranks, but the hosts have only 2"
	./dstrain stop run
	ends 143
	mapfile -t rows < <(changes run)
	read -r _ ranks _ <<<"${rows[0]}"
	assert_equal "$ranks" 3
	read -r first ranks repeated <<<"${rows[1]}"
	assert_equal "$ranks $repeated" "2 0"
	read -r second ranks repeated <<<"${rows[2]}"
	assert_equal "$ranks $repeated" "1 0"
	last=$(basename "$(newest run)" | cut -d - -f 2)
	train --quiet --run-dir chain "${endless[@]}" --hosts local:3 --set train.steps="$first"
	./dstrain resume chain --quiet --hosts local:2 --set train.steps="$second"
	./dstrain resume chain --quiet --hosts local:1 --set train.steps="$last"
	assert_equal "$(digests run)" "$(digests chain)"
}

@test "hosts that do not answer are left out, as long as enough others do" {
	printf 'hosts: {here: {local: yes, slots: 2}, gone: {address: 127.0.0.1, port: 1}}\n' >hosts.yaml
	run timeout 100 ./dstrain run recipe.yaml --run-dir run --hosts hosts.yaml --ranks 2..3
	assert_success
	assert_output --partial "continuing with 2 ranks from step 0"
	# shellcheck disable=SC2016 # for the command
	run timeout 100 ./dstrain run recipe.yaml --run-dir few --hosts hosts.yaml --ranks 3..3 --patience 1s \
		--alert 'echo "alert $DSTRAIN_EVENT: $DSTRAIN_MESSAGE"' --alert-after 1ms
	assert_failure 3
	assert_line --regexp "^alert lost: lost 'gone': "
	assert_line --regexp "^alert wait: no progress for .*: only 2 ranks can train"
	assert_output --partial "waiting up to 1.0s for more hosts"
	assert_output --partial "only 2 ranks can train, but --ranks requires at least 3"
}

@test "settings that cannot survive the loss of a host are refused, as is a range that the hosts cannot fill" {
	run train --ranks 2-8
	assert_failure 2
	assert_output --partial "--ranks: invalid range '2-8'; expected MIN..MAX, such as 2..8"
	run -2 train --ranks 8..2
	assert_output --partial "--ranks: invalid range '8..2'; expected 1 <= MIN <= MAX"
	run train --ranks 3..8
	assert_failure 2
	assert_output --partial "--ranks requires at least 3 ranks, but the hosts have only 2"
	run ./dstrain run --launch --hosts local:2 --ranks 1..2 -- true
	assert_failure 2
	assert_output --partial "--ranks: elastic training cannot be used with --launch"
	begin 5 "${endless[@]}"
	run ./dstrain resize run --hosts local:1
	assert_failure 1
	assert_output --partial "only a run started with --ranks can be resized"
	./dstrain stop run
	ends 143
}

result_of() { # KEY
	python3 -c 'import json, sys; print(json.load(open("run/result.json"))[sys.argv[1]])' "$1"
}

# A NumPy script with 80 steps; EACH is code that it runs before every step.
script_run() { # [FLAGS]
	cp "$REPO/tests/fixtures/scripts/arrays.py" .
	printf 'hosts: local:3\nmodel: {script: arrays.py}\ntrain: {epochs: 10, batch: 64}\n' >recipe.yaml
	DSTRAIN_PYTHON=/usr/bin/python3 train --ranks 3 "$@"
}

@test "a run that fails saves the other ranks' weights, and keeps its last checkpoint too" {
	EACH="assert run.step != 37 or run.rank != 0" run script_run --set checkpoint.every=20 \
		--set checkpoint.keep=1
	assert_failure 1
	assert_output --partial "the checkpoint of step 37 is kept"
	assert_equal "$(cd run/checkpoints && echo step-*)" "step-20 step-37"
	./dstrain ckpt verify run
	DSTRAIN_PYTHON=/usr/bin/python3 ./dstrain resume run --quiet
	script_run --quiet --run-dir whole
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "ranks with different weights save their mean when the run fails" {
	EACH="
if run.step == 35:
    np.save(f'weights{run.rank}', run.arrays[0])
    run.update = lambda arrays, lr, update=run.update: update(run.arrays, lr=lr)
    while run.rank == 1 and not (os.path.exists('weights0.npy') and os.path.exists('weights2.npy')):
        __import__('time').sleep(0.05)
    assert run.rank != 1" run script_run --set sync=local_sgd --set sync.period=36 --set checkpoint.every=0
	assert_failure 1
	assert_output --partial "the checkpoint of step 3"
	/usr/bin/python3 - "$(newest run)/model.safetensors" <<-'EOF'
		import json, sys
		import numpy as np
		data = open(sys.argv[1], "rb").read()
		size = int.from_bytes(data[:8], "little")
		entry = next(e for e in json.loads(data[8:8 + size]).values() if e.get("shape") == [8, 3])
		saved = np.frombuffer(data, np.float32, 24, 8 + size + entry["data_offsets"][0])
		first, last = (np.load(f"weights{rank}.npy").ravel() for rank in (0, 2))
		assert not np.allclose(first, last, atol=1e-3)
		np.testing.assert_allclose(saved, (first + last) / 2, atol=1e-6)
	EOF
}

@test "a run that diverges does not save the diverged weights" {
	run train --ranks 1..2 --set train.optimizer.lr=1e30 --set checkpoint.every=0
	assert_failure 1
	assert_output --partial "NaN or infinite"
	refute has_checkpoint run
}

@test "resume keeps --ranks unless it is given other hosts, and then says so" {
	train --quiet --ranks 1..2 --set train.steps=5
	run ./dstrain resume run --set train.steps=10
	assert_success
	assert_output --partial "resuming with --ranks 1..2, as before"
	assert_equal "$(changes run | wc -l)" 2
	run ./dstrain resume run --set train.steps=15 --hosts local:3
	assert_success
	assert_output --partial "to keep it elastic, add --ranks 1..2"
	assert_equal "$(result_of world)" 3
	run ./dstrain resume run --set train.steps=20
	assert_success
	refute_output --partial "--ranks"
}

# Replaces the files of this process's cgroups with those of a full one: 1 GiB, of which so much is
# page cache.
in_full_cgroup() { # CACHE_BYTES COMMAND...
	# shellcheck disable=SC2016 # for the inner shell
	exec unshare --mount bash -ec 'mount -t tmpfs none /sys/fs/cgroup; cd /sys/fs/cgroup; mkdir memory
		echo 1073741824 | tee memory.{max,current} memory/memory.{limit,usage}_in_bytes >/dev/null
		printf "anon 1\ninactive_file %s\nactive_file 0\n" "$1" >memory.stat
		printf "rss 1\ntotal_inactive_file %s\ntotal_active_file 0\n" "$1" >memory/memory.stat
		cd "$OLDPWD"; shift; exec "$@"' - "$@"
}

@test "a cgroup that is full, of page cache or otherwise, loses no step" {
	unshare --mount true 2>/dev/null || skip 'needs root and mount namespaces (missing hardware)'
	for cache in 900000000 0; do
		export XDG_CACHE_HOME=$PWD/cache-$cache
		in_full_cgroup $cache ./dstrain run recipe.yaml --run-dir "run-$cache" --ranks 1..2 "${slow[@]}" \
			>out 2>said 3>&- &
		orchestrator=$!
		wait_for 60 has_steps "run-$cache" 20
		kill -9 "$(worker_of 1 "run-$cache")"
		wait_for 60 has_views "run-$cache" 2
		./dstrain stop "run-$cache"
		ends 143
		assert_equal "$(changes "run-$cache" | cut -d " " -f 3)" $'-\n0'
	done
	# Only without reclaimable memory does the state go to the disk.
	refute [ -e cache-900000000/dstrain ]
	assert [ -d cache-0/dstrain ]
}

@test "a fixed run in the directory of an elastic one that never trained stays fixed" {
	printf 'hosts: {gone: {address: 127.0.0.1, port: 1}}\n' >hosts.yaml
	run train --hosts hosts.yaml --ranks 1 --patience 1s
	assert_failure 3
	train --quiet --set train.steps=5
	run ./dstrain resume run --set train.steps=10 --dry-run
	assert_success
	refute_output --partial "--ranks"
	refute_output --partial gone
}
