#!/usr/bin/env bats
# Uploads follow a probe, and commands reuse it. The hosts are listed alternately from two racks.
# bats file_tags=long
# Slow: two probes run to their end, because only finished probes are cached.

load ../support/lab

setup_file() {
	printf 'nic: 500mbit\nuplink: 40mbit\nracks: {r1: [h1, h3], r2: [h2, h4]}\n' >"$BATS_FILE_TMPDIR/routes.yaml"
	lab_up "$BATS_FILE_TMPDIR/routes.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/routes/ssh_config
}

setup() {
	lab_setup
	export XDG_CACHE_HOME=$PWD/cache
	cat >recipe.yaml <<-'END'
		hosts: h1,h2,h3,h4
		data: {format: idx, train: {images: images, labels: labels}}
		model: softmax
		train: {steps: 1}
	END
}

# Writes new, incompressible samples. Sets $bytes.
make_data() { # MEGABYTES
	bytes=$(($1 * 1000000))
	python3 - $((bytes / 100)) <<-'END'
		import os, struct, sys
		count = int(sys.argv[1])
		open("images", "wb").write(struct.pack(">4I", 0x803, count, 10, 10) + os.urandom(count * 100))
		open("labels", "wb").write(struct.pack(">2I", 0x801, count) + b"\0\1" * (count // 2))
	END
}

bytes_leaving_racks() {
	ip netns exec "$(sed 's/ctl$/sw/' "$LAB_DIR/routes/ctl")" cat /sys/class/net/r{1,2}.up/statistics/tx_bytes |
		awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}

# Runs dstrain, and restarts the count of bytes at the end of a probe.
counted() {
	bytes_leaving_racks >before
	user "$@" 2>&1 | while IFS= read -r line; do
		echo "$line"
		[[ $line != *'measured the links'* ]] || bytes_leaving_racks >before
	done
	return "${PIPESTATUS[0]}"
}

# The count includes headers, and up to 3 MB with which the ranks test their connections.
crosses_once() { # PROBES [FLAGS]
	rm -rf run
	run -0 counted run --run-dir run "${@:2}"
	echo "$output"
	assert [ $(($(bytes_leaving_racks) - $(cat before))) -lt $((bytes * 2)) ]
	assert_equal "$(grep -c 'measured the links' <<<"$output")" "$1"
	assert_output --regexp "${after:-}.* received from h"
}

@test "run, plan and resume reuse a probe, in any order of the hosts and with either client" {
	local reuses='reusing the rates measured .*s ago; to measure again: dstrain probe$'

	user probe -H h4,h3,h2,h1 --seconds 300s -q
	make_data 6
	crosses_once 0 recipe.yaml --set sync=ds_sync
	assert_line --regexp "$reuses"
	python3 -c 'import json; assert min(json.load(open("run/links.json"))["compute_s"]) > 0'
	run -0 user resume run --set train.steps=2 --set plan.consensus_period=4
	assert_line --regexp "$reuses"
	run -0 user plan recipe.yaml
	assert_line --regexp "$reuses"
	run -0 user run recipe.yaml --dry-run
	assert_line --regexp "$reuses"
	run -0 user run recipe.yaml --set sync=ds_sync --dry-run
	assert_line --regexp "$reuses"
	refute_output --partial 'measured first'
	run -0 user run recipe.yaml --set sync=ds_sync --dry-run --links probe
	assert_output --partial 'measured first'
	make_data 6
	printf 'ssh: {client: openssh}\nhosts: [h1, h2, h3, h4]\n' >openssh.yaml
	crosses_once 0 recipe.yaml -H openssh.yaml
	jq -e .optional run/plan.json
	run -0 user run recipe.yaml --auto
	assert_line --regexp "$reuses"
	rm -rf cache/dstrain/links
	run -0 user resume run --ranks 2..4 --set train.steps=2
	assert_output --partial '(saved plan)'
}

@test "a planned run probes before it uploads, and another lab with its addresses has no probe" {
	make_data 6
	after='measured the links' crosses_once 1 recipe.yaml --set sync=ds_sync --set plan.probe_seconds=300s
	cp "$BATS_FILE_TMPDIR/routes.yaml" twin.yaml
	lab --name twin up twin.yaml
	cp "$LAB_DIR/twin/known_hosts" twin_keys
	lab --name twin down
	cp "$LAB_DIR/routes/known_hosts" own_keys
	ssh-keygen -H -f own_keys
	for client in libssh2 openssh; do
		printf 'ssh: {client: %s}\nknown_hosts: %s\nhosts: [h1, h2, h3, h4]\n' $client "$PWD/own_keys" >hosts.yaml
		run -0 user plan -H hosts.yaml
		sed -i s/own_keys/twin_keys/ hosts.yaml
		run -2 user plan -H hosts.yaml
		assert_output --partial 'no network given'
	done
}

@test "a run without a plan probes for a large upload, unless the hosts have the data" {
	make_data 17
	after='measured the links' crosses_once 1 recipe.yaml
	rm -rf cache/dstrain/links
	run -0 user run recipe.yaml
	refute_output --partial 'measured the links'
}

# bats test_tags=extended
@test "--auto and a launched program probe for a large upload" {
	make_data 17
	after='measured the links' crosses_once 1 recipe.yaml --auto --set plan.drop_hosts=no
	rm -rf cache/dstrain/links
	mkdir program
	cd program
	make_data 17
	after='measured the links' crosses_once 1 --launch -H h1,h2,h3,h4 --set inputs=images -- true
}
