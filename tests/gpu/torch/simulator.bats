#!/usr/bin/env bats
# The simulator of PyTorch's GPUs, without dstrain's Python package.
# shellcheck disable=SC2154 # names of simulated_gpus.bash

load ../../support/dstrain
load ../../support/simulated_gpus

@test "the simulator accepts correct programs, and detects each kind of mistake" {
	"$python" simulator_checks.py
}

@test "a report at exit fails the test, even from a process without variables or output" {
	env -i "$python" - 2>/dev/null <<-'END'
		import ctypes, mmap
		with mmap.mmap(-1, 4096) as memory:
		    ctypes.CDLL(None).cudaHostRegister(ctypes.byref(ctypes.c_char.from_buffer(memory)), 4096, 0)
	END
	run -1 gpus_teardown
	assert_output --partial "memory was unmapped without cudaHostUnregister"
	rm "$reports"
}
