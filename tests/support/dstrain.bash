# Shared by the tests that train on this machine. Each test gets a short recipe, and its own path to
# dstrain, which identifies the processes that it started.
# shellcheck shell=bash

load "${BASH_SOURCE[0]%/*}/assertions"

# A file that defines its own setup or teardown calls these two from there.
dstrain_setup() {
	cd "$BATS_TEST_TMPDIR" || return
	[ -e "$BATS_FILE_TMPDIR/.dstrain" ] || cp "${DSTRAIN:-$REPO/dstrain}" "$BATS_FILE_TMPDIR/.dstrain"
	ln "$BATS_FILE_TMPDIR/.dstrain" dstrain
	unset SSH_CONNECTION
	export XDG_STATE_HOME=$BATS_TEST_TMPDIR/state DSTRAIN_SLOTS=$BATS_TEST_TMPDIR.slots
	cat >recipe.yaml <<-'END'
		name: small
		hosts: local:2
		data: {format: synthetic, samples: 2000, features: 16, classes: 4, noise: 2}
		model: {preset: mlp, hidden: [32]}
		train: {epochs: 2, batch: 64, optimizer: {name: sgd, lr: 0.1, momentum: 0.9}}
		checkpoint: {every: 20, keep: 2}
	END
}

# No test may leave a process behind. (A worker that misses the loss of its orchestrator exits after 10 s.)
dstrain_teardown() {
	local left

	wait_for 8 nothing_runs && return
	left=$(processes)
	echo "left behind:"
	# shellcheck disable=SC2086 # a list of numbers
	ps -o pid,ppid,stat,args -p "$(echo $left | tr ' ' ,)"
	# shellcheck disable=SC2086
	kill -9 $left
	return 1
}

setup() {
	dstrain_setup
}

teardown() {
	dstrain_teardown
}

# Prints the pids of the processes that execute this test's dstrain.
processes() {
	find /proc/[0-9]*/exe -maxdepth 0 -lname "$PWD/dstrain" -printf '%h\n' 2>/dev/null | cut -d / -f 3
}

workers() {
	local pid

	for pid in $(processes); do
		grep -qzx worker "/proc/$pid/cmdline" 2>/dev/null && echo "$pid"
	done
	true
}

# The pid of the worker that has a rank, as soon as that is known.
worker_of() { # RANK [RUN]
	wait_for 60 pid_of "$@"
}

pid_of() { # RANK [RUN]
	./dstrain status "${2:-run}" --json 2>/dev/null | rank_pid "$1"
}

waits_or_has_views() { # COUNT
	status_shows run '^state +waiting' || has_views run "$1"
}

# Kills a rank's worker until the run waits for its host. A host is left out only after two losses in
# quick succession, and at first only briefly, so a busy machine may need further losses.
kill_until_waiting() { # RANK
	local next

	for _ in 1 2 3 4 5; do
		next=$(($(grep -c '"kind":"members"' run/metrics.jsonl) + 1))
		kill -9 "$(worker_of "$1")"
		wait_for 60 waits_or_has_views "$next"
		has_views run "$next" || return 0
	done
	fail "the run never waited for its host"
}

no_worker() {
	[ -z "$(workers)" ]
}

nothing_runs() {
	[ -z "$(processes)" ]
}

train() { # [FLAGS]: quickly, into the directory `run` unless --run-dir says otherwise
	case " $* " in
	*" --run-dir "*) ./dstrain run recipe.yaml "$@" ;;
	*) ./dstrain run recipe.yaml --run-dir run "$@" ;;
	esac
}

# Starts a run in the background and waits for STEPS steps. Sets $orchestrator; stderr goes to `said`.
# The run continues at any speed, so a test that needs it to be running must make it endless.
begin() { # STEPS [FLAGS]
	local steps=$1

	shift
	./dstrain run recipe.yaml --run-dir run "$@" >out 2>said 3>&- &
	# shellcheck disable=SC2034 # for the tests
	orchestrator=$!
	wait_for 60 has_steps run "$steps" || { cat said; return 1; }
}

# Prints a library for LD_PRELOAD that makes ranks wait for the file `go` before they train.
held() {
	gcc -shared -fPIC -O2 -o hold.so "$REPO/tests/support/hold.c" && echo "$PWD/hold.so"
}

# Starts a run, waits for a checkpoint, and blocks a step until the file `stuck` is removed.
begin_stuck() { # [FLAGS]
	touch go
	LD_PRELOAD=$(held) begin 1 "${endless[@]}" --set transport.shared_memory=no \
		--set transport.encrypt=no "$@"
	wait_for 60 has_checkpoint run
	touch stuck
}

# Checks that the ranks did not wait for their timeout of one minute.
assert_soon() { # TIME, as of EPOCHREALTIME
	[ "$(seconds_since "$1")" -lt 50 ] || { echo "it took $(seconds_since "$1") s" && false; }
}

has_checkpoint() { # DIR
	[ -e "$(newest "$1")/manifest.json" ]
}

# Ranks that sleep in each step leave the CPU to other tests.
# shellcheck disable=SC2034 # for the tests
endless=(--set train.steps=1000000 --set train.eval_every=0 --set checkpoint.every=50 --set fault.compute=3ms)

detached() { # DIR [FLAGS]
	local dir=$1

	shift
	./dstrain run recipe.yaml --run-dir "$dir" --detach "${endless[@]}" "$@" 3>&- >out 2>said
	# shellcheck disable=SC2034 # for the tests
	orchestrator=$(member "$dir" pid)
}

member() { # RUN KEY
	./dstrain status "$1" --json | sed -nE "s/^  \"$2\": \"?([^,\"]*)\"?,?\$/\\1/p" | grep .
}

is_state() { # RUN STATE
	local state

	state=$(member "$1" state)
	[ "$state" = "$2" ] || { echo "$1 is $state" && false; }
}

status_shows() { # RUN REGEX
	./dstrain status "$1" | grep -E "$2"
}

has_steps() { # DIR COUNT
	[ -e "$1/metrics.jsonl" ] && [ "$(steps_of "$1")" -ge "$2" ]
}

steps_of() { # DIR
	grep -c '"kind":"step"' "$1/metrics.jsonl" || true
}

# Prints metrics.jsonl without times, and without the figures of ranks' own weights at the end.
losses() { # DIR
	sed -E 's/,"(samples_per_s|elapsed_s)".*//; s/,"(worst_[a-z]+|train_loss)":[^,}]+//g' "$1/metrics.jsonl" ||
		missing "$1"
}

# Succeeds if the ranks ran asynchronously, so that the result is not reproducible.
is_paced() { # DIR
	grep -q '"waited_s"' "$1/metrics.jsonl"
}

newest() { # DIR: the newest checkpoint's directory
	find "$1/checkpoints" -name 'step-*' | sort -t - -k 2 -V | tail -n 1
}

digests() { # DIR: of the newest checkpoint's files, without the manifest
	(cd "$(newest "$1")" && sha256sum -- *.safetensors) || missing "$1"
}

assert_same_training() { # DIR DIR
	diff <(losses "$1") <(losses "$2") || return
	assert_equal "$(digests "$1")" "$(digests "$2")"
}

# Compares losses, gradient norms and counts, and checks that there were some.
assert_close() { # TOLERANCE REFERENCE RUN...
	python3 - "$@" <<-'END'
		import json, sys

		def rows(run):
		    return [json.loads(line) for line in open(f"{run}/metrics.jsonl")]

		tolerance, expected = float(sys.argv[1]), rows(sys.argv[2])
		assert {row["kind"] for row in expected} == {"step", "eval"}
		for run in sys.argv[3:]:
		    assert len(rows(run)) == len(expected), run
		    for a, b in zip(expected, rows(run)):
		        for key in {"step", "loss", "gradient_norm", "epoch_targets", "samples"} & a.keys():
		            assert abs(a[key] - b[key]) <= tolerance * a[key], (run, key, a, b)
	END
}

registry() { # CATEGORY: its names
	./dstrain list "$1" --json | json "'\\n'.join(entry['name'] for entry in it['$1'])"
}

batch_strategies() { # the sync strategies that are not solvers, and whose ranks hold whole rows
	./dstrain list sync | awk '/^[a-z]/ && $2 != "solver:" && $2 != "vertical" { print $1 }'
}

seconds_since() { # TIME, as of EPOCHREALTIME
	echo $(((${EPOCHREALTIME/./} - ${1/./}) / 1000000))
}

# Prints the pids of the scripts that runs in this directory have started.
scripts() {
	grep -lzs "^DSTRAIN_RANK=" /proc/[0-9]*/environ | cut -d / -f 3 | while read -r pid; do
		[ "$(readlink "/proc/$pid/cwd")" != "$PWD" ] || echo "$pid"
	done
}

no_script() {
	[ -z "$(scripts)" ]
}
