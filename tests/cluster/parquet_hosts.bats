#!/usr/bin/env bats
# Parquet files are converted on the starting machine, so hosts need no pyarrow.

load ../support/lab

setup_file() {
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no pandas and pyarrow from PyPI"
	export python
	lab_up pair
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

with_pyarrow() {
	lab run -- env XDG_CACHE_HOME="$PWD/cache" DSTRAIN_PYTHON="$python" "$DSTRAIN" "$@"
}

@test "hosts without pyarrow train on Parquet shards as on CSV" {
	run -1 lab exec h1 python3 -c 'import pyarrow'
	"$python" "$REPO/tests/fixtures/formats.py" same layouts
	printf '%s\n' 'data: {format: csv, train: numbers.csv, test_share: 0.2}' 'model: softmax' \
		'train: {epochs: 2, batch: 30}' >recipe.yaml
	user run recipe.yaml -H local:3 --run-dir csv --set train.epochs=3
	with_pyarrow run recipe.yaml -H h1,h2,local --run-dir run --set data.train=numbers-parquet
	rm -r cache
	with_pyarrow resume run --set train.epochs=3
	diff <(grep -o '"loss":[^,]*' csv/metrics.jsonl) <(grep -o '"loss":[^,]*' run/metrics.jsonl)
	run -1 lab exec h1 grep -rl PAR1 /root/.cache/dstrain/data

	run ! with_pyarrow run recipe.yaml -H h1 --set data.train=bad.parquet
	assert_output --partial "$PWD/bad.parquet:77: "
	for host in h1 h2; do lab exec $host sh -c 'cat >/root/own.parquet' <numbers.parquet; done
	run -1 with_pyarrow run recipe.yaml -H h1,h2 --set data.where=hosts --set data.label=label \
		--set sync=fedavg --set data.train=own.parquet
	assert_output --partial "needs the Python package pyarrow on this host"
}
