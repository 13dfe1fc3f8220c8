#!/usr/bin/env bats
# FSDP2 with a replicate dimension. PYTHON selects an interpreter with the current PyTorch.
# Slow: each run starts a recent PyTorch on four ranks.
# shellcheck disable=SC2154 # names of unchanged.bash
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_fsdp.py
	echo 'hosts: {a: {local: yes, slots: 2}, b: {local: yes, slots: 2}}' >two.yaml
}

sharded() { # DIR "FLAGS" REPLICAS [FEATURE...]
	# shellcheck disable=SC2086 # several flags
	./dstrain run --run-dir "$1" -H two.yaml $2 -- "$python" "$script" "${@:3}"
}

agree() { # DIR
	assert_equal "$(printed "$1" weights 0) $(printed "$1" middle 0)" "$(printed "$1" weights 3) $(printed "$1" middle 3)"
	assert_equal "$(printed "$1" saved)" "$(printed "$1" middle)"
	assert_true "$(printed "$1" loss) < 1"
}

# bats test_tags=extended
@test "compressed sums of shards train as FSDP's own do" {
	sharded plain "" 2
	rm -r saved
	sharded compressed "--set compress=int8" 2
	agree compressed
	assert_true "($(printed compressed loss) - $(printed plain loss)) ^ 2 < 0.01 ^ 2"
}

@test "replicas stay equal with low-rank factors of their shards" {
	sharded run "--set compress=powersgd --set compress.bits=3 --set compress.rank=4" 2
	agree run
}

@test "evaluations and distributed checkpoints have the average of the replicas" {
	run -0 sharded run "--set sync=diloco --set sync.period=7" 2 evaluates
	refute_output --partial "dstrain: warning"
	agree run
	assert_equal "$(printed run held)" 0.50
}

# bats test_tags=extended
@test "replicas resume from their distributed checkpoint" {
	sharded run "--set sync=diloco --set sync.period=7" 2 evaluates
	./dstrain resume run
	assert_equal "$(printed run step | tail -n 1)" 50
}

# bats test_tags=extended
@test "--auto relaxes the exchange between hosts on a slow network" {
	printf 'nic: 5mbit\nhosts: 2\noverrides: {h1: {slots: 2}, h2: {slots: 2}}\n' >slow.yaml
	./dstrain run --run-dir run --emulate slow.yaml --auto -- "$python" "$script" 2
	refute [ "$(json 'it["decisions"][-1]["level"]' <run/result.json)" = exact ]
	assert_equal "$(printed run weights | sort -u | wc -l)" 1
	assert_equal "$(printed run middle | sort -u)" "$(printed run saved)"
}

# bats test_tags=extended
@test "a replica continues, and saves a whole checkpoint, when the other is lost" {
	run -0 sharded run "--ranks 2..4 --set on_failure=continue --set sync=local_sgd --set sync.period=4" 2 dies
	assert_output --partial "with 2 of 4 ranks"
	refute_output --partial "without the lost"
	assert_equal "$(printed run step | tail -n 1)" 50
}

# bats test_tags=extended
@test "sharding over a slow network is reported with the mesh to use" {
	printf 'nic: 20mbit\nhosts: 2\n' >slow.yaml
	./dstrain run --run-dir run --emulate slow.yaml -- "$python" "$script" 1 2>said 3>&- &
	wait_for 300 grep -q 'FSDP shards the model over 2 hosts.* init_device_mesh(device, (2, 1),' said
	./dstrain stop --now run
	wait $! || true
}

# bats test_tags=extended
@test "--auto suggests the mesh once" {
	printf 'nic: 100mbit\nhosts: 2\n' >slow.yaml
	run -0 ./dstrain run --run-dir run --emulate slow.yaml --auto -- "$python" "$script" 1
	assert_equal "$(grep -c 'warning: .*init_device_mesh' <<<"$output")" 1
}

# bats test_tags=extended
@test "other layouts and strategies are refused by name" {
	run -1 sharded whole "--set sync=diloco" 1
	assert_output --partial "FSDP shards the model over all ranks, without a replicate dimension"
	run -1 sharded transposed "--set sync=diloco" 2 transposed
	assert_output --partial "the ranks of each FSDP replica are not consecutive"
	run -1 sharded served "--set sync=asp" 2
	assert_output --partial "for an FSDP model, because it is asynchronous"
}
