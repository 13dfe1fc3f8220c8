#!/usr/bin/env bats
# Several hosts with two emulated GPUs each.

load ../support/lab
load ../support/auto

setup_file() {
	PLAYED=$("$REPO/tests/gpu/played")
	export PLAYED
	export LAB_SSHD="SetEnv GPU_NUMBER=2 GPU_MEET=/var/tmp LD_LIBRARY_PATH=/tmp/gpu"
	lab_up pair
	for host in h1 h2; do
		cp -r "$PLAYED" "$LAB_DIR/pair/hosts/$host/tmp"
		gcc -shared -x c /dev/null -o "$LAB_DIR/pair/hosts/$host/tmp/gpu/empty.so"
	done
}

result() { # KEY [FLAGS]
	local key=$1

	shift
	user run recipe.yaml --hosts hosts.yaml --set train.steps=40 --json "$@" 2>said |
		python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$key"
}

assert_like() { # GOT WANTED: within a thousandth
	python3 -c 'import sys; got, own = map(float, sys.argv[1:]); sys.exit(abs(own - got) > 1e-3 * own)' "$1" "$2" ||
		fail "$1 instead of $2"
}

# The machine itself may have NCCL, which empty.so hides.
nccl_is() { # FILE HOST...
	local host

	for host in "${@:2}"; do
		ln -sf "$1" "$LAB_DIR/pair/hosts/$host/tmp/gpu/libnccl.so.2"
	done
}

@test "GPUs add up gradients within their host, and one rank of each between hosts" {
	sed -i 's/{address/{slots: 2, address/' hosts.yaml
	own=$(result test_loss --run-dir processors)
	got=$(result test_loss --run-dir gpus --set train.device=cuda) || fail "$(cat said)"
	grep -q "4 of 4 ranks compute on GPUs" said
	assert_like "$got" "$own"
	sent=$(python3 -c 'import json; print(json.load(open("gpus/result.json"))["payload_sent"])')
	all=$(python3 -c 'import json; print(json.load(open("processors/result.json"))["payload_sent"])')
	[ "$sent" -gt 0 ] && [ "$sent" -lt "$all" ]
}

@test "hosts check tells of GPUs" {
	run -0 user hosts check -v --hosts hosts.yaml
	assert_output --partial "h1: GPU 1 passed the self-test with /tmp/gpu/lib"
	assert_output --partial "h2: NCCL 2.28.9 in /tmp/gpu/lib"
	assert_output --partial "h2: NCCL computed a correct sum among 2 GPUs"
	nccl_is empty.so h2
	lab exec h2 mount -o remount,size=64m /dev/shm
	sed -i 's/{address/{slots: 2, address/' hosts.yaml
	run -0 user hosts check -v --hosts hosts.yaml
	nccl_is libcuda.so.1 h2
	assert_output --partial "h2: NCCL not found, so gradients are reduced on the CPU (see train.libraries)"
	assert_output --partial "warning h2: /dev/shm has only 64.0 MiB; fix: start the container with --shm-size=1g"
	lab exec h2 mount -o remount,size=1g /dev/shm
}

@test "with transport nccl, GPUs of all hosts add up gradients, and the run says that they are not encrypted" {
	own=$(result test_loss --run-dir processors)
	got=$(NCCL_DEBUG=INFO result test_loss --run-dir gpus --set train.device=cuda --set transport=nccl) ||
		fail "$(cat said)"
	grep -q "NCCL INFO NCCL_SOCKET_IFNAME set to =eth0 " gpus/logs/rank-1.log
	grep -q "gradients between hosts are not encrypted" said
	assert_like "$got" "$own"
	run user run recipe.yaml --hosts hosts.yaml --run-dir none --set transport=nccl
	assert_failure 1
	assert_output --partial "transport: nccl across hosts requires a GPU"
}

@test "libraries that hosts lack travel with the recipe" {
	nccl_is empty.so h1 h2
	run user run recipe.yaml --hosts hosts.yaml --run-dir none --set train.device=cuda --set transport=nccl
	assert_failure 1
	gcc -shared -Wl,-soname,libnccl.so.2,--no-as-needed -o libnccl.so.2 -L"$PLAYED" -l:libcuda.so.1
	user run recipe.yaml --hosts hosts.yaml --set train.steps=20 --set train.device=cuda --set transport=nccl \
		--set "train.libraries=[$PWD/libnccl.so.2]"
	nccl_is libcuda.so.1 h1 h2
}

# h2 has no driver then.
without_gpus() { # COMMAND...
	local status=0

	mv "$LAB_DIR/pair/hosts/h2/tmp/gpu" "$LAB_DIR/pair/hosts/h2/tmp/gone"
	"$@" || status=$?
	mv "$LAB_DIR/pair/hosts/h2/tmp/gone" "$LAB_DIR/pair/hosts/h2/tmp/gpu"
	return $status
}

@test "hosts with and without GPUs train together, with shares by measured speed, and each adds up as it can" {
	sed -i 's/{address/{slots: 2, address/' hosts.yaml
	own=$(result test_loss --run-dir processors)
	got=$(without_gpus result test_loss --run-dir mixed --set train.device=auto --set train.share=measured \
		--set sync.allreduce=hierarchical) || fail "$(cat said)"
	grep -q "2 of 4 ranks .*; NCCL reduces gradients within 1 host; fewer GPUs than ranks: h2$" said
	assert_like "$got" "$own"
}

# The samples are alike, and so are the sums in each order of the hosts. Only weights that differ between the ranks
# would change those of the first one, which are saved.
@test "weights are the same on ranks with and without GPUs, bit for bit" {
	{ echo x,z,w,y; yes 1.5,-0.7,0.3,2 | head -n 96; } >data.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, train: data.csv, label: y, task: regress, standardise: no}
		model: {preset: mlp, hidden: [32]}
		train: {batch: 48, device: auto, optimizer: {name: sgd, lr: 0.01, momentum: 0.9}}
	END
	sed -i '/h1/s/{address/{slots: 2, address/' hosts.yaml
	{ grep -v address hosts.yaml; grep address hosts.yaml | tac; } >turned.yaml
	without_gpus user run recipe.yaml --hosts hosts.yaml --set train.steps=20 --run-dir first
	without_gpus user run recipe.yaml --hosts turned.yaml --set train.steps=20 --run-dir last
	cmp {first,last}/checkpoints/step-20/model.safetensors
}

# Under bsp, the rank with a GPU runs its optimizer on the CPU, as the other rank does.
@test "the optimizer state follows --auto between the GPU and the CPU" {
	local flags=(--auto --set plan.replay=replay.json --set train.optimizer=adamw --set train.batch=64
		--set train.precision=float32)

	decide '0 12 exact sync=bsp,compress=none' '8 12 stream sync=local_sgd,sync.period=4,compress=none' \
		'18 12 exact sync=bsp,compress=none' '30 12 overlap sync=ds_sync,sync.variant=overlap,compress=none'
	own=$(result test_loss --run-dir cpus "${flags[@]}") || fail "$(cat said)"
	got=$(without_gpus result test_loss --run-dir mixed "${flags[@]}" --set train.device=auto) || fail "$(cat said)"
	grep -q "1 of 2 ranks" said
	assert_like "$got" "$own"
}
