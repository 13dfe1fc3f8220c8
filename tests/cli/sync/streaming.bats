#!/usr/bin/env bats
# Streaming averages and islands in whole runs.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

load ../../support/dstrain

streaming=(--set sync=diloco --set sync.period=6 --set sync.fragments=3 --set sync.delay=5)

@test "a run resumes bit for bit with fragments in flight" {
	for scheme in qsgd powersgd; do
		rm -rf run whole
		train --quiet --hosts local:3 "${streaming[@]}" --set compress=$scheme \
			--set compress.collective=owners --set train.steps=40 --set checkpoint.every=23
		cp -r run whole
		rm -r run/checkpoints/step-40
		./dstrain resume run 2>&1 | grep "resuming from step 23"
		assert_equal "$(digests whole)" "$(digests run)"
	done
}

@test "results depend neither on the network nor on evaluations" {
	printf 'nic: 10mbit\ndelay: 2ms\nhosts: 3\n' >slow.yaml
	train --quiet --hosts local:3 "${streaming[@]}" --set compress=qsgd --set train.eval_every=0
	train --quiet --run-dir slow --emulate slow.yaml "${streaming[@]}" --set compress=qsgd
	cmp "$(newest run)/model.safetensors" "$(newest slow)/model.safetensors"
}

@test "shares that are measured after the strategy is built weight the averages" {
	for islands in none hosts; do
		train --quiet --run-dir $islands "${streaming[@]}" --set sync.islands=$islands \
			--set train.share=measured
		python3 -c 'import json, sys; assert json.load(sys.stdin)["accuracy"] > 0.7' <$islands/result.json
	done
}

@test "an elastic run survives a lost worker and a resize" {
	begin 20 --hosts local:3 --ranks 1..3 "${endless[@]}" "${streaming[@]}" --set compress=qsgd
	kill -9 "$(worker_of 1)"
	wait_for 60 has_views run 2
	./dstrain resize run --hosts local:2
	wait_for 60 has_views run 3
	wait_for 60 has_steps run $(($(steps_of run) + 20))
	./dstrain stop run
	wait "$orchestrator" || assert_equal $? 143
	./dstrain eval run --json | python3 -c 'import json, sys
assert json.load(sys.stdin)["accuracy"] > 0.5'
}

@test "planned islands are racks, or hosts if there is no plan" {
	printf 'nic: 10gbit\nuplink: 100mbit\nracks: {r1: [h1, h2, h3], r2: [h4, h5]}\n' >racks.yaml
	flags=(--quiet "${streaming[@]}" --set sync.islands=planned --set train.steps=9)
	train "${flags[@]}" --emulate racks.yaml
	# shellcheck disable=SC2016 # expanded by the inner shell
	run -0 bash -c 'for file in run/checkpoints/step-9/rank-*; do
		python3 - "$file" <<-END
			import hashlib, json, sys
			data = open(sys.argv[1], "rb").read()
			start = 8 + int.from_bytes(data[:8], "little")
			header = json.loads(data[8:start])
			begin, end = next(header[name] for name in header if name.startswith("weight."))["data_offsets"]
			print(hashlib.sha256(data[start + begin : start + end]).hexdigest())
		END
	done | uniq -c | cut -c 7'
	assert_output $'3\n2'
	train "${flags[@]}" --run-dir alone
	grep "sync.islands: the plan has no groups of ranks" alone/logs/rank-0.log
}
