#!/usr/bin/env bats
# The cache of converted data on SSH hosts.
# shellcheck disable=SC2016 # expanded on the hosts
# bats file_tags=disk

load ../support/lab

setup_file() {
	lab_up pair
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

table() { # DATA_KEYS
	awk 'BEGIN { print "x,y,z,label"; for (i = 1; i <= 115000; i++)
		printf "%.9f,%.9f,%.9f,%d\n", sin(i), cos(3 * i), sin(7 * i), (sin(i) > 0) }' >table.csv
	cat >recipe.yaml <<-END
		data: {format: csv, train: table.csv, label: label, test_share: 0.01, $1}
		model: softmax
		train: {steps: 5, batch: 64}
		transport: {timeout: 2s}
	END
}

entries() {
	lab exec h1 find /root/.cache -name 'derived-*' ! -name '*.seal' -printf '%i %C@\n'
}

# The second run has to wait on h1, as if another process were converting the data.
runs_twice() {
	local before pid

	user run recipe.yaml --hosts hosts.yaml --run-dir first
	before=$(entries)
	assert_regex "$before" '^[0-9]+ [0-9.]+$'
	lab exec h1 sh -c 'exec 8<$(ls /root/.cache/dstrain/data/*.seal); flock 8; touch /root/held
		for i in $(seq 1200); do [ -e /root/held ] || break; sleep 0.1; done' 3>&- &
	until_true lab exec h1 test -e /root/held
	user run recipe.yaml --hosts hosts.yaml --run-dir second >said 2>&1 3>&- &
	pid=$!
	until_true grep -q 'h1: waiting for another process to convert' said
	sleep 3
	lab exec h1 rm /root/held
	wait "$pid" || fail "$(cat said)"
	assert_equal "$(entries)" "$before"
	user clean --hosts hosts.yaml --yes
	assert_equal "$(lab exec h1 find /root -name 'derived-*')" ''
}

@test "a host converts an uploaded file once, and a long wait is shown and is no timeout" {
	table 'where: here'
	runs_twice
}

@test "the same holds for data that stays on its hosts" {
	table 'where: hosts'
	lab exec h1 sh -c 'cat >/root/table.csv' <table.csv
	head -n 2000 table.csv | lab exec h2 sh -c 'cat >/root/table.csv'
	echo 'hosts: {"h[1-2]": {data_dir: /root}}' >hosts.yaml
	runs_twice
}

@test "the shards of a pretrained model travel once, and hosts train as local ranks do" {
	"$REPO/tests/support/hub.py" write .
	seq 1 300 >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, context: 12}
		model: {pretrained: test/llama, lora: {rank: 2}}
		train: {steps: 3, batch: 4}
	END
	run user run recipe.yaml --hosts hosts.yaml --run-dir first
	assert_success
	assert_output --regexp 'h[12]: .* (sent|received from)'
	run user run recipe.yaml --hosts hosts.yaml --run-dir second
	assert_success
	refute_output --regexp 'h[12]: .* (sent|received from)'
	user run recipe.yaml --hosts local:2 --run-dir here
	cmp second/checkpoints/*/model.safetensors here/checkpoints/*/model.safetensors
}
