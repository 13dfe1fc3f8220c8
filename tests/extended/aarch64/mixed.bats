#!/usr/bin/env bats
# A host with an ARM processor, played by qemu-user, trains together with one like this machine.

load ../../support/lab

setup_file() {
	local root=$BATS_TEST_DIRNAME/../../.. home program

	# Each login to the host that has the folder `arm` starts programs for ARM.
	# shellcheck disable=SC2016 # expanded on the hosts
	export LAB_SSHD='ForceCommand [ ! -d arm ] || exec arm/qemu env PATH=/root/arm:$PATH sh -c "$SSH_ORIGINAL_COMMAND"; exec sh -c "$SSH_ORIGINAL_COMMAND"'
	lab_up pair
	home=$LAB_DIR/pair/hosts/h2/home
	mkdir "$home/arm"
	cp "$BATS_TEST_DIRNAME/qemu" "$home/arm"
	printf '#!/bin/sh\necho aarch64\n' >"$home/arm/uname"
	chmod 755 "$home/arm/uname"
	# Installed, with the program that tests/extended/aarch64/check builds.
	program=$BATS_FILE_TMPDIR/lib/dstrain/aarch64
	mkdir -p "$BATS_FILE_TMPDIR/bin" "${program%/*}"
	cp "$root/build/dstrain" "$BATS_FILE_TMPDIR/bin"
	cp "${ARM:-$root/build-aarch64-quick/hosts/aarch64}" "$program"
	export DSTRAIN=$BATS_FILE_TMPDIR/bin/dstrain DSTRAIN_ISA=plain
}

@test "an ARM and an x86-64 host train to the same model as two local ranks, bit for bit" {
	for scheme in none int8; do
		run user run recipe.yaml --hosts hosts.yaml --run-dir $scheme -v --set compress.scheme=$scheme
		assert_success
		assert_output --partial "'h2' uses CPU kernels plain"
		user run recipe.yaml --hosts local:2 --run-dir here-$scheme --quiet --set compress.scheme=$scheme
		cmp {,here-}$scheme/checkpoints/step-60/model.safetensors
	done
}
