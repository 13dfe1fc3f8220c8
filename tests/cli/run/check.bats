#!/usr/bin/env bats
# bats file_tags=quick
# dstrain check: every mistake in a recipe has its place and plain words, all in one go.

load ../../support/assertions
load ../../support/recipes
bats_require_minimum_version 1.5.0

setup() {
	root=$REPO
	DSTRAIN=$(realpath "${DSTRAIN:-$root/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
}

# A recipe r.yaml with what is on standard input behind a valid beginning of two lines.
recipe() {
	{
		printf 'data: synthetic\nmodel: softmax\n'
		cat
	} >r.yaml
}

# The recipe is refused with exactly these lines on standard error, and nothing on the other.
refused() {
	local -a expected=("$@")

	run --separate-stderr "$DSTRAIN" check r.yaml
	assert_equal "$status" 2
	assert_equal "$output" ""
	# shellcheck disable=SC2154 # set by run
	assert_equal "$stderr" "$(printf '%s\n' "${expected[@]}")"
}

@test "check prints the layers and the cost of a valid recipe's model" {
	recipe <<<$'hosts: local:3\ntrain: {optimizer: adam, batch: 32}'
	run --separate-stderr "$DSTRAIN" check r.yaml
	assert_success
	assert_output "layer  kind                        output  parameters  FLOPs  memory
fc1    linear                      [10]           210    400    40 B
all    loss softmax_cross_entropy                 210    400    40 B
compute per step (batch size 32): 25.6 kFLOP
memory per rank with 11 samples: 26.0 MiB
  weights               840 B
  gradient              840 B
  adam                1.6 KiB
  activations           448 B
  process            26.0 MiB
training samples: 820.3 KiB, mapped once per host
checkpoints: up to 2.5 KiB more per rank, only if that much is free
r.yaml: ok"
	assert_equal "$stderr" ""
}

@test "--quiet says nothing about a good recipe" {
	recipe <<<''
	run "$DSTRAIN" check -q r.yaml
	assert_success
	assert_output ""
}

@test "every recipe that comes with dstrain is good" {
	recipe_files
	for file in "$root"/recipes/*.yaml; do
		run -0 "$DSTRAIN" check "$file"
		assert_line --index -1 "$file: ok"
		refute_output --partial warning
	done
}

@test "agp warns about non-IID data if the optimizer uses momentum" {
	run -0 "$DSTRAIN" check "$REPO/recipes/agp.yaml" --set train.optimizer.momentum=0.9
	assert_output --partial "warning: sync.strategy=agp: on non-IID data, training can be unstable"
}

@test "every sync strategy has a recipe of its name" {
	for name in $("$DSTRAIN" list sync --json | json '[e["name"] for e in it["sync"]]'); do
		flags=()
		[ "$name" != auto ] || flags=(--auto)
		run "$DSTRAIN" check --json "$root/recipes/${name//_/-}.yaml" "${flags[@]}"
		assert_success
		assert_equal "$(json 'it["recipe"]["sync"]["strategy"]' <<<"$output")" "$name"
	done
}

@test "an empty recipe" {
	: >r.yaml
	refused "r.yaml: is empty"
	printf '# later\n' >r.yaml
	refused "r.yaml: is empty"
}

@test "a binary recipe" {
	head -c 4096 "$DSTRAIN" >r.yaml
	refused "dstrain: error: 'r.yaml' is not a text file"
}

@test "a missing recipe" {
	rm -f r.yaml
	refused "dstrain: error: cannot open 'r.yaml': No such file or directory"
}

@test "a directory instead of a recipe" {
	mkdir r.yaml
	refused "dstrain: error: cannot read 'r.yaml': Is a directory"
}

@test "a recipe of more than 8 MiB" {
	yes '# long' | head -c 8400000 >r.yaml
	refused "dstrain: error: 'r.yaml' is larger than 8388608 bytes"
}

@test "data that cannot be read, and more samples in a batch than there are" {
	printf '1,2\n3,4\n5,6\n7,8,9\n' >data.csv
	printf 'data: {format: csv, train: data.csv}\nmodel: softmax\n' >r.yaml
	refused "r.yaml:1:16: $PWD/data.csv:4: found 3 fields, expected 2"
	recipe <<<$'train: {batch: 10001}'
	refused "r.yaml:3:16: train.batch: 10001 exceeds the number of training samples (10000)"
}

@test "check warns that labels starting at 1 add an unused class" {
	printf '0,1\n1,2\n0,3\n1,4\n' >data.csv
	printf 'data: {format: csv, train: data.csv, header: no, classes: 5}\nmodel: softmax\ntrain: {batch: 2}\n' >r.yaml
	run --separate-stderr "$DSTRAIN" check r.yaml
	assert_success
	assert_equal "$stderr" "dstrain: warning: no training sample has label 0; labels start at 0, so the model gets 5 classes"
	sed -i 's/, classes: 5//' r.yaml
	for rows in $'0,0\n1,1' $'0,cat\n1,dog' $'0,1\n1,2'; do
		echo "$rows" >data.csv
		run --separate-stderr "$DSTRAIN" check r.yaml
		assert_success
		assert_equal "$stderr" ""
	done
}

@test "a label that is the same in all samples is named as the cause" {
	printf 'a,b,y,note\n0,1,0,ok\n1,2,1,ok\n' >data.csv
	printf 'data: {format: csv, train: data.csv}\nmodel: softmax\ntrain: {batch: 2}\n' >r.yaml
	refused "r.yaml:2:8: model 'softmax': all training samples have the same class, so there is nothing to learn; check the labels"
}

@test "test tables are checked against the training tables" {
	printf 'a,b,y\n0,1,0\n1,2,1\n' >data.csv
	printf 'a,c,y\n0,1,0\n' >test.csv
	printf 'data: {format: csv, train: data.csv, test: test.csv}\nmodel: softmax\ntrain: {batch: 2}\n' >r.yaml
	refused "r.yaml:1:16: '$PWD/test.csv' has no column 'b', but '$PWD/data.csv' does"
}

@test "several problems of all kinds come in one go, in the order of the lines" {
	cat >r.yaml <<-'END'
	name: a/b
	sycn: bsp
	data: {format: synthtic}
	train: {epochs: 0, optimizer: {lr: nan}}
	name: c
	model: {preset: mlp, hidden: [8, x]}
	seed:
	transport: {port: 99-1}
	END
	refused "r.yaml:1:7: name: 'a/b' is not a valid directory name" \
		"r.yaml:2:1: unknown key 'sycn'; did you mean 'sync'?" \
		"r.yaml:3:16: unknown data format 'synthtic'; did you mean 'synthetic'?" \
		"r.yaml:4:17: train.epochs: '0' is out of range; expected 1 to 1000000" \
		"r.yaml:4:36: train.optimizer.lr: 'nan' is not a finite number" \
		"r.yaml:5:1: duplicate key 'name'; first defined on line 1" \
		"r.yaml:6:30: model.hidden: 'x' is not a whole number" \
		"r.yaml:7:6: 'seed' needs a value" \
		"r.yaml:8:19: transport.port: invalid port '99-1'; expected a port or a range such as 40000-40100"
}

@test "an optimizer that keeps scales on each rank is warned of where labels differ" {
	recipe <<<'train: {optimizer: adam}'
	for set in sync=dpsgd sync=asp; do
		run "$DSTRAIN" check r.yaml --hosts local:4 --set data.shard=by_label --set "$set"
		assert_success
		assert_output --partial "train.optimizer=adam: with sync.strategy=${set#*=}, each rank adapts its step sizes to its own data"
	done
	for set in sync=bsp data.shard=iid train.optimizer=sgd; do
		run "$DSTRAIN" check r.yaml --hosts local:4 --set sync=dpsgd --set data.shard=by_label --set "$set"
		assert_success
		refute_output --partial "own samples"
	done
}

@test "a fault has ranks that exist, and a kind" {
	recipe <<<$'hosts: local:4\nfault: {rank: 3, kind: sign_flip}'
	run "$DSTRAIN" check r.yaml --print
	assert_success
	assert_line "  rank: 3"
	recipe <<<$'hosts: local:4\nfault: {straggle: {probability: 0.1, factor: 10, permanent: [0, 4]}}'
	run "$DSTRAIN" check r.yaml
	assert_failure 2
	assert_output --partial "fault.straggle.permanent: invalid rank 4; it must be less than the number of ranks (4)"
	recipe <<<$'fault: nan'
	run "$DSTRAIN" check r.yaml
	assert_failure 2
}

@test "--print shows every default, and is itself a recipe that prints the same" {
	recipe_files
	for file in "$root"/recipes/*.yaml; do
		"$DSTRAIN" check --print "$file" >first.yaml
		"$DSTRAIN" check --print first.yaml >second.yaml
		run diff first.yaml second.yaml
		assert_success
	done
	assert grep -q '^  eval_every: 1$' first.yaml
}

@test "--json has every option that list offers for the named parts" {
	recipe <<<$'sync: local_sgd\ntrain: {optimizer: adamw, schedule: step}'
	"$DSTRAIN" check r.yaml --json >recipe.json
	"$DSTRAIN" list --json >list.json
	run python3 - <<-'END'
	import json
	recipe, parts = json.load(open("recipe.json"))["recipe"], json.load(open("list.json"))
	named = {"sync": (recipe["sync"], "local_sgd"),
	    "optim": (recipe["train"]["optimizer"], "adamw"),
	    "schedule": (recipe["train"]["schedule"], "step")}
	options = [(category, option["key"]) for category in named for entry in parts[category]
	    if entry["name"] == named[category][1] for option in entry["options"]]
	assert len(options) > 5, options
	print([o for o in options if o[1] not in named[o[0]][0]])
	END
	assert_success
	assert_output "[]"
}

@test "--json gives the recipe, or the problems" {
	recipe <<<$'model: {preset: mlp, hidden: [8, 4]}'
	run -2 --separate-stderr "$DSTRAIN" check r.yaml --json
	assert_equal "$(json 'it["valid"]' <<<"$output")" False
	assert_equal "$(json 'it["problems"][0]' <<<"$output")" \
		"r.yaml:3:1: duplicate key 'model'; first defined on line 2"
	printf 'data: synthetic\nmodel: {preset: mlp, hidden: [8, 4]}\n' >r.yaml
	run --separate-stderr "$DSTRAIN" check r.yaml --json
	assert_success
	assert_equal "$(json 'it["valid"], it["recipe"]["model"]["hidden"]' <<<"$output")" \
		'(True, [8, 4])'
	assert_equal "$(json 'it["recipe"]["train"]["optimizer"]["lr"]' <<<"$output")" 0.1
	assert_equal "$(json 'repr(it["recipe"]["train"]["recompute"])' <<<"$output")" False
	for pair in On:True "auto:'auto'"; do
		run -0 --separate-stderr "$DSTRAIN" check r.yaml --json --set "train.recompute=${pair%:*}"
		assert_equal "$(json 'repr(it["recipe"]["train"]["recompute"])' <<<"$output")" "${pair#*:}"
	done
}

@test "hosts are checked, too" {
	recipe <<<$'hosts: missing.yaml'
	refused "r.yaml:3:8: cannot open 'missing.yaml': No such file or directory"
	printf 'hosts:\n  a: {slots: 0}\n  b: {prot: 22}\n' >h.yaml
	run --separate-stderr "$DSTRAIN" check r.yaml --hosts h.yaml
	assert_equal "$status" 2
	# shellcheck disable=SC2154 # set by run
	assert_equal "${stderr_lines[0]}" "h.yaml:2:14: slots: '0' is out of range; expected 1 to 4096"
	assert_equal "${stderr_lines[1]}" "h.yaml:3:7: unknown key 'prot'; did you mean 'port'?"
	run "$DSTRAIN" check r.yaml --hosts local:2
	assert_success
}

@test "the hosts of a batch job are the default, but not in place of others" {
	export SLURM_JOB_NODELIST='n[1-2]' SLURM_TASKS_PER_NODE='2(x2)' SLURM_JOB_ID=7 DSTRAIN_SSH_CONFIG=/dev/null
	ranks() {
		run --separate-stderr "$DSTRAIN" run r.yaml --dry-run "$@"
		assert_equal "$status" 0
		grep -E ': ranks? ' <<<"$output" | cut -d: -f1 | xargs
	}
	recipe <<<$'train: {batch: 12}'
	assert_equal "$(ranks)" "n1 n2"
	run -0 --separate-stderr "$DSTRAIN" run r.yaml --dry-run
	assert_equal "$stderr" "dstrain: no --hosts given; using the hosts of Slurm job 7: n1 and others, 4 slots"
	assert_equal "$(ranks --hosts local:3)" local
	assert_equal "$(ranks --hosts 'a,[::1]')" 'a'
	assert_equal "$(ranks --set hosts=local:3)" local
	assert_equal "$(ranks --set transport=inproc)" local
	recipe <<<$'train: {batch: 12}\nhosts: local:3'
	assert_equal "$(ranks)" "n1 n2"
	recipe <<<$'train: {batch: 12}\nhosts: a,b'
	assert_equal "$(ranks)" "a b"
	SLURM_JOB_NODELIST=$(uname -n)
	recipe <<<$'train: {batch: 12}\nhosts: local:3'
	run -0 "$DSTRAIN" run r.yaml --dry-run
	assert_line --partial 'local: ranks 0 to 2 on this machine'
}

@test "every hosts file that comes with dstrain is good" {
	for file in "$root"/hosts/*; do
		run "$DSTRAIN" check "$root/recipes/synthetic-mlp.yaml" --hosts "$file"
		assert_success
	done
}

# Quadratic time would be many minutes.
@test "very long lists of layers are read" {
	many() { # COUNT WORD
		printf "$2,%.0s" $(seq "$1")
	}
	printf 'data: synthetic\nmodel: {layers: [%s linear]}\ntrain: {batch: 10}\n' "$(many 20000 tanh)" >r.yaml
	prlimit --cpu=20 "$DSTRAIN" check r.yaml --print >out
	assert_equal "$(grep -c 'layer: tanh' out)" 20000
	printf 'data: synthetic\nmodel: {preset: mlp, hidden: [%s 4]}\ntrain: {batch: 10}\n' "$(many 40000 4)" >r.yaml
	prlimit --cpu=20 "$DSTRAIN" check r.yaml >out
}

@test "deeply nested brackets are refused quickly" {
	for start in 'a: ' $'a: 1\n---\n'; do
		{ printf %s "$start"; head -c 200000 /dev/zero | tr '\0' '['; } >r.yaml
		run prlimit --cpu=3 "$DSTRAIN" check r.yaml
		assert_failure 2
		assert_output --partial "nested more than 16 levels deep"
	done
}

@test "a recipe that refers to itself or explodes is refused quickly" {
	recipe <<<$'name: &a [*a]'
	run timeout 5 "$DSTRAIN" check r.yaml
	assert_failure 2
	assert_output --partial "nested more than 16 levels deep"
	{
		echo 'a0: &a0 {x: 1}'
		for i in {1..14}; do echo "a$i: &a$i [*a$((i - 1)), *a$((i - 1)), *a$((i - 1)), *a$((i - 1))]"; done
	} | recipe
	run timeout 10 "$DSTRAIN" check r.yaml
	assert_failure 2
	assert_output --partial "too large: more than 10000 keys"
}

@test "a recipe that comes with dstrain needs only its name" {
	run -0 "$DSTRAIN" check synthetic-mlp
	run -2 "$DSTRAIN" check no-such-recipe
	assert_output --partial "cannot open 'no-such-recipe'"
}

@test "--set and --auto change the recipe, and --auto cannot be used with --launch" {
	recipe <<<$'train: {epochs: 3}'
	run -0 "$DSTRAIN" check r.yaml --set train.epochs=7 --auto --print
	assert_line "  epochs: 7"
	assert_line "  strategy: auto"
	run -2 "$DSTRAIN" run --auto --launch -- true
	assert_output --partial "--auto: cannot be used with --launch"
}

@test "--sync and --compress replace the names, and keep the options that still apply" {
	recipe <<<'sync: {strategy: local_sgd, period: 4, bucket: 2MiB}'
	run -0 "$DSTRAIN" check r.yaml --sync bsp --compress dq_sgd --print
	assert_line "  strategy: bsp"
	assert_line "  bucket: 2MiB"
	assert_line "  scheme: dq_sgd"
	assert_output --partial "ignoring sync.period, which 'bsp' does not have"
}
