#!/usr/bin/env bats
# The GPU's kernels and calls, judged by NVIDIA's compiler, assembler and headers. No GPU is needed.
# bats file_tags=long

bats_require_minimum_version 1.5.0

load ../support/assertions

setup() {
	cd "$REPO" || return
	PATH=$PATH:/usr/local/cuda/bin
	command -v nvcc >/dev/null || skip "no nvcc, as on machines without NVIDIA's hardware"
}

assert_no_spills() {
	assert_output --regexp ' 0 bytes spill stores, 0 bytes spill loads'
	refute_output --regexp '[1-9][0-9]* bytes spill'
}

@test "nvcc compiles the kernels, and no register spills" {
	run -0 nvcc -std=c++17 -I. -Xptxas -v -gencode "arch=compute_75,code=sm_90" -fatbin \
		-o "$BATS_TEST_TMPDIR/kernels" runtime/gpu/kernels.cu
	assert_no_spills
	refute_output --partial warning
}

# These are the kernels that ship, for GPUs from Turing to Blackwell.
@test "NVIDIA's assembler takes the kernels that clang compiled, and no register spills" {
	for arch in 75 80 90 120; do
		run -0 ptxas -v -arch=sm_$arch -o "$BATS_TEST_TMPDIR/kernels" runtime/gpu/kernels.ptx
		assert_no_spills
	done
}

@test "functions of NVIDIA's libraries are declared as in its headers" {
	local headers

	headers=$(dirname "$(command -v nvcc)")/../include
	[ -e "$headers/cublas_v2.h" ] || skip "no cublas_v2.h, as on machines without NVIDIA's hardware"
	g++ -std=c++17 -Wno-enum-compare -fsyntax-only -I. -isystem "$headers" tests/gpu/foreign_test.cc
}
