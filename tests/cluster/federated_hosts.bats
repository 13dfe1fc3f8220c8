#!/usr/bin/env bats
# Data that stays on its SSH hosts. Each lab host has its own /root, which the user's side cannot see.
# shellcheck disable=SC2154 # pid comes from `begin`

load ../support/lab

setup_file() {
	lab_up pair
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
	mkdir "$BATS_FILE_TMPDIR/sites"
	cd "$BATS_FILE_TMPDIR/sites" && /usr/bin/python3 "$REPO/tests/fixtures/sites.py"
	tar -c -C a . | lab exec h1 sh -c 'mkdir /root/site1 && tar -x -C /root/site1'
	tar -c -C b . | lab exec h2 sh -c 'mkdir /root/site2 && tar -x -C /root/site2'
	cd .. && rm -r sites
}

sites() {
	echo 'hosts: {"h[1-2]": {data_dir: "~/site[1-2]"}}' >hosts.yaml
	cat >recipe.yaml <<-'END'
		data: {format: csv, where: hosts, train: train.csv, test: test.csv, label: sick,
		  categorical: [city], omit: [id, note, price], missing: mean}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 3, batch: 40}
		sync: {strategy: fedavg}
	END
}

@test "SSH hosts train on their own files, and no row comes back" {
	sites
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --verbose
	assert_success
	assert_line --regexp '^h1 +240 +50 '
	assert_line --regexp '^h2 +120 +31 '
	refute_output --partial MARKER
	run grep -rl MARKER run
	assert_failure 1
	run user run recipe.yaml --hosts hosts.yaml --set data.test=absent.csv
	assert_failure 1
	assert_output --partial "host 'h2': data.test: cannot open '/root/site2/absent.csv'"
}

@test "SSH hosts with different columns train one model, and no value comes back" {
	sites
	/usr/bin/python3 "$REPO/tests/reference/vertical.py" tables
	lab exec h1 sh -c 'cat >/root/site1/columns.csv' <a/train.csv
	lab exec h2 sh -c 'cat >/root/site2/columns.csv' <b/train.csv
	cat >recipe.yaml <<-'END'
		data: {format: csv, where: hosts, train: columns.csv, test_share: 0.2, id: id,
		  label: sick, categorical: [city], omit: [note, price]}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 2, batch: 40}
		sync: fedbcd
	END
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --verbose
	assert_success
	assert_output --partial "host 'h2': leaving out 7 of 159 rows"
	refute_output --partial MARKER
	user resume run --set train.epochs=3
	run grep -rl MARKER run
	assert_failure 1
}

said() { # TEXT
	grep -q "$1" run.out
}

rejoined() {
	grep '"kind":"members"' run/metrics.jsonl | sed 1d | tail -n 1 | grep -q '"ranks":2,' &&
		tail -n 1 run/metrics.jsonl | grep -q '"kind":"step"'
}

@test "an elastic run loses a host with its data, and gets both back" {
	sites
	begin run 10 --ranks 1..2 --patience 1s --set transport.timeout=3s
	lab link h2 down
	until_true said "training without the data of host 'h2'"
	lab link h2 up
	until_true rejoined
	user stop run
	wait "$pid" || true
	cat run.out
	lab exec h2 sed -i 2d /root/site2/test.csv
	run user resume run
	assert_failure 1
	assert_output --partial "host 'h2': '/root/site2/test.csv' has changed"
}
