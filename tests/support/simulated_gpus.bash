# Shared by the tests of PyTorch scripts on simulated GPUs; see tests/gpu/torch/README.md.
# Load it after `dstrain` for emulated hosts, or after `lab` for SSH hosts. Each test gets $python
# and the files of tests/gpu/torch/fixtures, and fails if the simulator reports in any process.
# shellcheck shell=bash

# A file that defines its own setup_file, setup or teardown calls the gpus_ function from there.
gpus_setup_file() {
	SIMULATOR=$("$REPO/tests/gpu/torch/python") || return
	export SIMULATOR=${SIMULATOR%/bin/python}
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache # keeps the bytecode of dstrain's package
	unset PYTHONDONTWRITEBYTECODE CUDA_VISIBLE_DEVICES
	mkdir "$BATS_FILE_TMPDIR/gpus"
	if uses_lab; then
		export LAB_SHARED=${SIMULATOR%/*}:$BATS_FILE_TMPDIR/gpus
		echo 'hosts: 2' >"$BATS_FILE_TMPDIR/gpus$$.yaml"
		lab_up "$BATS_FILE_TMPDIR/gpus$$.yaml"
		export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
	fi
}

# The test's own virtual environment collects its reports.
gpus_setup() {
	local home=$BATS_FILE_TMPDIR/gpus/$BATS_TEST_NUMBER

	if uses_lab; then lab_setup; else dstrain_setup; fi
	mkdir -p "$home"/{bin,messages}
	ln -s "$SIMULATOR"/{lib,pyvenv.cfg} "$home"
	ln -s "$(realpath "$SIMULATOR/bin/python")" "$home/bin/python"
	python=$home/bin/python
	reports=$home/reports
	cp "$REPO"/tests/gpu/torch/fixtures/*.py .
}

gpus_teardown() {
	local result=0

	uses_lab || dstrain_teardown || result=1
	assert_no_reports && return $result
}

setup_file() {
	gpus_setup_file
}

setup() {
	gpus_setup
}

teardown() {
	gpus_teardown
}

uses_lab() {
	declare -F lab_up >/dev/null
}

assert_no_reports() {
	[ ! -s "${reports:-}" ] || fail "$(cat "$reports")"
}

# Replaces this shell by a run. SLOTS has the ranks of the hosts h1, h2, ..., as in 2,2.
# NIC sets the rate of emulated hosts. These are one machine to the script, so LOCAL_RANK equals RANK,
# and RANKS_PER_HOST stands in for LOCAL_WORLD_SIZE.
exec_on_gpus() { # DIR SLOTS "FLAGS" SCRIPT [ARGUMENT...]
	local slots count=0 hosts='' overrides='' launcher

	for slots in ${2//,/ }; do
		hosts+=,h$((++count)):$slots
		overrides+=", h$count: {slots: $slots}"
	done
	uses_lab || export SIMGPU_COUNT=${SIMGPU_COUNT:-$((${2//,/+}))} RANKS_PER_HOST=$slots
	if uses_lab; then
		launcher=(lab run -- "$DSTRAIN" run --hosts "${hosts#,}")
	elif [ $count = 1 ]; then
		launcher=(./dstrain run --hosts "local:$2")
	else
		printf '%s\n' "hosts: $count" "nic: ${NIC:-10gbit}" "overrides: {${overrides#, }}" >"$1.yaml"
		launcher=(./dstrain run --emulate "$1.yaml")
	fi
	# shellcheck disable=SC2086 # several flags
	exec "${launcher[@]}" --run-dir "$1" $3 -- "$python" "${@:4}"
}

on_gpus() { # DIR SLOTS "FLAGS" SCRIPT [ARGUMENT...]
	(exec_on_gpus "$@")
}

# Starts the run in the background, with its output in DIR.out. Sets $orchestrator.
begin_on_gpus() { # DIR SLOTS "FLAGS" SCRIPT [ARGUMENT...]
	exec_on_gpus "$@" >"$1.out" 2>&1 3>&- &
	# shellcheck disable=SC2034 # for the tests
	orchestrator=$!
}

# Runs on one host with a GPU per rank. The output goes to DIR/logs, as with dstrain.
under_torchrun() { # DIR RANKS SCRIPT [ARGUMENT...]
	mkdir -p "$1/logs"
	SIMGPU_COUNT=$2 "$python" -m torch.distributed.run --standalone --local-addr 127.0.0.1 \
		--nproc-per-node "$2" "${@:3}" >"$1/logs/rank-0.log"
}

# Prints the flags that make --auto visit each of its levels for STEPS steps; see fixtures/levels.py.
all_levels() { # SLOTS [STEPS]
	python3 levels.py "$@" >levels.json && echo --auto --set plan.replay=levels.json
}

# Prints KEY's value in each line "RESULT RANK KEY=VALUE...", in the order of the ranks.
results() { # DIR KEY
	grep -h '^RESULT ' "$1"/logs/rank-*.log | sort -nk 2 | grep -oP " $2=\\K\\S+" || missing "$1"
}
