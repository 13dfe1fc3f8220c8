#!/usr/bin/env bats
# Transfers on file systems that do not keep modification times, or have no locks between hosts.
# shellcheck disable=SC2016 # quoted text is expanded on the hosts

load ../support/lab
load ../support/lean

setup_file() {
	export LAB_SHARED=$BATS_FILE_TMPDIR/shared
	export LAB_SSHD="SetEnv LD_PRELOAD=$LAB_SHARED/file_system.so"
	mkdir "$LAB_SHARED"
	gcc -shared -fPIC -o "$LAB_SHARED/file_system.so" "$REPO/tests/support/file_system.c"
	lab_up pair
}

on_share() { # ARGUMENTS of dstrain
	XDG_CACHE_HOME=$BATS_TEST_TMPDIR.cache lab run -- \
		env FILE_TIMES=refused LD_PRELOAD="$LAB_SHARED/file_system.so" timeout -k 1 120 "$DSTRAIN" "$@"
}

bytes() { # rx|tx: of this machine
	lab run -- awk -v way="$1" '$1 == "eth0:" { print way == "rx" ? $2 : $10 }' /proc/net/dev
}

make_inputs() {
	mkdir data
	head -c 1500000 /dev/urandom | split -b 50000 - data/
	head -c 5000000 /dev/urandom >data/large
	sha256sum data/* >sums
}

@test "inputs stay cached and are not outputs, until a program modifies them" {
	make_inputs
	flags=(--launch -H hosts.yaml --set inputs=data)
	on_share run "${flags[@]}" --run-dir first -- sha256sum --quiet -c sums
	assert [ ! -e first/outputs/data ]
	before=$(bytes tx)
	on_share run "${flags[@]}" --run-dir second -- sh -c 'echo new 1<>data/aa; echo new 1<>data/large'
	assert_true "$(bytes tx) - $before < 1e6"
	assert_equal "$(ls second/outputs/data)" $'aa\nlarge'
	on_share run "${flags[@]}" --run-dir third -- sha256sum --quiet -c sums
}

@test "outputs arrive once, and a restored file does not overrule another host's change" {
	before=$(bytes rx)
	on_share run --launch -H hosts.yaml --run-dir run -- sh -c \
		'[ $RANK = 0 ] || { echo start >>starts; [ -e model.pt ] || head -c 4000000 /dev/urandom >model.pt; }'
	on_share resume run
	assert_true "$(bytes rx) - $before < 7e6"
	assert_equal "$(wc -c <run/outputs/model.pt) $(wc -l <run/outputs/starts)" '4000000 2'
	assert [ ! -e run/outputs.hosts ]
}

@test "a copy that is never recognised ends with an error, and can be resumed" {
	mkdir -p "$BATS_TEST_TMPDIR.cache/dstrain"
	touch "$BATS_TEST_TMPDIR.cache/dstrain/times"
	run -1 on_share run --launch -H hosts.yaml --run-dir run -- sh -c '[ $RANK = 1 ] || echo 1 >model.pt'
	assert_output --partial 'files keep changing or vanishing after they are copied to the run directory'
	rm "$BATS_TEST_TMPDIR.cache/dstrain/times"
	on_share resume run
	assert_equal "$(cat run/outputs/model.pt)" 1
}

# bats test_tags=extended
@test "a large checkpoint arrives from the hosts' stores" {
	on_share run recipe.yaml -H hosts.yaml --run-dir run --set train.steps=2 --set 'model.hidden=[8192]'
	"$DSTRAIN" ckpt verify run/checkpoints/step-2
}

@test "a script's file reaches another host, and is not that host's output" {
	lean_torch_on_hosts
	cat >train.py <<-'END'
		import pathlib, torch.distributed as dist
		dist.init_process_group("gloo")
		path = pathlib.Path("out/words")
		if dist.get_rank() == 1:
		    path.parent.mkdir()
		    path.write_text("one")
		dist.barrier()
		assert path.read_text() == "one"
	END
	run -0 on_share run -H hosts.yaml --run-dir run --env FILE_TIMES=refused -- /usr/bin/python3 train.py
	refute_output --partial 'also wrote'
}

@test "hosts that share a cache without locks all get the inputs" {
	make_inputs
	sed -i "s|h[12]: {|&env: {FILE_LOCKS: none, XDG_CACHE_HOME: $LAB_SHARED/cache}, |" hosts.yaml
	on_share run --launch -H hosts.yaml --run-dir run --set inputs=data -- sha256sum --quiet -c sums
}
