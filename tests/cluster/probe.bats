#!/usr/bin/env bats
# bats file_tags=long
# dstrain probe: what it measures and prints, what it refuses, and that it leaves nothing behind.

bats_require_minimum_version 1.5.0

load ../support/dstrain

teardown() {
	[ ! -d labs/racks ] || LAB_DIR=$PWD/labs lab down racks
	wait_for 8 nothing_runs
}

# json FILE EXPRESSION: of what is in it, as d; mbit(a, b) is the rate of a pair.
json() {
	python3 - "$@" <<-'END'
		import json, sys
		d = json.load(open(sys.argv[1]))
		def mbit(a, b):
		    rate = d["bytes_per_s"][d["hosts"].index(a)][d["hosts"].index(b)]
		    return rate and rate * 8e-6
		assert eval(sys.argv[2]), (sys.argv[2], d)
	END
}

# probe FLAGS...: runs until its measurements are complete, however busy the machine is.
probe() {
	./dstrain probe --seconds 600 "$@"
}

@test "probing one host's slots prints a row for each ordered pair, a map and the cost" {
	run -0 probe -H local:3 --quiet --pairs-only
	assert_line --index 0 --regexp '^network +3 hosts'
	assert_line --regexp '^from +to +rtt ms +Mbit/s +\+-%$'
	for pair in '0 +local/1' '0 +local/2' '1 +local/0' '1 +local/2' '2 +local/0' '2 +local/1'; do
		assert_line --regexp "^local/$pair +[0-9.]+ +[0-9.]+ +[0-9.-]+$"
	done
	assert_line --regexp '^  2 local/1 (.)\1\1\\\\\\(.)\2\2$'
	assert_line --partial 'rows send, columns receive'
	assert_output --regexp '[0-9]+ flows in [0-9]+ steps, [0-9.]+ s, [0-9.]+ [KMG]iB sent$'
	refute_output --partial $'\033'
	[ -z "$(find . -newer dstrain -mindepth 1 -type d)" ]
}

@test "other transports are measured, too, and colours are there on request" {
	run -0 probe -H local:2 --quiet --set transport.shared_memory=no --color always
	assert_output --partial $'\033[48;5;'
	run -0 probe -H local:2 --quiet --set transport=inproc --color never
	refute_output --partial $'\033'
}

@test "--json prints a links file with the cost, and --save writes one that can be loaded" {
	probe -H local:2 --json --save saved.json >out 2>said
	json out 'd["hosts"] == ["local/0", "local/1"] and d["exit_status"] == 0 and d["version"]'
	json out 'd["spent"]["steps"] > 1 and d["spent"]["flows"] > 2 and d["spent"]["bytes"] > 1e5'
	json out 'mbit("local/0", "local/1") > 0 and d["bytes_per_s"][0][0] is None'
	json out '0 < d["rtt_min_s"][0][1] <= d["rtt_s"][0][1] < 1 and not "incomplete" in d'
	json saved.json 'd["hosts"] == ["local/0", "local/1"] and mbit("local/1", "local/0") > 0'
	probe -H local:2 --pairs-only --json --against saved.json >out 2>said
	json out 'isinstance(d["changes"], list)'
}

@test "--save suggests a plan, only on a terminal and not in JSON" {
	local command="./dstrain probe --seconds 600 -H local:2 --pairs-only --save saved.json"

	run -0 script -qec "$command" /dev/null </dev/null
	assert_line --partial "next: dstrain plan RECIPE --links saved.json"
	run -0 script -qec "$command --json; $command | cat" /dev/null </dev/null
	refute_output --partial "next:"
}

@test "probing an emulated network finds its two racks and the link between them" {
	cat >racks.yaml <<-'END'
		nic: 80mbit
		uplink: 16mbit
		racks: {r1: 2, r2: 2}
	END
	probe -H local:4 --emulate racks.yaml --quiet --json >out
	json out 'd["bytes_per_s"][0][1] > 2 * d["bytes_per_s"][0][2]'
	json out '[s for s in d["segments"] if s["bytes_per_s"] * 8e-6 < 30 and len(s["from"]) == 2]'
}

@test "a round trip of 100 ms is measured at the link's rate" {
	printf '%s\n' 'hosts: 2' 'nic: 100mbit' 'delay: 25ms' >far.yaml
	./dstrain probe --emulate far.yaml --quiet --json >out
	json out '50 < mbit("h1", "h2") < 150 and 50 < mbit("h2", "h1") < 150'
	json out 'd["streams"] == [[0, 1], [1, 0]] and d["unmeasured"] == [] and d["segments_complete"]'
}

@test "links that a limit left out are listed, and nothing is claimed about segments" {
	printf '%s\n' 'hosts: 4' 'nic: 10mbit' 'delay: 25ms' >far.yaml
	run -0 probe --emulate far.yaml --verbose --bytes 1KiB
	refute_output --partial 'no link is much slower'
	assert_line --regexp '^h[1-4] +h[1-4] +[0-9.]+ +- +-$'
	assert_line --partial 'not measured (increase --seconds or --bytes): h1 to h'
	assert_line --partial 'the search for shared bottlenecks is incomplete'
}

@test "an unfinished probe says so on the screen, in JSON, in its file and in a plan" {
	"$REPO/tests/lab/networks.py" 7 --json >net.json
	run -0 probe --emulate net.json --bytes 1KiB --save part.json
	assert_line --partial 'the structure of the network is uncertain'
	assert_line --partial "'part.json' is incomplete"
	refute_line --regexp '^(network|bottleneck) '
	probe --emulate net.json --bytes 5MB --save part.json --json >out
	json out 'd["incomplete"] and not d["segments_complete"]'
	run -0 ./dstrain plan --links part.json --search 0
	assert_output --regexp 'warning: .*(incomplete|unfinished|did not finish)'
}

@test "a probe that measures no rate exits with 1 and keeps the saved file" {
	printf '%s\n' 'hosts: 2' 'delay: 25ms' >far.yaml
	echo earlier >links.json
	run -1 ./dstrain probe --emulate far.yaml --seconds 0.2 --save links.json
	assert_output --partial 'no bandwidth measurement finished within the time or data limit; increase or omit --seconds'
	refute_output --partial 'no shared bottlenecks'
	assert_equal "$(cat links.json)" earlier
}

@test "the number of streams is reported" {
	run -0 probe -H local:2 --quiet --set transport.shared_memory=no \
		--set transport.streams=3
	assert_line --regexp ' streams$'
	assert_line --regexp '^local/0 +local/1 .* 3$'
}

@test "a dry run estimates the cost, and starts nothing" {
	run -0 ./dstrain probe -H nowhere1,nowhere2,nowhere3 --dry-run
	assert_output --regexp '^3 hosts: would measure [0-9]+ flows in [0-9]+ steps, take about [0-9.]+s and send [0-9.]+ [KMG]iB on 1 Gbit/s links$'
	./dstrain probe -H nowhere1,nowhere2 --dry-run --json >out
	json out 'd["hosts"] == 2 and d["steps"] > 1 and d["flows"] > 2 and d["seconds"] > 0 and d["bytes"] > 0'
}

refuses() { # TEXT FLAGS...
	local text=$1

	shift
	run -2 ./dstrain probe "$@"
	assert_output --partial "$text"
}

@test "impossible measurements are refused with exit status 2" {
	refuses 'no hosts given'
	refuses 'a probe needs at least 2 hosts or slots; add hosts, or use --hosts local:2' -H local:1
	refuses "'train.batch=3' has no effect on a probe" -H local:2 --set train.batch=3
	refuses "'--save' cannot be combined with '--ssh-only'" -H local:2 --ssh-only --save x
	refuses "'--against' cannot be combined with '--dry-run'" -H local:2 --dry-run --against x
	refuses 'nowhere.json' -H local:2 --against nowhere.json
	refuses "cannot open 'nowhere.yaml'" -H nowhere.yaml
	refuses "unexpected argument 'word'" -H local:2 word
	echo '{"hosts": ["a", "b"], "bytes_per_s": [[null, 1], [1, null]]}' >old.json
	refuses 'old.json: ' -H local:2 --against old.json
}

@test "--ssh-only says who is reached, as hosts check does" {
	./dstrain probe -H local:2 --ssh-only >out
	./dstrain hosts check -H local:2 >checked
	diff <(cut -d : -f 1 out) <(cut -d : -f 1 checked)
}

begin_probe() { # FLAGS...
	./dstrain probe -H local:3 --seconds 600 "$@" >out 2>said 3>&- &
	probe=$!
	wait_for 60 grep -q 's elapsed' said || { cat said; return 1; }
}

@test "a killed worker ends the probe with status 3, its name and the partial results" {
	local status=0

	begin_probe --set transport.shared_memory=no --save part.json --json --verbose
	kill -9 "$(sed -n "s/.*rank 1 on 'local', pid \([0-9]*\).*/\1/p" said)"
	wait "$probe" || status=$?
	cat said
	assert_equal $status 3
	grep -q "error: rank 1 on 'local' was killed by SIGKILL" said
	grep -q "'part.json' is incomplete: it contains only the measurements made before the probe ended" said
	json out 'd["exit_status"] == 3 and "killed" in d["incomplete"]'
	json part.json '"killed" in d["incomplete"] and len(d["hosts"]) == 3'
}

@test "an interrupt ends the probe immediately, and leaves nothing behind" {
	local status=0 from

	begin_probe --save part.json
	from=$EPOCHREALTIME
	kill -INT "$probe"
	wait "$probe" || status=$?
	assert_equal $status 130
	assert_soon "$from"
	nothing_runs
	[ ! -e part.json ] && [ ! -s out ]
}

@test "a probe over SSH measures shaped links, and reports a changed one" {
	if [ "$(id -u)" -ne 0 ] || ! unshare --net --mount true 2>/dev/null; then
		skip 'needs root and network namespaces (missing hardware)'
	fi
	export LAB_DIR=$PWD/labs LAB_NAME=racks PATH="$REPO/tests/lab:$PATH"
	cat >racks.yaml <<-'END'
		nic: 50mbit
		uplink: 10mbit
		racks: {r1: "h[1-2]", r2: "h[3-4]"}
	END
	lab up racks.yaml >/dev/null
	export XDG_CACHE_HOME=$PWD/cache
	user=(lab run -- "$PWD/dstrain" probe -H "$LAB_DIR/racks/hosts.yaml" --quiet)
	apart='min(mbit("h1", "h2"), mbit("h4", "h3")) > 2 * max(mbit("h1", "h3"), mbit("h4", "h2"))'
	shared='("h1", "h2") in {tuple(s["from"]) for s in d["segments"]}'
	for _ in 1 2 3; do # a busy machine may hold up a flow, and hide what flows share
		"${user[@]}" --save before.json >out
		! json before.json "$apart and $shared" || break
	done
	json before.json "$apart"
	json before.json '3 < mbit("h1", "h3") < 14'
	json before.json "$shared"
	json cache/dstrain/links/* 'len(d["hosts"]) == 4 and d["segments"]'
	lab rate r1.up 2mbit
	"${user[@]}" --pairs-only --against before.json --json >out
	json out 'any(c.get("from") == "h1" and c.get("to") == "h3" and c["after"] < c["before"] / 2 for c in d["changes"])'
	json out 'min(mbit("h1", "h2"), mbit("h4", "h3")) > 4 * max(mbit("h1", "h3"), mbit("h2", "h4"))'
}
