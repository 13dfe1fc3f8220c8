#!/usr/bin/env bats
# The README, on six hosts in two racks; see tests/cli/docs/guides.bats.
# Slow: it uploads and trains on Fashion-MNIST, as a user would.
# bats file_tags=long

load ../support/lab
load ../support/guides

setup_file() {
	lab_up "$REPO/recipes/networks/demo.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

@test "the README runs as shown" {
	cp "$DSTRAIN" dstrain
	XDG_CACHE_HOME=$PWD/cache replay README.md lab run --
	jq -e '.hosts == 6 and .step == 590 and .accuracy > 0.84' runs/demo/result.json
}
