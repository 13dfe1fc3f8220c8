#!/usr/bin/env bats
# shellcheck disable=SC2154 # DSTRAIN comes from lab_up
# A GPT with AdamW under ds_sync, on eight hosts in two racks: probe, run, stop and resume.
# Slow: the probe measures 56 pairs over SSH.
# bats file_tags=long

load ../support/lab

setup_file() {
	printf '%s\n' 'nic: 100mbit' 'racks: {r1: [h1, h3, h5, h7], r2: [h2, h4, h6, h8]}' >"$BATS_FILE_TMPDIR/racks.yaml"
	lab_up "$BATS_FILE_TMPDIR/racks.yaml"
}

result() { # DIRECTORY KEY
	json "it['$2']" <"$1/result.json"
}

@test "a GPT under ds_sync is stopped and resumed, and ends close to bsp" {
	cat >recipe.yaml <<-'END'
		data: {format: text, train: /usr/share/common-licenses/GPL-3, test_share: 0.1, context: 16}
		model: {preset: gpt, layers: 1, width: 32, heads: 2}
		train: {steps: 200, batch: 64, clip: 1, threads: 1, eval_every: 0, eval_ranks: no,
		        optimizer: {name: adamw, lr: 0.01}, schedule: {name: cosine, warmup: 20}}
	END
	"$DSTRAIN" run recipe.yaml --hosts local:1 --run-dir exact -q
	user run recipe.yaml --hosts hosts.yaml --run-dir first -q --set train.steps=1 # uploads the program
	lab rate r1 4mbit
	lab rate r2 4mbit
	user probe --hosts hosts.yaml --save links.json --seconds 300 # a busy machine outlasts the default
	begin run 20 --set train.steps=200 --set sync=ds_sync --links links.json --set fault.compute=200ms
	kill -INT "$pid"
	wait "$pid" || [ $? = 130 ]
	assert grep -q 'plan: ds_sync [0-9] islands' run.out
	run -0 user resume run --set fault.compute=0
	assert_output --regexp 'resuming from step.*islands.*step factor'
	assert_true "$(result run test_loss) < $(result exact test_loss) + 0.1"
	assert_true "1 < $(result run step_factor) && $(result run step_factor) < 1.6"
}
