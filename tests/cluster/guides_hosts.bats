#!/usr/bin/env bats
# The guides that need SSH hosts; see tests/cli/docs/guides.bats.

load ../support/lab
load ../support/guides

setup_file() {
	printf '%s\n' 'nic: 200mbit' 'uplink: 30mbit' 'racks: {r1: [node1, node3, node5], r2: [node2, node4, node6]}' \
		>"$BATS_FILE_TMPDIR/nodes.yaml"
	lab_up "$BATS_FILE_TMPDIR/nodes.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

# Both guides detach a run named `long`, which a failed test would leave behind.
teardown() {
	./dstrain stop runs/long --now >/dev/null 2>&1 || true
	lab link node3 up
}

replay_in_lab() { # DOCUMENT
	cp "$DSTRAIN" dstrain
	replay "$1" lab run --
}

@test "the SSH guide runs as shown" { replay_in_lab man/guides/ssh-clusters.md; }
@test "the fault tolerance guide runs as shown" { replay_in_lab man/guides/fault-tolerance.md; }
