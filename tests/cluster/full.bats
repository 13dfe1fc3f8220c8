#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154 # expanded on the hosts; stderr comes from `run`
# A host's disk or memory that is full: it is said which, where and by how much, and no half of a file is
# used.

load ../support/lab
load ../support/cgroup

setup_file() {
	lab_up pair
}

teardown() {
	lab exec h2 sh -c 'umount /root/.cache 2>/dev/null; rm -rf /root/.cache'
}

room_on_h2() { # SIZE: of its cache
	lab exec h2 sh -c "mkdir -p /root/.cache; mount -t tmpfs -o size=$1 none /root/.cache"
}

files_on_h2() {
	lab exec h2 sh -c 'cd /root/.cache && find . -type f'
}

# Without debug information; as h1 has room, it has it.
program_bytes() {
	lab exec h1 sh -c 'stat -c %s /root/.cache/dstrain/bin/*/dstrain'
}

train() {
	run --separate-stderr user run recipe.yaml --hosts hosts.yaml --run-dir "$1" --quiet
}

assert_full() { # PLACE BYTES
	assert_failure 1
	assert_equal "$(grep -c 'error:' <<<"$stderr")" 1
	run -0 grep error: <<<"$stderr"
	assert_output --regexp "h2: .*No space left on device; it needs $2 bytes, but only [0-9]+ are free; free up space on the host, or move the cache with env: .XDG_CACHE_HOME"
	assert_output --partial "'/root/.cache/dstrain/$1"
	[[ $output =~ but\ only\ ([0-9]+)\ are\ free ]]
	[ "${BASH_REMATCH[1]}" -lt "$2" ]
}

@test "no room for the program" {
	room_on_h2 1m
	train run
	assert_full bin/ "$(program_bytes)"
	assert_equal "$(files_on_h2)" ''
	lab exec h2 mount -o remount,size=64m /root/.cache
	train again
	assert_success
}

@test "no room for the data: the program stays, and with room the run goes through" {
	awk 'BEGIN { srand(7); for (i = 0; i < 60000; i++) printf "%.9f,%.9f,%.9f,%d\n", rand(), rand(), rand(), i % 2 }' >samples.csv
	sed -i "s#^data:.*#data: {format: csv, train: $PWD/samples.csv, test: $PWD/samples.csv}#" recipe.yaml
	echo 'train: {steps: 5, batch: 64}' | sed -i '/^train:/d; $r /dev/stdin' recipe.yaml
	room_on_h2 $(($(program_bytes) / 1024 + 1024))k
	train run
	assert_full data/ "$(stat -c %s samples.csv)"
	assert_equal "$(files_on_h2 | cut -d / -f 3)" bin
	lab exec h2 mount -o remount,size=64m /root/.cache
	train again
	assert_success
}

@test "an out-of-memory kill on a host is reported" {
	room_on_h2 64m # what lies there stays in memory: nothing is read from a disk again and again
	limit_memory 60M
	sshd_of h2 >"$group/cgroup.procs"
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --set data.samples=200000 --set data.features=400
	sshd_of h2 >"$(dirname "$group")/cgroup.procs"
	until_true rmdir "$group"
	assert_failure 3
	assert_output --regexp "error: rank 1 on 'h2' (was killed by SIGKILL \(9\)|did not respond for 3 seconds); probably out of memory: the OOM killer ran at that time"
}
