#!/usr/bin/env bats
# Policies on traces of jobs: tables of others, tables with mistakes, and the public trace of Philly.
# bats file_tags=address

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	shared=$(realpath "$REPO/../shared" 2>/dev/null || true)
	cd "$BATS_TEST_TMPDIR" || return
}

@test "columns are found by their names, in any order, and jobs need not be sorted" {
	printf 'gpus;Duration;user;Submit time\n2;60;ada;2026-01-01T00:00:30\n0;9;c;2026-01-02\n1;0;b;2026-01-01 00:00\n' >own.csv
	run --separate-stderr "$DSTRAIN" simulate own.csv -H a:1,b:64 --policy fifo --elastic 0 --json -o page.html
	assert_success
	run python3 - page.html <<-END
		import json, sys
		found = json.loads('''$output''')
		[fifo] = found["policies"]
		assert (found["hosts"], found["slots"], found["jobs"]) == (2, 65, 2)
		assert fifo["completion_s"]["mean"] == 30 and fifo["queued_s"]["mean"] == 0, fifo
		assert "1 job appeared out of order" in " ".join(found["assumed"]), found["assumed"]
		assert "1 job with 0 slots in the trace is skipped" in found["assumed"], found["assumed"]
		assert "own.csv" in open(sys.argv[1]).read()
	END
	assert_success
	printf 'name,time,application,num_replicas,batch_size\na,0,cifar10,4,512\nb,9,bert,8,96\n' >sia.csv
	run "$DSTRAIN" simulate sia.csv -H local:4
	assert_success
	assert_line --partial "1 job on 1 host with 4 slots"
	assert_line --partial "1 job is skipped"
}

@test "the output of sacct is a trace, without its job steps" {
	cat >sacct.txt <<-'END'
		JobID|Submit|Elapsed|AllocTRES
		17|2026-01-01T00:00:00|00:01:00|billing=8,cpu=8,gres/gpu:a100=2,gres/gpu=2,mem=64G,node=1
		17.batch|2026-01-01T00:00:00|00:01:00|cpu=8,gres/gpu:a100=2,gres/gpu=2,mem=64G,node=1
		18_1|2026-01-01T01:00:00|00:03:00|cpu=8,gres/gpu:a100=1,gres/gpu:v100=1,gres/gpumem=80G
		19|2026-01-01T02:00:00|1-00:00:00|cpu=8,gres/gpu:a100=2,gres/gpu:v100=1
		20|2026-01-01T03:00:00|00:09:00|cpu=64,mem=64G,node=1
		21|2026-01-01T04:00:00|00:00:00|
	END
	run "$DSTRAIN" simulate sacct.txt -H local:2 --policy fifo --elastic 0 --json
	assert_success
	assert_output --partial "1 job is skipped for needing more than the 2 available slots"
	assert_output --partial "2 jobs with 0 slots in the trace are skipped"
	assert_output --regexp '"jobs": ?2,'
	assert_output --regexp '"completion_s": ?\{[^}]*"mean": ?120[,.]'
}

@test "the trace marks the jobs that may be elastic, and --largest selects by slot time" {
	printf '%s\n' time,duration,num_gpus,elastic 0,3000,1,yes 0,1000,4,1 0,9000,1, 0,4000,1,False >trace.csv
	while IFS='|' read -r flags jobs share; do
		# shellcheck disable=SC2086
		run "$DSTRAIN" simulate trace.csv -H local:16 --policy aryl $flags
		assert_success
		assert_line --regexp "^$jobs (job is|jobs are) elastic"
		assert_line --partial "account for $share % of the requested slot time"
	done <<-'END'
		|2|35
		--elastic 0.5 --largest|1|20
	END
	cut -d, -f1-3 trace.csv >unmarked.csv
	run "$DSTRAIN" simulate unmarked.csv -H local:16 --policy aryl --elastic 0.5 --largest --pause 0s --json
	assert_success
	# The longest job and the earlier of two equal ones double their slots.
	run python3 - <<-END
		import json
		[aryl] = json.loads('''$output''')["policies"]
		assert abs(4 * aryl["completion_s"]["mean"] - (3000 + 1000 / 1.27 + 9000 / 1.73 + 4000)) < 1, aryl
	END
	assert_success
}

@test "busy slots include loaned ones, up to the last arrival" {
	printf '%s\n' time,duration,num_gpus 0,500,2 0,500,2 1000,9,1 >trace.csv
	run "$DSTRAIN" simulate trace.csv -H local:2 --policy loan --lent 2@00:00-12:00 --json
	assert_success
	assert_output --regexp '"used": ?0.33[0-9]*,\s*"busy_slots": ?2(.0)?,'
}

@test "a mistake is named with its line" {
	while IFS='|' read -r text message; do
		printf '%b' "$text" >trace.csv
		run "$DSTRAIN" simulate trace.csv -H local:4
		assert_failure 2
		assert_output --partial "$message"
	done <<-'END'
		|trace.csv: the file is empty
		time,duration,num_gpus\n|the trace has no jobs after the header row
		time,length,num_gpus\n1,2,3\n|trace.csv:1: the trace has no duration column; add one named 'duration'
		time,duration,num_gpus\n1,2,3\n\n1,-2,3\n|trace.csv:4: the duration '-2' is negative
		time,duration,num_gpus\n1,2,3\n1,2\n|trace.csv:3: the row has 2 fields, but the header has 3
		time,duration,num_gpus\nnoon,2,3\n|trace.csv:2: invalid timestamp 'noon'
		time,duration,num_gpus\n2017-10-04 01:00:00 PM,2,3\n|trace.csv:2: invalid timestamp '2017-10-04 01:00:00 PM'
		time,duration,num_gpus\n1507075315000,2,3\n|trace.csv:2: timestamp '1507075315000' is too large; use seconds, not milliseconds
		time,duration,num_gpus\n44927.5,2,3\n44941,2,3\n|trace.csv: timestamps such as 44927.5 look like spreadsheet day numbers
		time,duration,num_gpus\n1,5:10,3\n|trace.csv:2: invalid duration '5:10'; use seconds, or hours, minutes and seconds such as 0:05:10
		time,duration,num_gpus\n1,2,0\n|trace.csv: the trace has no jobs that use slots
		time,duration,num_gpus\n1,2,-1\n|trace.csv:2: invalid slot count '-1'
		time,duration,num_gpus\n1,2,5\n|every job needs more than the 4 available slots
		time,duration,num_gpus,elastic\n1,2,3,2\n|trace.csv:2: invalid value '2' in the elastic column
		time,application,num_gpus\n1,chess,1\n|trace.csv:2: unknown application 'chess'
	END
	run "$DSTRAIN" simulate trace.csv -H local:4 --policy fifo,leest
	assert_failure 2
	assert_output --partial "unknown policy 'leest'; did you mean 'least'?"
}

@test "hosts are there within the hours of their owners" {
	printf 'slots: 2\nhosts:\n  a:\n  b: {owner: {hours: 19:00-08:00, cpu: 25%%}}\n' >hosts.yaml
	printf 'time,duration,num_gpus\n2026-01-01 12:00,3600,2\n2026-01-01 12:00,60000,4\n' >trace.csv
	run --separate-stderr "$DSTRAIN" simulate trace.csv -H hosts.yaml --policy fifo --elastic 0 --json
	assert_success
	run python3 - <<-END
		import json
		found = json.loads('''$output''')
		[fifo] = found["policies"]
		# Seven hours until the evening, 13 in the night, 11 by day, and what is left with a pause.
		assert fifo["queued_s"]["mean"] * 2 == 18 * 3600, fifo
		assert fifo["completion_s"]["p95"] == 18 * 3600 + 60010 and fifo["pauses"] == 1, fifo
		assert "1 host with 2 slots is available only" in " ".join(found["assumed"]), found["assumed"]
		assert "owner.cpu, owner.gpu and owner.idle are ignored on 1 host" in " ".join(found["assumed"]), found["assumed"]
	END
	assert_success
}

@test "on Philly's trace both mechanisms of Aryl beat fifo, and our own policy beats them" {
	[ -f "$shared/data/traces/philly.csv" ] || skip "needs ../shared/data/traces/philly.csv"
	printf 'slots: 8\nhosts:\n  node[01-78]:\n' >hosts.yaml
	run --separate-stderr "$DSTRAIN" simulate "$shared/data/traces/philly.csv" -H hosts.yaml --policy fifo,aryl,least \
		--elastic 0.2 --lent 92 --roaming 0.2 --json
	assert_success
	run python3 - <<-END
		import json
		fifo, aryl, least = json.loads('''$output''')["policies"]
		gain = lambda policy, key: fifo[key]["mean"] / policy[key]["mean"]
		assert abs(fifo["queued_s"]["mean"] / 2310 - 1) < 0.05, fifo
		assert abs(fifo["completion_s"]["mean"] / 12237 - 1) < 0.05, fifo
		assert gain(aryl, "queued_s") > 1.5 and gain(aryl, "completion_s") > 1.15, aryl
		for key in "queued_s", "completion_s":
		    assert gain(least, key) > gain(aryl, key), least
	END
	assert_success
}
