#!/usr/bin/env bats
# Unchanged DistributedDataParallel scripts: dstrain run -- python train.py.
# PYTHON selects an interpreter with another PyTorch, and also makes some tests more thorough.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; names of unchanged.bash
# bats file_tags=long
# Slow: about 60 processes import PyTorch.

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged.py
}

@test "bsp equals gloo with several buckets and accumulation, and int8 sends under 30 % of its bytes" {
	local model=(--width 256 --steps 12 --accumulate 2)

	adopt gloo --launch "${model[@]}"
	run adopt bsp "" "${model[@]}"
	assert_success
	refute_output --partial warning
	assert_equal "$(printed bsp weights)" "$(printed gloo weights)"
	assert_equal "$(json 'it["step"], it["parameters"]' <bsp/result.json)" "(12, 798518)" # without running statistics
	adopt int8 "--set compress=int8" "${model[@]}"
	assert_equal "$(printed int8 weights 1)" "$(printed int8 weights 0)"
	assert_true "($(printed int8 loss) - $(printed bsp loss)) ^ 2 < 0.01 ^ 2"
	assert_true "$(payload int8) < 0.3 * $(payload bsp) && $(payload int8) > 0.2 * $(payload bsp)"
}

@test "a warm-up equals DDP followed by averaging by hand" {
	adopt gloo --launch --steps 21 --average 8 --warmup 5
	adopt warm "--set sync=local_sgd --set sync.period=8 --set sync.warmup=5" --steps 21
	assert_equal "$(printed warm weights 1)" "$(printed warm weights 0)"
	assert_true "($(printed warm loss) / $(printed gloo loss) - 1) ^ 2 < 0.001 ^ 2"
}

@test "local_sgd equals averaging by hand, with two optimizers, and saves the average" {
	adopt gloo --launch two --steps 64 --average 8
	run adopt local "--set sync=local_sgd --set sync.period=8" two --steps 64 --save own.pt
	assert_success
	refute_output --partial warning
	assert_equal "$(printed local weights 1)" "$(printed gloo weights)"
	assert_equal "$(printed local loss 1)" "$(printed gloo loss)" # the running statistics too
	assert_true "$(payload local) < 0.15 * 64 * 2 * 4 * 13846"
	run -0 same_weights own.pt local/checkpoints/step-64/model.safetensors
	assert_output "mask norm.num_batches_tracked"
}

@test "delayed averages equal those made by hand, and the ranks of an island stay equal" {
	local flags="--set sync=local_sgd --set sync.period=8 --set sync.delay=3"

	adopt gloo --launch sgd --steps 30 --average 8 --delay 3
	adopt delayed "$flags" sgd --steps 30
	for rank in 0 1; do
		assert_true "($(printed delayed own $rank) - $(printed gloo own $rank)) ^ 2 < 0.0002 ^ 2"
	done
	assert_true "($(printed gloo own 0) - $(printed gloo own 1)) ^ 2 > 0.001 ^ 2"
	adopt island "$flags --set sync.islands=hosts" sgd --steps 30
	assert_equal "$(printed island own 1)" "$(printed island own 0)"
}

@test "three ranks on slow links are told why they wait" {
	printf 'nic: 100mbit\ndelay: 25ms\nracks: {r1: [h1, h2, h3]}\n' >slow.yaml
	run adopt run "--hosts local:3 --emulate slow.yaml --set sync=diloco --set sync.period=8
		--set compress=int8" metric --steps 20
	assert_success
	assert_output --regexp "the script's own collective at [^ ]*unchanged.py:$(grep -n 'of every step' "$script" | cut -d: -f1) "
	assert_true "$(json 'it["batch_loss"]' <run/result.json) < 1"
}

@test "DDP's initial broadcast between hosts carries only the tensors that differ" {
	script=unchanged_broadcast.py
	echo 'hosts: 3' >three.yaml
	adopt run "--hosts local:3 --emulate three.yaml"
	assert_true "$(printed run bytes) < 0.01 * 4 * 512 * 512"
}

@test "an asynchronous strategy that needs partners survives the script's collectives" {
	adopt run "--hosts local:3 --set sync=prague --set sync.group=2" metric
	assert_true "$(printed run loss 2) < 1"
	test -f run/checkpoints/step-16/model.safetensors
}

@test "adpsgd's passive ranks finish while the active ones wait in a barrier" {
	adopt run "--hosts local:4 --set sync=adpsgd --set sync.alone=1" slow
	test -f run/checkpoints/step-16/model.safetensors
}

@test "strategies of every kind train an unchanged script" {
	local strategies=(ds_sync fedprox ssp) strategy steps ranks=2 # adpsgd has its own test

	if [ "${PYTHON:-}" ]; then
		mapfile -t strategies < <(batch_strategies | grep -vxE 'fedchain|fedgen|coded_reduce|ist')
		ranks=3
	fi
	for strategy in "${strategies[@]}"; do
		steps=32
		[ "$strategy" != sparseloco ] || steps=96 # each average has only 3 % of the changes
		adopt "$strategy" "--hosts local:$ranks --set sync=$strategy" --steps $steps || fail "$strategy"
		assert_true "$(printed "$strategy" loss 1) < 1"
	done
}

@test "compression takes over the optimizer's momentum" {
	adopt bsp "" sgd --steps 32
	adopt dgc "--set compress=dgc --set compress.share=1 --set compress.warmup=0" sgd --steps 32
	assert_true "$(printed dgc loss) < 2 && $(printed dgc loss) >= 0.5 * $(printed bsp loss)"
}

@test "compression and local steps survive a loss scaler's overflow, also with torch.compile" {
	[ "${PYTHON:-}" ] || skip "PyTorch 1.13 has no loss scaler for CPUs, and no torch.compile; set PYTHON"
	adopt powersgd "--set compress=powersgd" scaler
	assert_equal "$(printed powersgd weights 1)" "$(printed powersgd weights 0)"
	assert_true "$(printed powersgd loss) < 2"
	adopt local "--set sync=local_sgd --set sync.period=4" scaler metric compile
	assert_equal "$(printed local weights 1)" "$(printed local weights 0)"
	assert_true "$(printed local loss) < 1"
}

@test "ranks that drift apart under bsp are reported" {
	run adopt run "" drift
	assert_success
	assert_output --partial "the ranks have different values of 'embed.weight' after step 10"
}

@test "scripts that cannot work with a strategy are refused" {
	run adopt hook "--set compress=int8" hook
	assert_failure
	assert_output --partial "because the script registers its own DDP communication hook"
	run adopt second "--set sync=local_sgd" second --steps 2
	assert_failure
	assert_output --partial "the script trains more than one DistributedDataParallel model"
	run adopt uneven "--set sync=local_sgd --set sync.period=4" uneven alone --steps 4
	assert_failure
	assert_output --partial "the script on rank 0 ended after 4 steps while this rank continued"
}

@test "a script that would bypass dstrain or train alone is refused" {
	run ./dstrain run --quiet --run-dir isolated -- "$python" -E "$script"
	assert_failure
	# Debian 13 builds PyTorch without libuv, so that it cannot connect at all.
	[[ $output == *"without libuv support"* ]] ||
		assert_output --partial "connected to MASTER_PORT instead of dstrain's process group"
	script=alone.py
	printf 'import torch\ntorch.optim.SGD([torch.ones(1, requires_grad=True)], 1).step()\n' >"$script"
	run adopt alone ""
	assert_failure
	assert_output --partial "the 2 ranks would train independently"
	printf 'import dstrain\ndstrain.attach_arrays([[0.0]])\n' >"$script"
	run adopt attached ""
	assert_failure
	assert_output --partial "set model.script"
}

@test "an exception behind a shell wrapper is reported with its line" {
	printf '#!/bin/sh\n%s unchanged.py fail 3<&-\necho finished\n' "$python" >train.sh
	run ./dstrain run --quiet --hosts local:2 --run-dir run --set compress=int8 -- sh train.sh
	assert_failure
	assert_output --partial "rank 1 on 'local': the script failed: ValueError: bad batch (unchanged.py, line"
}
