#!/usr/bin/env bats
# The orchestrator's part of --auto: records, fewer hosts, replays, and the fallback after a divergence.
# bats file_tags=address

load ../../support/dstrain
load ../../support/auto

setup_file() {
	cd "$BATS_FILE_TMPDIR" || return
	printf 'hosts: 3\nnic: 10gbit\n' >fast.yaml
	printf 'hosts: 3\nnic: 1mbit\n' >slow.yaml
	# An exchange takes longer than the computation of a whole run.
	printf 'hosts: 3\nnic: 100mbit\ndelay: 50ms\n' >far.yaml
}

on() { # NETWORK [FLAGS]
	train --emulate "$BATS_FILE_TMPDIR/$1.yaml" --set train.steps=30 "${@:2}"
}

@test "on one host, --auto is plain bsp without output or records, and the recipe keeps auto" {
	train --run-dir plain
	run train --auto
	assert_success
	refute_output --partial auto
	assert_same_training plain run
	assert [ ! -e run/plan.json ]
	grep -q 'strategy: auto' run/recipe.yaml
}

@test "a host that is known to be faster alone trains from the first step, also after a resume" {
	train -H local:1 --set train.steps=30 --run-dir alone
	run on far --auto --set plan.max_level=quantised
	assert_success
	assert_output --regexp 'auto: step 0: h[123] alone'
	assert_output --regexp "--set 'plan.hosts=\[h[123]\]'"
	assert_equal "$(digests run)" "$(digests alone)"
	run ./dstrain plan recipe.yaml --auto --links "$BATS_FILE_TMPDIR/far.yaml" --compute 1us --set plan.drop_hosts=no
	assert_success
	refute_output --partial alone
	assert_equal "$(grep -c '"kind":"decision"' run/metrics.jsonl)" 1
	assert_equal "$(./dstrain resume run --set train.steps=35 --json | json 'it["world"], len(it["decisions"])')" '(1, 1)'
	assert_equal "$(./dstrain resume run --set train.steps=36 -H local:3 --set sync=bsp --set compress=none --json |
		json 'it["world"]')" 3
}

@test "a tiny model moves to one host once the links are measured, which a replay repeats" {
	on far --auto --set plan.max_level=quantised --set plan.links=none --set train.steps=1000 --json >result
	assert_equal "$(json 'it["world"], it["step"], it["start_step"]' <result)" '(1, 1000, 0)'
	jq -se 'map(select(.kind == "decision"))[1] | .step == 0 and (.keeps | length) == 1' run/metrics.jsonl
	assert_equal "$(grep -c '"kind":"step"' run/metrics.jsonl)" 1000
	./dstrain run run/recipe.yaml --run-dir again --set plan.replay=run --set "transport.emulate=$BATS_FILE_TMPDIR/fast.yaml"
	assert_equal "$(digests again)" "$(digests run)"
}

@test "ranks that ask for fewer hosts restart as one run" {
	on far --auto --set plan.max_level=quantised --set plan.drop_hosts=no --set train.steps=1
	./dstrain resume run --set plan.drop_hosts=yes --set train.steps=1000 --json >result
	jq -e '[.world, .step, .start_step] == [1, 1000, 1] and .decisions[-1].restart_step > 1' result
	assert_equal "$(grep -c '"kind":"step"' run/metrics.jsonl)" 1000
}

@test "the remaining hosts start with the setting for which they were kept, as a replay does" {
	printf 'hosts: 3\nnic: 100mbit\noverrides: {h3: {delay: 200ms}}\n' >one.yaml
	set -- --auto --set train.steps=20 --set plan.max_level=quantised
	train --emulate one.yaml --auto --set plan.drop_hosts=no --set train.steps=1 --run-dir links
	jq '.compute_s = [0.05, 0.05, 0.05]' links/links.json >timed.json # measured times would vary
	train --emulate one.yaml --links timed.json "$@"
	jq -e '.decisions | (map(.keeps) | index([[0, 1]])) as $i | .[$i:$i + 2] | map([.settings, .step_s]) |
		.[0] == .[1]' run/plan.json
	on fast "$@" --run-dir again --set plan.replay=run
	assert_equal "$(digests again)" "$(digests run)"
}

@test "settings that the search no longer offers still replay" {
	local sums=sync=bsp,compress.block=256,compress.collective=gather

	decide "0 123 quantised $sums,compress=qsgd,compress.bits=8" "5 123 quantised $sums,compress=qsgd,compress.bits=3" \
		"10 123 quantised $sums,compress=qsgd,compress.bits=2" "15 123 quantised $sums,compress=fedtoe,compress.rank_bits=WIDTHS"
	sed -i 's/WIDTHS/[2,4,3]/' replay.json
	on fast --auto --set plan.replay=replay.json
	assert_equal "$(jq '.decisions[].settings' run/plan.json)" "$(jq '.decisions[].settings' replay.json)"
}

@test "checkpoints have the decisions up to their step, and a resumed replay ends with the same weights" {
	decide '0 123 exact sync=bsp,compress=none' '5 123 quantised sync=bsp,compress=qsgd' \
		'12 123 exact sync=bsp,compress=none {"keeps": [0, 2], "restart_step": 13}' \
		'13 13 quantised sync=bsp,compress=qsgd' '25 13 exact sync=bsp,compress=none'
	on fast --auto --set plan.replay=replay.json --set checkpoint.every=10 --set checkpoint.keep=9
	assert_equal "$(decisions run/plan.json)" "$(decisions replay.json)"
	assert_equal "$(decisions run/checkpoints/step-10/manifest.json)" '0:3:exact 5:3:quantised'
	assert_equal "$(json 'it["decisions"][-1]["hosts"]' <run/result.json)" 'h1 h3'
	cp -r run resumed
	rm -r resumed/checkpoints/step-30
	./dstrain resume resumed
	assert_equal "$(digests resumed)" "$(digests run)"
	assert_equal "$(decisions resumed/plan.json)" "$(decisions replay.json)"
	assert_equal "$(grep -c '"kind":"decision"' resumed/metrics.jsonl)" 5
}

@test "a replay is refused for other ranks, another batch, a named strategy and a bad file" {
	decide '0 123 exact sync=bsp,compress=none'
	run train --auto --set plan.replay=replay.json
	assert_failure 2
	assert_output --partial 'the decisions are for 3 ranks on 3 hosts, but this run has 2 on 1'
	run on fast --auto --set plan.replay=replay.json --set train.batch=32
	assert_failure 2
	assert_output --partial 'is for train.batch 64, not 32'
	run on fast --set plan.replay=replay.json
	assert_failure 2
	assert_output --partial 'plan.replay: requires --auto'
	decide '0 123 exact sync=bsp,compress=none' '9 12 exact sync=bsp,compress=none'
	run on fast --auto --set plan.replay=replay.json
	assert_failure 2
	assert_output --partial 'the run continued on other hosts at step 9'
	decide '0 123 quantised sync=bsp,compress=qsgd'
	run on fast --auto --set plan.replay=replay.json --set plan.max_level=exact
	assert_failure 2
	assert_output --partial 'exceeds plan.max_level'
	decide '0 123 exact sync=none_such'
	run on fast --auto --set plan.replay=replay.json
	assert_failure 2
	assert_output --regexp "decision of step 0: .*none_such"
	assert [ ! -e run ]
}

@test "plan.hosts selects emulated hosts, and faults follow them" {
	local faults=(--set fault.kind=sign_flip --set fault.size=0.5 --set train.steps=30)

	on fast --set 'plan.hosts=[h2, h3]' "${faults[@]}" --set fault.rank=1 --set fault.compute=2ms
	train --run-dir two "${faults[@]}" --set fault.rank=0
	assert_equal "$(digests run)" "$(digests two)"
	python3 -c 'import json
steps = [r for r in map(json.loads, open("run/metrics.jsonl")) if r["kind"] == "step"]
assert min(r["step_s"] for r in steps) >= 0.003'
	run on fast --set plan.hosts=h7 --run-dir other
	assert_failure 2
	assert_output --partial "plan.hosts: 'h7' is not a host of this run; its hosts are h1, h2, h3"
}

@test "a run that diverges continues at a safer level, and fails at the exact one" {
	run on slow --auto --set data.shard=by_label --set train.optimizer.lr=1e30
	assert_failure 1
	assert_output --regexp "diverged at level 'quantised'.*continuing with 3 ranks from step 0.*error: .*NaN"
	assert_equal "$(json '[(d["level"], d["max_level"]) for d in it["decisions"][-2:]]' <run/plan.json)" \
		"('exact', 'exact') ('exact', 'exact')"
	assert_equal "$(json 'it["decisions"][-2]["diverged"]' <run/plan.json)" True
}

@test "compress auto with a named strategy chooses the scheme once" {
	scheme() { # FLAGS
		rm -rf run
		"$@" --set compress=auto --set train.steps=2
		sed -n 's/^  scheme: //p' run/recipe.yaml
	}
	assert_equal "$(scheme train -q)" none
	assert_equal "$(scheme train -q --emulate "$BATS_FILE_TMPDIR/slow.yaml")" qsgd
	assert_equal "$(scheme train -q --emulate "$BATS_FILE_TMPDIR/slow.yaml" --set sync=dpsgd)" none
}
