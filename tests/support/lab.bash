# Shared by the tests that need hosts: a lab for each file, a directory and a recipe for each test.
# shellcheck shell=bash
# shellcheck disable=SC2016  # single-quoted text is expanded on the hosts

bats_require_minimum_version 1.5.0

load "${BASH_SOURCE[0]%/*}/assertions"

lab_up() { # TOPOLOGY: in setup_file
	if [ "$(id -u)" -ne 0 ] || ! unshare --net --mount true 2>/dev/null; then
		skip 'needs root and network namespaces (missing hardware)'
	fi
	export LAB_DIR="$BATS_FILE_TMPDIR/labs"
	LAB_NAME=$(basename "$1" .yaml)
	export LAB_NAME PATH="$REPO/tests/lab:$PATH"
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	export DSTRAIN
	export XDG_STATE_HOME=$BATS_FILE_TMPDIR/state # or `stop run` could find a run of the developer
	lab up "$1" >/dev/null
}

teardown_file() {
	[ -z "${LAB_NAME:-}" ] || lab down
}

lab_setup() {
	cd "$BATS_TEST_TMPDIR" || return
	cp "$LAB_DIR/$LAB_NAME/hosts.yaml" hosts.yaml
	cat >recipe.yaml <<-'END'
		name: small
		data: {format: synthetic, samples: 2000, features: 16, classes: 4, noise: 2}
		model: {preset: mlp, hidden: [32]}
		train: {epochs: 2, batch: 64, optimizer: {name: sgd, lr: 0.1, momentum: 0.9}}
		checkpoint: {every: 20, keep: 2}
	END
}

setup() {
	lab_setup
}

# Runs dstrain on the user's side of the lab, with a cache for each test file.
user() {
	XDG_CACHE_HOME=${XDG_CACHE_HOME:-$BATS_FILE_TMPDIR/cache} lab run -- "$DSTRAIN" "$@"
}

# Starts an endless run and waits for STEPS steps. Sets $pid. The ranks sleep in each step, which leaves
# the CPU to other tests.
begin() { # DIR STEPS [FLAGS]
	local dir=$1 steps=$2

	shift 2
	(XDG_CACHE_HOME=${XDG_CACHE_HOME:-$BATS_FILE_TMPDIR/cache} \
		exec lab run -- "$DSTRAIN" run recipe.yaml --hosts hosts.yaml --run-dir "$dir" \
		--set train.steps=1000000 --set train.eval_every=0 --set checkpoint.every=5000 --set fault.compute=10ms \
		"$@" >"$dir.out" 2>&1 3>&-) &
	# shellcheck disable=SC2034 # for the tests
	pid=$!
	until_true has_steps "$dir" "$steps"
}

# Kills a background dstrain and waits for it, because it holds the run's lock until it has exited.
kill_run() { # PID
	kill -9 "$1"
	wait "$1" || assert_equal $? 137
}

has_steps() { # DIR COUNT
	[ "$(grep -c '"kind":"step"' "$1/metrics.jsonl")" -ge "$2" ]
}

# The pid on its host of the worker that has a rank, as soon as that is known.
worker_of() { # RANK RUN
	until_true pid_of "$@" && pid_of "$@"
}

pid_of() { # RANK RUN
	"$DSTRAIN" status "$2" --json | rank_pid "$1"
}

# Prints the pids of a host's processes that execute dstrain from its cache.
workers_on() {
	lab exec "$1" sh -c 'find /proc/[0-9]*/exe -maxdepth 0 -lname "*/dstrain/bin/*" 2>/dev/null | cut -d / -f 3'
}

# The first process of a host is its sshd. Prints its pid outside the host, because signals from inside cannot stop it.
sshd_of() { # HOST
	local holder

	read -r holder _ <"$LAB_DIR/$LAB_NAME/hosts/$1/pid"
	tr -d ' ' <"/proc/$holder/task/$holder/children"
}

# Undoes the idle priority on hosts with `owner:` until the test ends. All hosts share this machine's
# CPUs, so other tests would starve their workers.
keep_priority() { # HOST...
	local host

	for host; do
		setpriv --pdeathsig TERM lab exec "$host" sh -c 'while sleep 0.5; do
			for group in $(grep -l "nice 19" /proc/[0-9]*/autogroup); do echo 0 >"$group"; done
			for thread in $(cat /proc/[0-9]*/task/*/stat | awk "\$19 == 19 || \$41 == 5 { print \$1 }"); do
				chrt --other -p 0 "$thread"
				renice 0 "$thread"
			done
		done' >/dev/null 2>&1 3>&- &
	done
}

no_worker_on() {
	[ -z "$(workers_on "$1")" ]
}

losses() { # DIR
	sed -E 's/,"(samples_per_s|elapsed_s)".*//' "$1/metrics.jsonl" || missing "$1"
}
