#!/usr/bin/env bats
# Unequal batches for unchanged scripts. PYTHON selects an interpreter with another PyTorch, as in "${PYTHON:-}".
# shellcheck disable=SC2154 # names of unchanged.bash

load ../../support/dstrain
load ../../support/lean
load ../../support/unchanged

setup_file() {
	lean_torch
}

setup() {
	unchanged_setup unchanged_shares.py
	echo 'hosts: {a: {local: yes, share: 3}, b: {local: yes, share: 2}, c: {local: yes}}' >three.yaml
	echo 'hosts: {a: {local: yes, share: 7}, b: {local: yes}}' >two.yaml
}

shared() { # "FLAGS" KIND...
	# shellcheck disable=SC2086 # several flags
	./dstrain run --run-dir run $1 -- "$python" "$script" "${@:2}"
}

@test "the hosts' shares give the weights of equal batches, whatever the loss" {
	run -0 shared "-H three.yaml" tokens global views
	assert_line "dstrain: batch size per rank: 12 8 4"
	for kind in tokens global views; do
		assert_line --regexp "^$kind same( 8)+ 24( 12)+ 5( 12){8} 5$"
	done
	refute_output --partial warning
	assert_equal "$(grep -m1 '"shares"' run/metrics.jsonl | json 'it["samples"]')" "12 8 4"
	grep -q 'share: 3$' run/hosts.yaml
}

@test "a share is limited, and --auto then keeps summing gradients" {
	run -0 shared "-H two.yaml --auto --set train.max_share=1.5" mean
	assert_line "dstrain: batch size per rank: 12 4"
	assert_output --partial "no rank takes more than 1.5 times the script's batch"
	assert_equal "$(json '{d["level"] for d in it["decisions"]} - {"exact", "quantised"}' <run/result.json)" "set()"
}

@test "--auto divides the batches by speed, and a script that skips other sizes takes all its steps" {
	run -0 shared "-H local:2 --auto --set plan.max_level=exact" skips slow
	assert_line --regexp '^skips same( [0-9]+){24}$'
	assert_line --regexp '^skips same 8 8 8 8 24 13 '
	refute_output --partial warning
}

@test "--auto does not divide a model that mixes its samples, and names the host to leave out" {
	echo 'hosts: {a: {local: yes}, b: {local: yes}}' >plain.yaml
	run -0 shared "-H plain.yaml --auto --set plan.max_level=exact" centred slow
	assert_line --regexp '^centred same '
	assert_line --regexp "^dstrain: all ranks take equal batches, because .* the other samples"
	assert_line --regexp "without host 'b'; .* by 2, and run .dstrain run --hosts .*run/hosts-faster.yaml --auto -- .* centred slow"
	run -0 ./dstrain run --hosts run/hosts-faster.yaml --run-dir faster -- printenv WORLD_SIZE
	assert_line 1
}

@test "ranks that train on the same samples get a warning" {
	run -0 shared "-H local:2" twice
	assert_output --partial "ranks 0 and 1 train on the same samples"
}

@test "shares that cannot apply are refused or reported" {
	run -2 ./dstrain run -H local:2 --set train.share=measured --set sync=diloco -- true
	assert_output --partial "only a sum of gradients can equal that of equal batches"
	run -0 ./dstrain run -H two.yaml --run-dir relaxed --set sync=diloco -- true
	assert_output --partial "the hosts' shares have no effect, because they need bsp or --auto"
	echo 'hosts: {a: {local: yes, share: 0}}' >zero.yaml
	run -2 ./dstrain run -H zero.yaml -- true
	assert_output --regexp "zero.yaml:1:.*share"
}

@test "a run that an earlier version stored keeps equal batches" {
	./dstrain run --quiet -H two.yaml --run-dir run -- sh -c 'printenv DSTRAIN_SHARES >>seen || echo none >>seen'
	sed -i '/share:/d' run/recipe.yaml
	./dstrain resume --quiet run
	assert_equal "$(uniq seen)" $'given 2 7 1 \nnone'
}
