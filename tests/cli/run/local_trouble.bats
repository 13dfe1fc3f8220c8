#!/usr/bin/env bats
# A full disk, a blocked terminal and frequent changes of hosts cost a run no work.
# bats file_tags=disk
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

bats_require_minimum_version 1.5.0

load ../../support/dstrain

teardown() {
	[ -z "${holder:-}" ] || kill "$holder"
	dstrain_teardown
}

# Makes `disk` lead to a small file system, in a mount namespace that only $holder is in.
small_disk() { # SIZE
	unshare -m true || skip "no such hardware: not allowed to mount"
	mkdir mounted
	unshare -m sh -ec "mount -t tmpfs -o size=$1 none mounted; cd mounted; touch $PWD/ready
		exec sleep 600" 3>&- &
	holder=$!
	wait_for 60 test -e ready
	ln -s "/proc/$holder/cwd" disk
}

# Commands that resolve the path of the run need the namespace.
inside() {
	nsenter -t "$holder" -m env -C "$PWD" "$@"
}

start() { # [FLAGS]: into mounted/run, which is disk/run outside
	nsenter -t "$holder" -m env -C "$PWD" ./dstrain run recipe.yaml --run-dir mounted/run \
		--set train.eval_every=0 --set fault.compute=5ms "$@" >out 2>said 3>&- &
	orchestrator=$!
}

fill() {
	run -1 sh -c 'cat /dev/zero >>disk/filler'
}

says() { # REGEX
	wait_for 60 grep -qE "$1" said || { cat said && false; }
}

ends_with() { # STATUS
	local status=0

	wait "$orchestrator" || status=$?
	[ "$status" = "$1" ] || { echo "exit status $status" && cat said && false; }
}

has_every_step() { # DIR
	python3 -c 'import json, sys
steps = [row["step"] for row in map(json.loads, open(sys.argv[1])) if row["kind"] == "step"]
assert steps == list(range(1, len(steps) + 1))' "$1/metrics.jsonl"
}

@test "a disk that cannot hold a checkpoint is refused before the first step" {
	small_disk 1m
	start --set 'model.hidden=[512, 512]'
	ends_with 1
	says "error: a checkpoint needs at least 2.1 MiB, but only [0-9.]+ KiB is free in 'mounted/run/checkpoints'"
	[ ! -s disk/run/metrics.jsonl ]
	start --set 'model.hidden=[256, 256]' --set train.steps=1
	ends_with 0
	says 'warning: the run may need space for 3 checkpoints .* or lower checkpoint.keep'
}

@test "a run that ends on a full disk waits, and then writes its checkpoints, metrics and result" {
	small_disk 4m
	head -c 3900k /dev/zero >disk/filler
	start --set train.steps=300 --set checkpoint.keep=100 --set 'metrics=[tensorboard, prometheus]'
	says 'the newest weights are only in memory; waiting up to 12h'
	says "warning: cannot write 'mounted/run/.*': No space left on device; keeping the data in memory"
	run -0 inside ./dstrain status mounted/run
	assert_line --regexp '^note +.*cannot write .*No space left on device'
	rm disk/filler
	ends_with 0
	train --quiet --run-dir whole --set train.steps=300 --set checkpoint.keep=100 --set train.eval_every=0
	assert_same_training whole disk/run
	assert_equal "$({ ls -A disk/run/checkpoints
		sed -n 's/.*removed the checkpoint of step /step-/p' said; } | sort)" "$(ls -A whole/checkpoints)"
	grep -q '"state": "done"' disk/run/result.json
	grep -q 'only in memory' disk/run/logs/orchestrator.log
}

@test "a full disk costs the oldest checkpoints first, and a wait for it raises an alert" {
	small_disk 8m
	start --set train.steps=600 --set checkpoint.every=50 --alert-after 0.1s \
		--alert "cat >>$PWD/alerts"
	wait_for 60 test -e disk/run/checkpoints/step-100
	until grep -qs '"wait"' alerts && grep -q 'unable to save' alerts; do
		kill -0 "$orchestrator"
		fill
		sleep 0.05
	done
	says 'removed the checkpoint of step'
	rm disk/filler
	ends_with 0
}

@test "a stop on a full disk waits for the grace period, and keeps the earlier checkpoints" {
	small_disk 8m
	start --set train.steps=1000000 --set checkpoint.every=200 --grace 1s
	wait_for 60 has_checkpoint disk/run
	fill
	says 'No space left'
	fill
	kill -TERM "$orchestrator"
	wait "$orchestrator" || true
	says "cannot write 'mounted/run/checkpoints/.*No space left on device"
	says 'the checkpoint of step [0-9]+ is kept'
	run -0 inside ./dstrain status mounted/run
	assert_line --regexp '^state +(failed|aborted)$'
	run -0 inside ./dstrain ckpt verify mounted/run
	has_every_step disk/run
}

@test "an elastic run changes its ranks on a full disk, and saves when there is space again" {
	small_disk 16m
	start --set train.steps=1000000 --set checkpoint.every=0.2s --ranks 1..2 --grace 5m
	wait_for 60 has_checkpoint disk/run
	fill
	says 'keeping the checkpoint in memory'
	inside ./dstrain resize mounted/run --ranks 1 --quiet
	wait_for 60 grep -qz 'continuing with 1 rank.*keeping the checkpoint in memory' said
	kill -TERM "$orchestrator"
	says 'only in memory'
	rm disk/filler
	ends_with 143
	has_every_step disk/run
	says "stopped after step $(steps_of disk/run);"
	[ "$(newest disk/run)" = "disk/run/checkpoints/step-$(steps_of disk/run)" ]
	grep -q '"ranks": "1..1"' disk/run/elastic.json
}

@test "the outputs and the log of a program arrive once there is space for them" {
	small_disk 4m
	echo 'until [ -e go ]; do sleep 0.05; done; seq 20000 | tee model.txt' >program.sh
	inside ./dstrain run --launch --run-dir mounted/run --set outputs=model.txt -- sh program.sh \
		>out 2>said 3>&- &
	orchestrator=$!
	says 'to see the output'
	fill
	touch go
	says 'cannot copy the outputs: .*No space left on device; free some disk space; trying again'
	rm disk/filler
	ends_with 0
	cmp model.txt disk/run/outputs/model.txt
	cmp model.txt disk/run/logs/rank-0.log
}

@test "the checkpoint interval spans changes of hosts" {
	local count=0

	echo 'hosts: {"n[1-2]": {local: yes}}' >two.yaml
	begin 1 "${endless[@]}" --set checkpoint.every=2s --set fault.compute=20ms -H two.yaml --ranks 1..2
	until has_checkpoint run; do # an attempt takes a fraction of a second
		[ $((count += 1)) -le 60 ]
		./dstrain resize run --quiet --ranks $((2 - count % 2))
		wait_for 60 has_steps run $(($(steps_of run) + 10))
	done
	kill -TERM "$orchestrator"
	ends_with 143
}

@test "checkpoints are also saved by time, unless the recipe or a stored run has a schedule" {
	train --quiet --run-dir own
	grep -q '^  max_interval: 0s$' own/recipe.yaml
	sed -i '/max_interval/d' own/recipe.yaml
	./dstrain resume own --quiet --set train.epochs=3
	grep -q '^  max_interval: 0s$' own/recipe.yaml
	sed -i '/^checkpoint/d' recipe.yaml
	train --quiet --run-dir plain
	grep -q '^  max_interval: 10m$' plain/recipe.yaml
	begin 1 "${endless[@]}" --set checkpoint.every=1000000 --set checkpoint.max_interval=0.2s
	wait_for 60 has_checkpoint run
	./dstrain stop run --now
}

@test "a paused terminal does not hold up the run, and then shows the whole summary" {
	run -0 python3 - <<-'END'
		import os, pty, termios, time

		pid, terminal = pty.fork()
		if pid == 0:
		    termios.tcflow(1, termios.TCOOFF)
		    os.execve("./dstrain", ["dstrain", "run", "recipe.yaml", "--run-dir", "run"],
		              dict(os.environ, TERM="xterm"))
		deadline = time.monotonic() + 60
		while not os.path.exists("run/result.json"):
		    assert time.monotonic() < deadline
		    time.sleep(0.05)
		with open(f"/proc/{pid}/fd/1", "wb") as side:
		    termios.tcflow(side, termios.TCOON)
		seen = b""
		try:
		    while part := os.read(terminal, 4096):
		        seen += part
		except OSError:
		    pass
		assert os.waitpid(pid, 0)[1] == 0
		print(seen.decode())
	END
	assert_output --regexp 'run directory run.* 2 +64 .*model file +run/checkpoints/step-'
}

@test "a blocked pipe loses a command's lines with a note, and a reader that keeps up loses none" {
	local note='warning: dropped ([0-9]+) lines, because the terminal or pipe was blocked'

	echo 'for i in range(60000): print(f"line {i:060}")' >train.py
	./dstrain run -H local:1 --run-dir run -- python3 train.py 2>said 3>&- |
		{ wait_for 60 test -e run/result.json && cat >blocked; }
	[ "${PIPESTATUS[0]}" = 1 ]
	[[ $(cat said) =~ $note ]]
	[ $(($(grep -c '^line [0-9]\{60\}$' blocked) + BASH_REMATCH[1])) = 60000 ]
	[ "$(grep -c '^line' run/logs/rank-0.log)" = 60000 ]
	./dstrain run -H local:1 --run-dir again -- python3 train.py 2>said 3>&- | cat >all
	[ "$(grep -c '^line' all)" = 60000 ]
}

@test "status of another user's run says that permission is denied" {
	[ "$(id -u)" = 0 ] || skip "no such hardware: only root can act as another user"
	train --quiet --set train.steps=1
	chown -R nobody run
	run -2 setpriv --bounding-set -dac_override,-dac_read_search ./dstrain status ./run
	assert_output --partial "cannot read './run': Permission denied"
}
