#!/usr/bin/env bats
# Files, memory and disk that run out: one line that says what, and what to do; nothing hangs.
# bats file_tags=disk

load ../../support/dstrain
load ../../support/cgroup

@test "an open-file limit that is too low for the workers is reported before anything starts" {
	run bash -c 'ulimit -n 40 && exec ./dstrain run recipe.yaml --hosts local:8 --run-dir run'
	assert_failure 1
	assert_output --regexp "8 workers on 1 host need up to [0-9]+ open files, but the limit is 40; raise it with: ulimit -n [0-9]+"
	[ ! -s run/metrics.jsonl ]
}

@test "a soft limit on open files is raised as far as it is needed" {
	run bash -c 'ulimit -Sn 40 && exec ./dstrain run recipe.yaml --hosts local:8 --run-dir run --set train.steps=5'
	assert_success
}

@test "a small model needs little address space, whatever the number of threads" {
	run bash -c 'ulimit -v 300000 && exec timeout 60 ./dstrain run recipe.yaml --run-dir run --set train.threads=3'
	assert_success
}

@test "a model that no memory holds is refused with both numbers" {
	run timeout 60 ./dstrain run recipe.yaml --run-dir run --hosts local:1 --set 'model.hidden=[60000, 65000, 65000, 65000, 65000, 65000, 65000, 65000, 65000]'
	assert_failure 1
	# 65000 x 65000 seven times and a few small tensors, three times, of four bytes each.
	assert_output --regexp "error: local: out of memory: a rank needs 374\\.3 GiB, but the host's memory limit is [0-9.]+ [MG]iB; use a smaller model"
	[[ $output =~ limit\ is\ ([0-9.]+)\ ([MG])iB ]]
	awk -v limit="${BASH_REMATCH[1]}" -v unit="${BASH_REMATCH[2]}" '/^MemTotal:/ {
		exit !(limit > 0 && limit * (unit == "G" ? 1024 : 1) <= $2 / 1024 * 1.01) }' /proc/meminfo
}

@test "a line with too many columns is refused before it exhausts memory" {
	python3 -c 'print("1," * 20000000 + "1")' >wide.csv
	printf 'data: {format: csv, train: wide.csv}\nmodel: softmax\ntrain: {batch: 1}\n' >wide.yaml
	run bash -c 'ulimit -v 1000000 && exec timeout 60 ./dstrain check wide.yaml'
	assert_failure 2
	assert_output --partial "wide.csv:1: the row has more than 1048576 columns"
}

@test "a long line takes memory for itself alone" {
	python3 -c 'print("1," * 200000 + "1\n" + "2," * 200000 + "2")' >wide.csv
	printf 'data: {format: csv, train: wide.csv}\nmodel: softmax\ntrain: {batch: 1}\n' >wide.yaml
	run bash -c 'ulimit -v 300000 && exec timeout 60 ./dstrain check wide.yaml'
	assert_success
}

@test "an open-file limit that is too low for the hosts is reported before connecting" {
	run bash -c 'ulimit -n 100 && exec timeout 60 ./dstrain run recipe.yaml --hosts "host[001-100].invalid" --run-dir run --set train.batch=200'
	assert_failure 1
	assert_output --regexp "error: 100 workers on 100 hosts need up to 2124 open files, but the limit is 100; raise it with: ulimit -n 2124"
	refute grep -q invalid <(grep -vE '^dstrain:   (hosts|every step) ' <<<"$output")
}

@test "the reported number of open files suffices for 32 ranks, and one fewer is refused" {
	needs() { # FLAGS
		./dstrain run recipe.yaml --hosts local:32 --set train.steps=3 "$@"
	}
	export -f needs
	for transport in tcp inproc; do
		run bash -c "ulimit -n 40; needs --run-dir few-$transport --set transport=$transport"
		assert_failure 1
		[[ $output =~ ulimit\ -n\ ([0-9]+) ]]
		enough=${BASH_REMATCH[1]}
		run bash -c "ulimit -n $((enough - 1)); needs --run-dir few-$transport --set transport=$transport"
		assert_failure 1
		assert_output --partial "but the limit is $((enough - 1))"
		run bash -c "ulimit -n $enough; needs --run-dir $transport --set transport=$transport"
		if [ "$transport" = inproc ]; then # one worker with all ranks
			assert_failure 1
			assert_output --regexp "the connections of 32 ranks need up to [0-9]+ open files, but the limit is $enough"
			[[ $output =~ ulimit\ -n\ ([0-9]+) ]]
			run bash -c "ulimit -n ${BASH_REMATCH[1]}; needs --run-dir more --set transport=$transport"
		fi
		assert_success
	done
}

@test "a wall clock that jumps by a year, to and fro, changes nothing but time stamps" {
	faked() { # FLAGS
		LD_PRELOAD=$PWD/wall_clock.so "$@"
	}
	differs() { # YEARS
		[ $((($(faked date +%s) - $(date +%s)) / 30000000)) = "$1" ]
	}
	flags=(--set train.steps=500 --set train.eval_every=0 --set checkpoint.every=50 --set fault.compute=2ms)
	gcc -shared -fPIC -O2 -o wall_clock.so "$REPO/tests/support/wall_clock.c"
	wait_for 60 differs 1
	wait_for 60 differs -1
	faked ./dstrain run recipe.yaml --run-dir run "${flags[@]}" 2>said
	cat said
	[ "$(grep -c silent said || true)" = 0 ]
	./dstrain run recipe.yaml --run-dir whole --quiet "${flags[@]}"
	assert_same_training run whole
	run -1 grep -o '"elapsed_s":-' run/metrics.jsonl
	assert_output ''
}

@test "a killed dstrain's partial checkpoint is removed before the run resumes" {
	./dstrain run recipe.yaml --run-dir run --set train.steps=40 --quiet
	mkdir run/checkpoints/.step-60.tmp
	head -c 100000 /dev/zero >run/checkpoints/.step-60.tmp/model.safetensors
	# One that ends before it collects anything itself.
	run bash -c 'ulimit -n 40 && exec ./dstrain resume run --hosts local:8 --set train.steps=60'
	assert_failure 1
	assert_equal "$(ls -A run/checkpoints)" $'step-20\nstep-40'
}

# Every fsync takes a quarter of a second, and a checkpoint comes at every step. strace lives as long as dstrain.
@test "checkpoints that come faster than the disk takes them do not hide a worker's silence" {
	sed -i 's/every: 20/every: 1/' recipe.yaml
	strace -f -o /dev/null --seccomp-bpf -e trace=fsync -e inject=fsync:delay_enter=250000 \
		./dstrain run recipe.yaml --run-dir run --set train.steps=1000000 --set train.eval_every=0 2>said 3>&- &
	traced=$!
	wait_for 60 test -e run/checkpoints/step-1
	kill -STOP "$(workers | head -n 1)"
	from=$EPOCHREALTIME status=0
	wait $traced || status=$?
	echo "ended with $status after $(seconds_since "$from") s"
	cat said
	assert_equal $status 3
	assert_soon "$from"
	grep -q "rank [01] on 'local' did not respond for 3 seconds" said
}

@test "an out-of-memory kill is reported, regardless of the worker's earlier memory use" {
	limit_memory 60M
	run bash -c "echo \$\$ >${group:?}/cgroup.procs; exec ./dstrain run recipe.yaml --run-dir run --set data.samples=200000 --set data.features=400"
	wait_for 20 rmdir "$group"
	assert_failure 3
	assert_output --regexp "error: rank [01] on 'local' was killed by SIGKILL \(9\); probably out of memory: .* limit is 60\.0 MiB"
}

@test "a refusal names only the settings that make the model fit" {
	seq 1000 >text.txt
	cat >gpt.yaml <<-END
		data: {format: text, train: text.txt, context: 4}
		model: {preset: gpt, layers: 8, width: 512, heads: 8}
		train: {steps: 1, batch: 4, optimizer: adamw}
	END
	limited() { bash -c 'ulimit -d 350000 && exec ./dstrain "$@" gpt.yaml --hosts local:4' - "$@"; }
	run limited check -q
	assert_failure 2
	assert_output --regexp "a rank needs 44[0-9.]+ MiB, but .*ulimit.* is 341.8 MiB; it would fit with parallel.shard=optimizer, or parallel.stages=2$"
	limited check -q --set parallel.shard=optimizer
	run -2 limited check -q --set train.share=measured
	assert_output --regexp "it would fit with parallel.shard=optimizer$"
	run -2 limited check -q --set model.width=64 --set data.context=256 --set data.stride=1 --set train.batch=1024
	assert_output --regexp "it would fit with train.micro_batch=[0-9]+"
	refute_output --partial parallel.shard
	run limited run --run-dir run
	assert_failure 1
	assert_output --partial "out of memory: a rank needs"
}

@test "a subnet that does not fit is refused without advice on stages" {
	run bash -c 'ulimit -d 350000 && exec ./dstrain check -q recipe.yaml --hosts local:2 --set sync=ist --set "model.hidden=[12000, 12000]"'
	assert_failure 2
	assert_output --partial "out of memory: a rank needs"
	refute_output --partial parallel.stages
}

@test "stages that check accepts under ulimit -v run, and ranks in one process share the limit" {
	seq 300 >text.txt
	cat >big.yaml <<-'END'
		hosts: local:4
		data: {format: text, train: text.txt, context: 4, test_share: 0.02}
		model: {preset: llama, layers: 8, width: 256, heads: 4}
		train: {steps: 1, batch: 1, threads: 1, optimizer: {name: adamw, lr: 1e-3}}
		parallel: {stages: 4}
	END
	run bash -c 'ulimit -v 105000 && ./dstrain check big.yaml && exec timeout 60 ./dstrain run big.yaml --run-dir run'
	assert_success
	run bash -c 'ulimit -v 105000 && exec ./dstrain check big.yaml --set transport=inproc --set model.width=320'
	assert_failure 2
	assert_output --partial "4 ranks in one process need"
}

@test "check warns of a model that is too large for this machine, and refuses it for named hosts" {
	sed -i /^hosts:/d recipe.yaml
	huge='model.hidden=[65000, 65000, 65000, 65000, 65000, 65000, 65000, 65000, 65000, 65000]'
	run ./dstrain check recipe.yaml --set "$huge"
	assert_success
	assert_output --regexp "warning: .*out of memory"
	run ./dstrain check recipe.yaml --set "$huge" --hosts local:8
	assert_failure 2
	assert_output --partial "out of memory"
}
