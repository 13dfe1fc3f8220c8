#!/usr/bin/env bats
# Cost of compression in accuracy: sums of many ranks, made by the owners of slices.
# shellcheck disable=SC2031,SC2154 # every test is a shell of its own

bats_require_minimum_version 1.5.0

load ../support/dstrain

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
@test "every scheme trains a model on eight ranks nearly as well as none, or says beforehand what to set" {
	local scheme none got own

	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 8192, test_samples: 2048, features: 64, classes: 10, noise: 3}
		model: {preset: mlp, hidden: [128, 64]}
		train: {steps: 150, batch: 256, threads: 1, eval_every: 0, optimizer: {name: sgd, lr: 0.1, momentum: 0.9},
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
		[ "$got" -ge $((none - 10)) ]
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
