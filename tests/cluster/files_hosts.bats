#!/usr/bin/env bats
# Files that a script's ranks share at barriers, on hosts without a shared file system.

load ../support/lab
load ../support/lean

setup_file() {
	lab_up pair
}

@test "ranks read what another host wrote before a barrier" {
	lean_torch_on_hosts
	sed -i 's/h2: {/h2: {slots: 2, /' hosts.yaml
	cp "$REPO/tests/fixtures/scripts/shared_files.py" train.py
	touch obsolete
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_success
	assert_equal "$(grep -h '^final' run/logs/rank-[12].log)" $'final 3\nfinal 3'
}
