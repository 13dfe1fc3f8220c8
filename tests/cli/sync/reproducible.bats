#!/usr/bin/env bats
# Windows and batches follow the measured network, and must not change any result.

load ../../support/dstrain

network() { # DELAY RATE
	printf 'hosts: 3\ndelay: %s\nnic: %s\n' "$1" "$2" >net.yaml
}

# Trains a GPT on one host, and in three parts: at a round trip of 20 ms, on a LAN, and at 20 ms.
same_on_all_networks() { # FLAGS
	seq 20000 >text.txt
	cat >recipe.yaml <<-'END'
		data: {format: text, train: text.txt, test_share: 0.002, context: 8}
		model: {preset: gpt, layers: 2, width: 192, heads: 3}
		train: {steps: 3, batch: 3, clip: 1, threads: 1, optimizer: {name: adamw, lr: 1e-3}}
	END
	train --run-dir one --hosts local:3 "$@"
	network 5ms 1gbit
	train --run-dir parts --emulate net.yaml --set train.steps=1 "$@"
	network 0.01ms 1gbit
	./dstrain resume parts --set train.steps=2
	network 5ms 1gbit
	./dstrain resume parts --set train.steps=3
	assert_equal "$(digests one)" "$(digests parts)"
}

@test "uncompressed sums give the same checkpoint on any network, also across a resume" {
	same_on_all_networks --set sync.bucket=256KiB
}

@test "quantised sums give the same checkpoint on any network, also across a resume" {
	same_on_all_networks --set compress=qsgd
}

@test "rounded factors give the same checkpoint on any network, also across a resume" {
	same_on_all_networks --set compress=powersgd --set compress.bits=3 --set sync.bucket=256KiB
}

@test "PowerSGD gives the same checkpoint on any network, also across a resume" {
	same_on_all_networks --set compress=powersgd --set sync.bucket=256KiB
}
