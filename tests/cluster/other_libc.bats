#!/usr/bin/env bats
# Hosts on which this program does not run, as their C library is another one.

load ../support/lab

setup_file() {
	local root

	# Commands see only the folder `small`, where the host has one.
	# shellcheck disable=SC2016 # expanded on the hosts
	export LAB_SSHD='ForceCommand [ ! -d small ] || exec chroot small /bin/sh -c "$SSH_ORIGINAL_COMMAND"; exec sh -c "$SSH_ORIGINAL_COMMAND"'
	lab_up pair
	[ -e "$(dirname "$DSTRAIN")/hosts/$(uname -m)" ] || skip "no static program: make hosts"
	root=$LAB_DIR/pair/hosts/h2/home/small
	mkdir -p "$root/bin" "$root/proc" "$root/dev/shm" "$root/root"
	cp "$(command -v busybox)" "$root/bin"
	for name in $("$root/bin/busybox" --list); do
		[ "$name" = busybox ] || ln -s busybox "$root/bin/$name"
	done
	lab exec h2 mount -t proc proc /root/small/proc
	for device in null urandom; do
		cp -a "/dev/$device" "$root/dev"
	done
}

@test "a host without glibc gets the static program, and trains to the same model, bit for bit" {
	run user run recipe.yaml --hosts hosts.yaml --run-dir run
	assert_success
	refute_output --partial 'depend on which host runs each rank'
	user run recipe.yaml --hosts local:2 --run-dir here --quiet
	cmp {run,here}/checkpoints/step-60/model.safetensors
	run -0 user hosts check -v --hosts hosts.yaml
	assert_line --regexp '^ok +h2: [a-z0-9_]+, static dstrain, '
}

# shellcheck disable=SC2016 # the message names a command
@test "without the static program, the run ends before anything is sent" {
	cp "$DSTRAIN" alone
	lab exec h2 rm -rf /root/small/root/.cache
	run lab run -- ./alone run recipe.yaml --hosts hosts.yaml --run-dir run
	assert_failure 1
	assert_output --regexp 'h2: this dstrain binary needs glibc 2\.[0-9]+, but the host has none; run `make hosts`'
	[ ! -e "$LAB_DIR/pair/hosts/h2/home/small/root/.cache" ]
}

@test "GPUs that only a script could use are reported before anything is sent" {
	lab exec h2 touch /root/small/dev/nvidiactl
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --set train.device=cuda
	assert_failure 1
	assert_output --partial 'h2: this host (x86_64, no glibc) can only run the static dstrain binary, which has no GPU support: GPUs need glibc 2.34 or later, so use'
	run -0 user hosts check --hosts hosts.yaml
	assert_line --regexp '^warning +h2: this dstrain binary is statically linked and cannot use GPUs'
}

@test "a GPU under WSL 2 is noticed too" {
	local root=$LAB_DIR/pair/hosts/h2/home/small

	rm -f "$root/dev/nvidiactl"
	install -D /dev/null "$root/usr/lib/wsl/lib/libcuda.so.1"
	run -0 user run recipe.yaml --hosts hosts.yaml --run-dir run --set train.device=auto
	assert_line --partial 'h2: this host (x86_64, no glibc) can only run the static dstrain binary'
}
