#!/usr/bin/env bats
# bats file_tags=long
# Runs whose links become congested: they probe, take a new plan, and resume with it.

load ../../support/dstrain

# Prints the step after which the run took its first new plan.
switch_of() { # RUN
	json 'it["replans"][1]["step"]' <"$1/plan.json"
}

# The uplinks are invisible to the first plan, and then become the bottleneck. Sets $switch and $last.
congest() { # [FLAGS]
	cat >network.yaml <<-END
		nic: 20mbit
		uplink: 100mbit
		racks: {r1: 2, r2: 2}
		changes: [{at: 0.1, link: r1, rate: 3mbit}]
	END
	begin 1 --emulate network.yaml --set model.hidden=1000 --set train.steps=100000 --set train.eval_every=0 \
		--set checkpoint.every=1 --set checkpoint.keep=1000 "$@"
	wait_for 120 grep -q 'new plan: ' said || { cat said run/logs/rank-0.log && false; }
	switch=$(switch_of run)
	last=$((switch + 10))
	wait_for 60 has_steps run "$last"
	./dstrain stop run
	# shellcheck disable=SC2154 # set by begin
	wait "$orchestrator" || true
}

# Trains a copy of the run from one step to another, which must repeat the state of all ranks.
assert_resumes() { # FROM TO
	rm -rf copy
	cp -r run copy
	rm -r copy/checkpoints/step-*
	cp -r "run/checkpoints/step-$1" copy/checkpoints
	./dstrain resume copy --quiet --set train.steps="$2"
	assert_equal "$(digests copy)" "$(cd "run/checkpoints/step-$2" && sha256sum -- *.safetensors)"
}

@test "compressed ds_sync takes a new plan, and each checkpoint resumes with its own plan" {
	congest --sync ds_sync --set sync.replan=10 --compress bf16
	run -0 ./dstrain status run
	assert_line --regexp "^ *$switch +ds_sync .*steps took"
	./dstrain report run --output report.html
	grep -q 'steps took' report.html
	assert_resumes "$switch" "$last"
	assert_resumes $((switch - 4)) $((switch - 1))
	assert_equal "$(json 'len(it["replans"])' <copy/plan.json)" 1
}

@test "ds_sync forms islands around congestion, whose ranks have equal weights and Adam states" {
	congest --sync ds_sync --set sync.replan=10 --set train.optimizer=adam
	assert_equal "$(json 'it["islands"]' <run/plan.json)" True
	cmp "run/checkpoints/step-$last"/rank-{0,1}.safetensors
	cmp "run/checkpoints/step-$last"/rank-{2,3}.safetensors
	assert_resumes $((switch + 1)) "$last"
}

@test "bsp takes a new plan and stays exact" {
	congest
	assert_resumes "$switch" "$last"
	train --run-dir exact --hosts local:4 --set model.hidden=1000 --set train.steps="$last" --set train.eval_every=0
	assert_close 1e-4 exact copy
}

@test "a checkpoint with the regrouping state of release 0.5.0 resumes with those groups" {
	printf 'nic: 100mbit\nhosts: 4\n' >network.yaml
	train --emulate network.yaml --sync ds_sync --set train.steps=4
	python3 - run/checkpoints/step-4 <<-'END'
		import hashlib, json, pathlib, struct, sys
		path, listing = (pathlib.Path(sys.argv[1], name) for name in ("rank-0.safetensors", "manifest.json"))
		old = path.read_bytes()
		end = 8 + struct.unpack("<Q", old[:8])[0]
		groups = struct.pack("<12f", 2, 0, 0, 0, 1, 6, 3, 4, 1, 4, 3, 6).ljust(4 * 524, b"\0")
		place = {"dtype": "F32", "shape": [524], "data_offsets": [len(old) - end, len(old + groups) - end]}
		header = json.dumps({**json.loads(old[8:end]), "sync.groups": place}).encode()
		new = struct.pack("<Q", len(header)) + header + old[end:] + groups
		path.write_bytes(new)
		manifest = json.loads(listing.read_text())
		entry = next(file for file in manifest["files"] if file["name"] == path.name)
		entry.update(bytes=len(new), sha256=hashlib.sha256(new).hexdigest())
		listing.write_text(json.dumps(manifest))
	END
	for steps in 5 7; do
		run -0 ./dstrain resume run --set train.steps=$steps
		assert_output --regexp 'h1 h4[^h]+h2 h3'
		assert_output --partial 'as it was at step 4'
	done
}
