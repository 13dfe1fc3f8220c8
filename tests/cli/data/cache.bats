#!/usr/bin/env bats
# The cache of converted data.
# bats file_tags=disk

load ../../support/dstrain

# A table of just over 4 MiB, whose first column draws a warning.
table() {
	export XDG_CACHE_HOME=$PWD/cache
	awk 'BEGIN { print "row,x,y,kind,label"; for (i = 1; i <= 110000; i++) {
		x = sin(i); printf "%d,%.9f,%.9f,kind%d,%d\n", i, x, cos(3 * i), i % 3, (x > 0) } }' >table.csv
	cat >recipe.yaml <<-'END'
		hosts: local:2
		data: {format: csv, train: table.csv, test_share: 0.01, categorical: [kind]}
		model: {preset: mlp, hidden: [4]}
		train: {steps: 5, batch: 64, optimizer: {name: adamw}}
	END
}

entries() {
	find cache -name 'derived-*' ! -name '*.seal' -printf '%i %C@ %m\n'
}

same_model() { # RUN RUN
	cmp "$1/checkpoints/step-5/model.safetensors" "$2/checkpoints/step-5/model.safetensors"
}

@test "data is converted once, and trains the same model from the cache, a damaged cache or none" {
	table
	./dstrain check recipe.yaml
	before=$(entries)
	assert_regex "$before" '^[0-9]+ [0-9.]+ 600$'
	train --run-dir hit
	assert_equal "$(entries)" "$before"
	XDG_CACHE_HOME=/dev/null train --run-dir none
	same_model hit none
	find cache -name 'derived-*' ! -name '*.seal' -exec truncate -s 100000 {} +
	train --run-dir rebuilt
	same_model hit rebuilt
	zstd -q table.csv
	train --run-dir zstd --set data.train=table.csv.zst
	same_model hit zstd
}

@test "another seed, option or content is converted again" {
	table
	./dstrain check recipe.yaml
	./dstrain check recipe.yaml --set seed=7
	./dstrain check recipe.yaml --set data.standardise=no
	assert_equal "$(entries | wc -l)" 3
	touch -r table.csv time
	printf 'oops' | dd of=table.csv bs=1 seek=22 conv=notrunc status=none
	touch -r time table.csv
	run ./dstrain check recipe.yaml
	assert_failure
	assert_output --partial oops
}

@test "warnings are repeated from the cache, with the current path" {
	table
	ln -s table.csv other.csv
	run -0 ./dstrain check recipe.yaml
	assert_line --regexp "warning: .table.csv.*'row'"
	run -0 ./dstrain check recipe.yaml --set data.train=other.csv
	assert_line --regexp "warning: .other.csv.*'row'"
	assert_equal "$(entries | wc -l)" 1
}

@test "a run shows that it waits for another conversion, and outlasts its timeouts" {
	table
	./dstrain check recipe.yaml
	exec 8<"$(find cache -name '*.seal')"
	flock 8
	train --set transport.timeout=2s >said 2>&1 8<&- &
	wait_for 60 grep -q "waiting for another process to convert 'table.csv'" said
	sleep 3
	exec 8<&-
	wait $!
}

@test "a full disk and a file size limit are refused, and leave nothing" {
	table
	run bash -c 'ulimit -f 500; ./dstrain check recipe.yaml'
	assert_failure
	assert_output --partial 'ulimit -f'
	assert_equal "$(ls cache/dstrain/data)" ''
	unshare -m true || skip "no such hardware: not allowed to mount"
	run -0 unshare -m bash -c 'mount -t tmpfs -o size=1m none cache; ./dstrain run recipe.yaml; find cache -name "derived-*"'
	assert_output --regexp "needs about [0-9.]+ MiB in '.*/cache/dstrain/data', which is in memory .tmpfs., but only [0-9.]+ KiB is available; free some space"
	refute_output --partial derived-
}

@test "a compressed file of moderate size is read into memory if it cannot be written" {
	head -c $((3073 * 2000)) /dev/zero | gzip >images.gz
	printf 'data: {format: cifar10, train: images.gz}\nmodel: softmax\ntrain: {steps: 1}\n' >recipe.yaml
	run bash -c 'ulimit -f 2000; XDG_CACHE_HOME=$PWD/cache ./dstrain run recipe.yaml'
	assert_success
	assert_output --partial '2000 training'
}
