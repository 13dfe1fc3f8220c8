#!/usr/bin/env bats
# Seeded scripts under --auto on two hosts, compared with torchrun on one. SEEDS selects others.
# Slow: each seed starts PyTorch seven times.
# bats file_tags=long,disk

load ../support/lab
load ../support/lean

setup_file() {
	printf 'hosts: 2\nnic: 1gbit\n' >"$BATS_FILE_TMPDIR/composed.yaml"
	lab_up "$BATS_FILE_TMPDIR/composed.yaml"
	lean_torch
}

# Only a read of the file that both ranks append to may fail.
matches() { # RATE TOLERANCE ARGUMENT...
	lab rate h2.up "$1"
	rm -rf run
	run user run --hosts hosts.yaml --run-dir run --auto --set plan.links=none "${@:3}"
	if [ "$status" != 0 ]; then
		assert_regex "${lines[-1]}" "out/all"
		return
	fi
	printf '%s\n' "$output" "$expected"
	sed -n 's/^result //p' run/logs/rank-0.log | jq -se --argjson want "$expected" --argjson most "$2" '
		length == 1 and (.[0] | .[0] == .[1] and (.[0] |
		[.passes, .read] == ($want[0] | [.passes, .read]) and (.loss / $want[0].loss - 1 | fabs) < $most))'
}

compare_seeds() { # SEED...
	lean_torch_on_hosts
	cp "$REPO/tests/fixtures/scripts/composed.py" .
	mkdir classes out
	touch classes/{cat,ant,eel,dog,bee}
	for seed in ${SEEDS:-$@}; do
		# The default redirection of PyTorch 1.13 fails with Python 3.11.
		lab run -- /usr/bin/python3 -m torch.distributed.run --nproc_per_node 2 --redirects 1 --tee 2 \
			--log_dir "$BATS_FILE_TMPDIR/$seed" composed.py "$seed"
		expected=$(sed -n 's/^result //p' "$BATS_FILE_TMPDIR/$seed"/*/attempt_0/0/stdout.log)
		rm -f out/*
		matches 1gbit 0.0001 --set plan.max_level=exact -- /usr/bin/python3 composed.py "$seed" slow
		matches 1mbit 0.25 -- /usr/bin/python3 composed.py "$seed"
	done
}

@test "composed scripts get torchrun's result with a slow host, and nearly so with slow links" {
	compare_seeds 0 1
}

# bats test_tags=extended
@test "all losses, loops, optimizers and uses of files get torchrun's result" {
	compare_seeds {2..15}
}
