#!/usr/bin/env bats
# The program for ARM trains to the same weights as that for this machine.

setup() {
	bats_load_library bats-support
	bats_load_library bats-assert
	build=$BATS_TEST_DIRNAME/../../..
	cd "$BATS_TEST_TMPDIR" || return
	export DSTRAIN_ISA=plain XDG_STATE_HOME=$BATS_TEST_TMPDIR/state
}

# Train for two steps with both programs, and compare.
both() { # RECIPE [FLAGS]
	for machine in build build-aarch64-quick; do
		"$build/$machine/dstrain" run "$build/recipes/$1.yaml" --quiet --hosts local:2 \
			--run-dir "$machine" --set train.steps=2 "${@:2}"
	done
	cmp build*/checkpoints/step-2/model.safetensors
	rm -r build build-aarch64-quick
}

@test "two ranks train to the same weights with every kind of codec" {
	for scheme in none int8 natural qsgd terngrad; do
		both synthetic-mlp --set data.samples=1000 --set compress.scheme=$scheme
	done
	both synthetic-mlp --set data.samples=1000 --set compress.scheme=dp_sign --set compress.noise=seeded
}

@test "two ranks train a convolutional network to the same weights" {
	both synthetic-residual --set train.batch=8
}

@test "products are computed by the OpenBLAS in the program for bare hosts, which passes its trial" {
	unset DSTRAIN_ISA
	run "$build/build-aarch64-quick/hosts/aarch64" run "$build/recipes/synthetic-mlp.yaml" --hosts local:1 -v --run-dir run \
		--set train.steps=2 --set model.hidden=[64] --set train.batch=64
	assert_success
	assert_output --partial "uses CPU kernels neon and openblas"
	assert grep -rqs "using the built-in OpenBLAS for matrix multiplication" run
}
