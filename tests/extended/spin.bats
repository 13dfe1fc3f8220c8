#!/usr/bin/env bats
# bats file_tags=long
# Protocols for all orders in which things can happen: the models of tests/extended/spin, checked by spin.

load ../support/assertions

setup() {
	models=$(realpath "$REPO/tests/extended/spin")
	cd "$BATS_TEST_TMPDIR" || return
}

# Optimising takes longer than it saves, and so does masking of states (without NOCOMP).
compile() {
	gcc -w -O0 -DSAFETY -DNOREDUCE -DNOCOMP -o pan pan.c
}

verify() { # MODEL DEFINITION...
	rm -rf check
	mkdir check
	(cd check && spin -a "${@:2}" "$models/$1.pml" && compile) || return
	run ./check/pan -m1000000
	assert_success
	assert_output --partial "errors: 0"
	refute_output --partial "search not completed"
}

@test "group averages of three ranks on a ring and on a path, over two cycles" {
	verify aau -DN=3 -DGRAPH=0
	verify aau -DN=3 -DGRAPH=1
}

@test "group averages of four ranks on a ring" {
	verify aau -DN=4 -DGRAPH=0 -DCYCLES=1
}

@test "the other ranks continue without any one that has stopped" {
	verify aau -DN=4 -DGRAPH=0 -DCYCLES=1 -DSTOPPED
}

@test "the model notices a ready that goes the wrong way" {
	sed 's/|| n > known\[me\])/\&\& n > known[me])/' "$models/aau.pml" >wrong.pml
	refute cmp -s wrong.pml "$models/aau.pml"
	spin -a -DN=3 wrong.pml
	compile
	run -0 ./pan -m1000000
	assert_output --regexp "errors: [1-9]"
}

@test "the parameter server's clocks stay within their bound, without deadlock" {
	verify ssp -DBOUND=1 -DSTEPS=2
	verify ssp -DN=2 -DBOUND=2 -DAHEAD=1
	verify ssp -DBOUND=1 -DSTOPPED=1
}

@test "the model notices a bound too tight for ranks that compute ahead" {
	spin -a -DN=2 -DBOUND=1 -DAHEAD=1 "$models/ssp.pml"
	compile
	run -0 ./pan -m1000000
	assert_output --regexp "errors: [1-9]"
}

@test "survivors of a loss and returning workers continue together from the newest step" {
	verify view -DSTEPS=1 -DDEATHS=1 -DRETURNS=0 -DFIRST=7
	verify view -DSTEPS=1 -DDEATHS=1 -DRETURNS=1 -DFIRST=3
}
