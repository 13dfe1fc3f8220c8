#!/usr/bin/env bats
# NCCL that prints, fails and hangs, with the test double in tests/gpu/nccl.cc.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain
bats_require_minimum_version 1.5.0

setup_file() {
	LD_LIBRARY_PATH=$("$REPO/tests/gpu/played")
	export LD_LIBRARY_PATH GPU_NUMBER=3 GPU_MEET=$BATS_FILE_TMPDIR DSTRAIN_SELF_TEST_TIMEOUT=0
}

short=(--set train.device=cuda --set train.steps=8)

repeated_steps() { # DIR: of each change of the ranks
	grep -o '"repeated_steps":[0-9]*' "$1/metrics.jsonl" | cut -d : -f 2
}

has_changed() { # DIR
	[ -n "$(repeated_steps "$1")" ]
}

@test "ranks agree to reduce on the CPU if NCCL fails or hangs on one of them" {
	DSTRAIN_NCCL=no run -0 train --run-dir off "${short[@]}"
	assert_output --partial "gradients are reduced on the CPU; DSTRAIN_NCCL=no: local"
	for fault in ncclGetUniqueId=error ncclCommInitRankConfig@1=error nccl_init@0=skip \
		nccl_connect@1=skip ncclAllReduce@1=stall; do
		GPU_FAULT=$fault DSTRAIN_NCCL_TIMEOUT=0.3s run -0 train --run-dir "$fault" "${short[@]}"
		assert_output --regexp "reduced on the CPU; NCCL failed: local \(rank [01]: NCCL .*NCCL_P2P_DISABLE=1"
		assert_same_training off "$fault"
	done
	GPU_FAULT=ncclAllReduce=skip run -0 train --run-dir wrong "${short[@]}"
	assert_output --partial "NCCL computed a wrong test sum"
	assert_same_training off wrong
	GPU_FAULT=nccl_old=skip run -0 train --run-dir old "${short[@]}"
	assert_output --partial "reduced on the CPU; NCCL is older than 2.14: local"
}

@test "transport: nccl fails with the remedy if NCCL hangs, and a bad time limit is an error" {
	GPU_FAULT=ncclAllReduce=stall DSTRAIN_NCCL_TIMEOUT=0.3s run -1 train "${short[@]}" --set transport=nccl
	assert_output --regexp "transport: nccl failed \(rank [01]: NCCL .*NCCL_P2P_DISABLE=1"
	DSTRAIN_NCCL_TIMEOUT=soon run -1 train --run-dir bad "${short[@]}"
	assert_output --partial "DSTRAIN_NCCL_TIMEOUT: expected a positive time such as 120s, got 'soon'"
}

@test "the output of NCCL_DEBUG reaches the rank's log, and NCCL uses the transport's interface" {
	NCCL_DEBUG=INFO run -0 train "${short[@]}" --set transport=nccl
	assert_output --partial "NCCL reduces gradients within 1 host"
	assert_equal "$(grep -c "NCCL INFO Channel" run/logs/rank-1.log)" 128
	grep -q "NCCL_SOCKET_IFNAME set to =lo " run/logs/rank-1.log
}

@test "the output of GPU libraries stays out of results" {
	{ echo x,z,y; yes 1.5,-0.7,2 | head -n 96; } >data.csv
	sed -i 's/^data:.*/data: {format: csv, train: data.csv, test: data.csv, label: y, task: regress}/' recipe.yaml
	train --quiet "${short[@]}"
	./dstrain eval run --json >clean
	GPU_FAULT='cu*=print' ./dstrain eval run --json >got 2>said
	cmp clean got
	grep -q "diagnostic line" said
	./dstrain predict run data.csv --json >clean
	GPU_FAULT='cu*=print' ./dstrain predict run data.csv --json >got 2>said
	cmp clean got
	grep -q "diagnostic line" said
}

@test "hosts check verifies a sum among the GPUs" {
	export GPU_NUMBER=2
	NCCL_DEBUG=INFO ./dstrain hosts check --hosts local:2 --json >found
	python3 -m json.tool found | grep -q "NCCL computed a correct sum among 2 GPUs"
	GPU_FAULT=ncclAllReduce@1=stall DSTRAIN_NCCL_TIMEOUT=0.3s run -0 ./dstrain hosts check --hosts local:2
	assert_output --regexp "warning local: the NCCL test failed, .*: GPU [01]: NCCL .*NCCL_P2P_DISABLE=1"
}

# The first two collectives are the test sums, and each step has two more.
@test "an error of NCCL during training ends the run with its reason" {
	GPU_FAULT='nccl_async#10@1=skip' run -1 train "${short[@]}"
	assert_output --regexp "rank 1 on 'local': NCCL failed to .* \(remote error\); try NCCL_P2P_DISABLE=1"
}

# Rank 0 sees its sum complete without an error.
@test "no rank applies an aborted sum, and an elastic run continues without NCCL" {
	GPU_FAULT='nccl_async#10@1=skip' run -0 train --ranks 1..2 "${short[@]}" --set checkpoint.every=0
	assert_output --partial "continuing with 2 ranks from step 3"
	assert_output --partial "reduced on the CPU; NCCL failed earlier in this run"
	assert_equal "$(repeated_steps run)" 0
	train --quiet --run-dir whole "${short[@]}"
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "an elastic run loses no step when a worker is killed" {
	sed -i 's/name: sgd, lr: 0.1, momentum: 0.9/name: adamw, lr: 0.01/' recipe.yaml
	flags=(--hosts local:3 "${endless[@]}" --set checkpoint.every=0 --set train.device=cuda)
	NCCL_DEBUG=INFO begin 10 --ranks 1..3 "${flags[@]}"
	kill -9 "$(worker_of 1)"
	wait_for 60 has_changed run
	wait_for 60 has_steps run $(($(steps_of run) + 5))
	./dstrain stop run
	wait "$orchestrator" || [ $? = 143 ]
	grep -q "NCCL reduces gradients within 1 host" said
	assert_equal "$(repeated_steps run)" 0
	assert_equal "$(grep -c "NCCL_SOCKET_IFNAME set to" run/logs/rank-0.log)" 2 # once in each view
	last=$(basename "$(newest run)" | cut -d - -f 2)
	train --quiet --run-dir whole "${flags[@]}" --set train.steps="$last"
	assert_equal "$(digests run)" "$(digests whole)"
	# The CPU adds three gradients in a different order.
	DSTRAIN_NCCL=no train --quiet --run-dir off "${flags[@]}" --set train.steps="$last"
	python3 -c 'import json, sys
got, own = (json.loads(text)["loss"] for text in sys.argv[1:])
assert abs(got - own) < 1e-4 * own, (got, own)' "$(./dstrain eval run --json)" "$(./dstrain eval off --json)"
}
