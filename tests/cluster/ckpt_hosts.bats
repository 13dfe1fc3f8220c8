#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154 # programs of awk; pid comes from `begin`
# Large checkpoints: hosts with the same weights each send a piece of them.

load ../support/lab

setup_file() {
	lab_up pair
}

# 2.3 million parameters, with as many numbers of momentum; gradients hardly use the links.
large() {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 64, test_samples: 8, features: 512, classes: 4}
		model: {preset: mlp, hidden: [2048, 600]}
		train: {steps: 4, batch: 8, eval_every: 0, optimizer: {name: sgd, lr: 0.01, momentum: 0.9}}
		compress: {scheme: randk, share: 0.001, feedback: none}
		checkpoint: {every: 2, keep: 3}
	END
}

sent_by_h2() { # bytes
	lab exec h2 awk '/eth|h2/ { sub(/.*:/, ""); sum += $9 } END { print sum }' /proc/net/dev
}

@test "a checkpoint from two hosts is that of one, byte for byte" {
	large
	before=$(sent_by_h2)
	user run recipe.yaml --hosts hosts.yaml --run-dir run --quiet
	[ $(($(sent_by_h2) - before)) -gt $((8 << 20)) ] # of the second one
	"$DSTRAIN" run recipe.yaml --hosts local:2 --run-dir alone --quiet
	for step in 2 4; do
		rm {run,alone}/checkpoints/step-$step/manifest.json
		diff -r run/checkpoints/step-$step alone/checkpoints/step-$step
	done
}

@test "a host that is lost while it sends its piece leaves the previous checkpoint" {
	large
	begin run 3 --set checkpoint.every=3
	until_true test -d run/checkpoints/step-3
	lab rate h2.up 1mbit
	until_true eval 'test -d run/checkpoints/.step-*.tmp'
	lab exec h2 kill -KILL "$(worker_of 1 run)"
	status=0
	wait "$pid" || status=$?
	lab rate h2.up none
	assert_equal "$status" 3
	run -0 "$DSTRAIN" ckpt list run
	assert_line --index 1 --regexp '^ +[0-9]+ .* yes$'
	refute_output --partial ' no'
	refute_output --partial 'unfinished'
}
