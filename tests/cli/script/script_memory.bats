#!/usr/bin/env bats
# The memory that checkpoints of a script need.
# bats file_tags=long

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	if readelf --dyn-syms -W "${DSTRAIN:-$REPO/dstrain}" | grep -qE '__(asan|tsan|ubsan)_'; then
		skip "sanitizers keep freed memory"
	fi
	dstrain_setup
	cp "$REPO/tests/fixtures/scripts/memory.py" .
	export LAYERS=8
	export MALLOC_MMAP_THRESHOLD_=1000000 # freed tensors return to the system
	cat >recipe.yaml <<-END
		hosts: local:2
		model: {script: memory.py, python: ${PYTHON:-/usr/bin/python3}}
		train: {steps: 4, batch: 4}
		checkpoint: {every: 3, keep: 1}
	END
}

# Compares each rank's last peak with its first, which precedes all checkpoints.
assert_peak_within() { # FACTOR [BYTES]: BYTES per parameter are allocated but untouched at the first
	for log in run/logs/rank-[01].log; do
		awk -v factor="$1" -v untouched="${2:-0}" '$1 == "training" && !first { first = $2 + untouched }
			$1 == "end" { last = $2 }
			END { print first, last; exit !(first > 12 && last > 12 && last <= factor * first) }' "$log"
	done
}

@test "saving and restoring a replicated state adds at most a tenth to the peak" {
	train --quiet
	assert_peak_within 1.1
	./dstrain resume run --quiet --set train.steps=5
	if grep -q '^PyTorch 1\.' run/logs/rank-0.log; then
		assert_peak_within 1.35 # its load_state_dict copies the state
	else
		assert_peak_within 1.1
	fi
}

# script.bats also saves and restores the state of each rank.
# bats test_tags=extended
@test "saving the state of each rank adds at most a tenth to the peak" {
	train --quiet --set sync=local_sgd --set sync.period=2
	assert_peak_within 1.1 4 # the mean of the ranks' weights
}
