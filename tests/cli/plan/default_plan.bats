#!/usr/bin/env bats
# When a run obtains the links, and how a default run stores and restores its plan.
# bats file_tags=address

load ../../support/dstrain

setup_file() {
	printf 'nic: 200mbit\nuplink: 10mbit\nracks: {a: 2, b: 3}\n' >"$BATS_FILE_TMPDIR/racks.yaml"
}

racks() { # DIR [FLAGS]
	train --run-dir "$1" --emulate "$BATS_FILE_TMPDIR/racks.yaml" --set model.hidden=300 --set train.steps=6 "${@:2}"
}

@test "a default run plans from known links, and resumes to the same bits" {
	racks whole
	jq -e '.optional and .kind != "none"' whole/plan.json
	racks run --set train.steps=3
	printf 'nic: 1gbit\nhosts: 5\n' >flat.yaml
	run -0 ./dstrain resume run --set train.steps=6 --set transport.emulate=flat.yaml
	assert_output --partial '(saved plan)'
	assert_equal "$(digests run)" "$(digests whole)"
}

@test "a run without a plan sums in the given order, also if links are known when it resumes" {
	racks given --set sync.order=given
	assert [ ! -e given/plan.json ]
	racks run --set train.steps=3 --links none
	sed -i 's/links: none/links: auto/' run/recipe.yaml
	./dstrain resume run --set train.steps=6
	assert [ ! -e run/plan.json ]
	assert_equal "$(digests run)" "$(digests given)"
}

@test "a default run resumes on other hosts or with another strategy without further flags" {
	racks run
	run -0 ./dstrain resume run --set train.steps=7 -H local:4
	assert_output --partial 'the saved plan does not fit'
	jq -e '.schedule[0] | flatten | length == 4' run/plan.json
	./dstrain resume run --set train.steps=8 --sync ds_sync
	jq -e '.kind == "ds_sync"' run/plan.json
	./dstrain resume run --set train.steps=9 --sync bsp --set transport=tcp -H local:2
	assert [ ! -e run/plan.json ]
}

@test "a default run waits for a probe only if its sums repay it" {
	local large=(--dry-run --set model.hidden=20000 --set train.steps=100000)

	run -0 train -H a,b,c "${large[@]}"
	assert_output --partial 'will be measured first'
	for setting in train.steps=100 train.seconds=30s model.hidden=16 sync.order=given; do
		run -0 train -H a,b,c "${large[@]}" --set $setting
		refute_output --partial 'will be measured first'
	done
	run -0 train -H a,b "${large[@]}"
	refute_output --partial 'will be measured first'
}

@test "run and plan warn about an unfinished probe, and run does not draw it" {
	run -0 racks run --sync ds_sync --links probe --set plan.probe_seconds=0.1s
	assert_output --partial 'warning: the probe did not finish'
	refute_output --partial 'bit/s'
	racks known
	jq --slurpfile cut run/links.json '.incomplete = $cut[0].incomplete' known/links.json >marked.json
	run -0 ./dstrain plan --links marked.json --bytes 1MB
	assert_output --partial 'warning: the probe did not finish'
}

@test "--auto runs the full probe on request, but not again for a resume" {
	printf 'nic: 20mbit\nhosts: 2\n' >pair.yaml
	run -0 train --auto --emulate pair.yaml --links probe --set train.steps=4 --set plan.drop_hosts=no
	assert_output --partial 'measured the links between 2 hosts'
	run -0 ./dstrain resume run --set train.steps=5
	refute_output --partial 'measured the links between'
}
