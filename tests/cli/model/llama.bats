#!/usr/bin/env bats
# The preset llama, trained from random weights.

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
}

@test "llama learns a text on three ranks, and sample continues it" {
	for _ in $(seq 100); do echo 'one two three four five'; done >text.txt
	cat >recipe.yaml <<-'END'
		data: {format: text, train: text.txt, context: 33}
		model: {preset: llama, layers: 2, width: 32, heads: 4, kv_heads: 2, qk_norm: yes}
		train: {steps: 100, batch: 8, micro_batch: 2, recompute: yes, optimizer: {name: adamw, lr: 0.005}}
	END
	"$DSTRAIN" run recipe.yaml --hosts local:3 --run-dir run --quiet
	run -0 "$DSTRAIN" sample run --prompt 'one tw' --tokens 17 --temperature 0
	assert_output --partial 'o three four five'
}
