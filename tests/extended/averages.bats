#!/usr/bin/env bats
# Compares scripts that use their weights in unusual ways with torchrun, under --auto on slow links.
# PYTHON selects an interpreter with another PyTorch.
# shellcheck disable=SC2154 # names of unchanged.bash

load ../support/auto
load ../support/dstrain
load ../support/lean
load ../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_updates.py
	printf 'hosts: 2\nnic: 20mbit\ndelay: 7ms\n' >slow.yaml
}

compare() { # FEATURE...
	local expected

	adopt gloo --launch 240 "$@" # as torchrun does, which fails in Debian 12
	expected=$(printed gloo loss)
	run -0 adopt run "--emulate slow.yaml --auto ${replay:-}" 240 "$@"
	echo "# torchrun $expected, dstrain $(printed run loss), apart $(printed run apart)," \
		"$(decisions run/result.json)" >&3
	refute_output --partial "different values"
	assert_true "$(printed run loss) < 1.15 * $expected"
}

# A busy machine would never choose local steps.
averages() { # FEATURE...
	decide '0 12 quantised sync=bsp,compress=qsgd' \
		'3 12 stream sync=local_sgd,sync.period=4,sync.fragments=1,sync.delay=2,compress=qsgd,compress.bits=4,compress.block=256'
	replay="--set plan.replay=replay.json" compare "$@"
}

stays_equal() { # FEATURE...
	compare "$@"
	assert_equal "$(printed run apart)" 0.000000
}

@test "a plain script matches torchrun" { averages; }
@test "a moving average matches torchrun" { averages smooths; }
@test "tied weights match torchrun" { averages tied; }
@test "master weights match torchrun" { stays_equal master; }
@test "ZeRO matches torchrun" { stays_equal zero; }
@test "a schedule-free optimizer matches torchrun" { stays_equal free; }
@test "Lookahead matches torchrun" { compare lookahead; }
@test "accumulation matches torchrun" { compare sgd accumulates; }

@test "bf16 weights match torchrun" {
	[ "${PYTHON:-}" ] || skip "gloo has no bf16 in PyTorch 1.13; set PYTHON"
	averages bf16 returns
}

@test "torch.compile matches torchrun" {
	[ "${PYTHON:-}" ] || skip "PyTorch 1.13 has no torch.compile; set PYTHON"
	averages compiles returns
}

@test "optimizer states that local steps left different become equal when sums resume" {
	adopt first "--set sync=local_sgd --set sync.period=7" 240 saves
	decide '0 12 exact sync=bsp,compress=none'
	replay="--set plan.replay=replay.json" compare resumes
	assert_equal "$(printed run apart)" 0.000000
}

@test "synchronous strategies of every kind continue from loaded weights" {
	local settings

	for settings in sync=ds_sync sync=scaffold sync=sparseloco,sync.period=4 compress=topk \
		sync=diloco,sync.period=4,sync.fragments=2,sync.delay=2,compress=qsgd; do
		DSTRAIN_OFFLOAD=1 adopt "$settings" "--set ${settings//,/ --set }" 6 returns || fail "$settings"
	done
}
