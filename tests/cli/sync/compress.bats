#!/usr/bin/env bats
# Cost of compression in accuracy: sums of many ranks, made by the owners of slices.
# shellcheck disable=SC2031,SC2154 # each test is a subshell

bats_require_minimum_version 1.5.0

load ../../support/dstrain

learn() { # FLAGS: the accuracy, in percent
	rm -rf run
	train --quiet --hosts local:8 "$@" >&2
	python3 -c 'import json; print(int(100 * json.load(open("run/result.json"))["accuracy"]))'
}

# Prints the settings that the warnings of a scheme advise, as flags.
advised() { # SCHEME
	./dstrain check recipe.yaml --hosts local:8 --set compress.scheme="$1" 2>&1 |
		grep "^dstrain: warning: compress.scheme=$1: " | grep -oE '[a-z]+\.[a-z_.]+=[^ ,;]+' |
		grep -v ':$' | sed 's/^/--set /'
}

# Two points are promised for longer trainings; what diverges ends near 10 here.
@test "on eight ranks, every scheme is nearly as accurate as no compression, or warns and suggests settings" {
	local scheme none got own steps

	steps=$(by_tier 30 150) # too few for accuracy, except in `make check-extended`
	cat >recipe.yaml <<-END
		data: {format: synthetic, samples: 8192, test_samples: 2048, features: 64, classes: 10, noise: 3}
		model: {preset: mlp, hidden: [128, 64]}
		train: {steps: $steps, batch: 256, threads: 1, eval_every: 0, optimizer: {name: sgd, lr: 0.1, momentum: 0.9},
		        schedule: {name: cosine, warmup: 20}}
		transport: inproc
		checkpoint: {every: 0}
	END
	none=$(learn)
	for scheme in $(registry compress); do
		own=$(advised "$scheme")
		case $scheme in
		signum | sto_sign | dp_sign | randk | cat) [ "$own" ] || fail "$scheme: no warning" ;;
		*) [ -z "$own" ] || fail "$scheme: $own" ;;
		esac
		# shellcheck disable=SC2086 # flags
		got=$(learn --set compress.scheme="$scheme" $own)
		echo "$scheme $own: $got % where none has $none"
		[ "$steps" = 30 ] || [ "$got" -ge $((none - 10)) ]
	done
}

@test "schemes that do not suit ranks of different labels say which one does" {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 4000, features: 16, classes: 8, shard: by_label}
		model: softmax
	END
	for scheme in signum sto_sign dp_sign; do
		run -0 ./dstrain check recipe.yaml --hosts local:8 --set compress.scheme=$scheme --set train.optimizer.lr=0.0001
		assert_output --partial "compress.scheme=$scheme: majority voting loses accuracy on non-IID data, because ranks with rare classes are outvoted; set compress.scheme=sign"
	done
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set compress.scheme=terngrad
	assert_output --partial "set compress.scheme=qsgd"
	for scheme in topk dgc randk cat; do
		run -0 ./dstrain check recipe.yaml --hosts local:8 --set compress.scheme=$scheme
		assert_output --partial "set compress.scheme=powersgd"
	done
	run -0 ./dstrain check recipe.yaml --hosts local:8 --set compress.scheme=sign
	refute_output --partial warning
}

unequal() { # FLAGS
	train --emulate "$REPO/recipes/networks/unequal-uplinks.yaml" --set train.steps=12 "$@"
}

@test "fedtoe derives its widths from the links, and a resumed run keeps them" {
	local sync

	for sync in bsp diloco; do
		rm -rf a b
		set -- --set compress.scheme=fedtoe --set sync.strategy="$sync"
		[ "$sync" != diloco ] || set -- "$@" --set sync.period=3
		run unequal --run-dir a "$@"
		assert_success
		assert_output --partial 'bits per element of each rank, from the links: 4 6 8 8'
		unequal --run-dir b "$@" --set train.steps=6
		./dstrain resume b --set train.steps=12
		assert_equal "$(digests a)" "$(digests b)"
	done
}

@test "fedtoe takes explicit widths, refuses wrong ones, and reports unknown links" {
	set -- --set compress.scheme=fedtoe --set train.steps=12
	unequal --run-dir a "$@"
	train --run-dir b --hosts local:4 "$@" --set 'compress.rank_bits=[4, 6, 8, 8]'
	assert_equal "$(digests a)" "$(digests b)"
	run -0 train --hosts local:4 "$@"
	assert_output --partial 'the links are unknown, so all ranks send 4 bits'
	[ "$(digests a)" != "$(digests run)" ]
	run -2 train --run-dir c --hosts local:3 "$@" --set 'compress.rank_bits=[4, 6]'
	assert_output --partial 'rank_bits has 2 widths, but the run has 3 ranks'
	run -2 train --run-dir c "$@" --set compress.max_bits=3
	assert_output --partial 'max_bits (3) must be at least bits (4)'
}

@test "the iterates, bit widths and traffic of dq_sgd match NumPy" {
	local reference=(/usr/bin/python3 "$REPO/tests/reference/dq_sgd_iterates.py")

	"${reference[@]}" fixed inf 0 none
	"${reference[@]}" error 2 16 none
	"${reference[@]}" budget 2 0 none
	"${reference[@]}" budget inf 16 lr
}

@test "weighting by the learning rate needs summed gradients, and no error bound" {
	cat >recipe.yaml <<-'END'
		hosts: local:2
		data: {format: synthetic, samples: 256}
		model: softmax
		compress: {scheme: dq_sgd, weighting: lr}
	END
	run -0 ./dstrain check recipe.yaml
	run -2 ./dstrain check recipe.yaml --set compress.mode=error
	assert_output --partial "mode 'error' assumes a constant learning rate"
	for setting in sync=local_sgd sync=auto compress.target=updates; do
		run -2 ./dstrain check recipe.yaml --set "$setting"
		assert_output --partial "does not support weighting by the learning rate"
	done
}

@test "a dq_sgd run that predates compress.block and compress.weighting resumes without them" {
	cat >recipe.yaml <<-'END'
		hosts: local:2
		data: {format: synthetic, samples: 256, features: 99, classes: 10}
		model: softmax
		train: {steps: 8, batch: 16}
		compress: dq_sgd
		checkpoint: {every: 4, keep: 2}
	END
	train --quiet --set compress.block=0 --set compress.weighting=none --run-dir whole
	cp -r whole run
	rm -r run/checkpoints/step-8
	grep -q '^ *block: 0$' run/recipe.yaml
	sed -i '/^ *block: 0$/d; /^ *weighting: none$/d' run/recipe.yaml
	run -0 ./dstrain resume run
	assert_output --partial "resuming from step 4"
	assert_same_training whole run
}

@test "the iterates of cat match NumPy under the payload, affine and packet cost models" {
	for variant in sparsify sparsify_quantise; do
		for cost in bits affine packets; do
			rm -rf run
			/usr/bin/python3 "$REPO/tests/reference/cat_iterates.py" $variant $cost
		done
	done
}

@test "dq_sgd and cat derive their options from the links only on request" {
	cat >links.json <<-'END'
		{"hosts": ["h1", "h2"], "bytes_per_s": [[null, 8e6], [1e6, null]],
		 "rtt_s": [[null, 0.001], [0.001, null]]}
	END
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 256, features: 99, classes: 10}
		model: softmax
		train: {steps: 3, batch: 16}
	END
	# 1000 parameters of 5 bits take 625 us at 1 MB/s.
	run train --run-dir a --emulate links.json --set compress.scheme=dq_sgd \
		--set compress.mode=links --set compress.allowance=0.625ms
	assert_success
	assert_output --partial 'dq_sgd: budget of 5.00 bits per element, from the links'
	assert_output --partial 'an exchange transfers for 0.000625 s'
	# The norms of blocks of 32 elements take one of the five bits.
	run -0 train --run-dir blocks --emulate links.json --set compress.scheme=dq_sgd \
		--set compress.mode=links --set compress.allowance=0.625ms --set compress.block=32
	assert_output --partial 'budget of 4.00 bits per element, from the links: an exchange transfers for 0.000625 s'
	run -0 train --run-dir b --emulate links.json --set compress.scheme=cat --set compress.cost=links
	assert_output --partial 'message on each rank, from the links: 3.9 KiB, 500 B'
	run train --run-dir c --emulate links.json --set compress.scheme=cat --set compress.cost=measured
	assert_success
	[ -e b/plan.json ]
	[ ! -e c/plan.json ]
}

@test "run and check warn about a rule that matches no tensor, and run notes that --set overrides --auto" {
	printf 'a,y\n1,x\n2,z\n3,x\n4,z\n' >table.csv
	cat >table.yaml <<-END
		data: {format: csv, train: table.csv, label: y}
		model: softmax
		train: {steps: 2, batch: 2}
		compress: {scheme: none, rules: [{match: nothing, scheme: topk}]}
	END
	run -0 ./dstrain run table.yaml --hosts local:2
	assert_line --regexp "^dstrain: warning: .*'nothing' matches no tensors"
	assert_equal "$(grep -c 'matches no tensors' <<<"$output")" 1
	run -0 ./dstrain check table.yaml
	assert_line --regexp "^dstrain: warning: .*'nothing' matches no tensors"
	run -0 ./dstrain run table.yaml --hosts local:2 --auto --set compress=topk
	assert_output --partial "the run will not adapt"
}

@test "rounded factors match exact sums under one bit, between racks and after a change of ranks" {
	cat >recipe.yaml <<-END
		data: {format: synthetic, samples: 8192, test_samples: 2048, features: 128, classes: 10, noise: 4}
		model: {preset: mlp, hidden: [256, 128]}
		train: {steps: 60, batch: 120, threads: 1, clip: 1, optimizer: {name: adamw, lr: 0.002}}
		compress: {scheme: powersgd, bits: 3, rank: 16}
	END
	printf 'nic: 10gbit\nuplink: 500mbit\nracks: {a: [h1, h2, h3], b: [h4, h5]}\n' >racks.yaml
	train --quiet --run-dir exact --hosts local:1
	run -0 train --emulate racks.yaml --set sync.allreduce=hierarchical --set train.steps=30
	assert_output --regexp ' 0\.[0-9]+ bits per compressed value'
	./dstrain resume run --quiet --hosts local:3 --set plan.links=probe --set train.steps=60
	assert_true "$(json 'it["accuracy"]' <run/result.json) > $(json 'it["accuracy"]' <exact/result.json) - 0.02"
	sed -i s/500mbit/2mbit/ racks.yaml
	train --quiet --run-dir planned --emulate racks.yaml --sync auto --set train.steps=2
	run -0 ./dstrain check recipe.yaml --hosts local:2 --set compress.rank=4
	assert_output --partial "rounded factors of rank 4 slow training"
	run -2 ./dstrain check recipe.yaml --hosts local:2 --sync diloco
	assert_output --partial "requires a sum of gradients"
	for bits in 0 1 16 33; do
		run -2 ./dstrain check recipe.yaml --hosts local:2 --set compress.bits=$bits
		assert_output --partial "bits must be 2 to 8, or 32, not $bits"
	done
}
