#!/usr/bin/env bats
# Conversations are rendered on the starting machine, and hosts receive only their tokens.
# shellcheck disable=SC2154 # names of lab.bash

load ../support/lab
load ../support/recipes

setup_file() {
	lab_up pair
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

with_python() { # INTERPRETER ARGUMENT...
	lab run -- env XDG_CACHE_HOME="$PWD/cache" DSTRAIN_PYTHON="$1" "$DSTRAIN" "${@:2}"
}

@test "hosts train and resume on the run's tokens, and never see the text" {
	chat_files
	with_python /usr/bin/python3 run recipe.yaml -H local:3 --run-dir whole --set train.steps=7
	with_python /usr/bin/python3 run recipe.yaml -H h1,h2,local --run-dir run
	rm -r cache
	lab exec h1 rm -r /root/.cache/dstrain/data
	with_python /absent resume run --set train.steps=7
	diff <(grep -o '"loss":[^,]*' whole/metrics.jsonl) <(grep -o '"loss":[^,]*' run/metrics.jsonl)
	lab exec h1 grep -rlq DSCHAT1 /root/.cache/dstrain/data
	run -1 lab exec h1 grep -rl assistant /root/.cache/dstrain/data
}

@test "a host that joins an elastic run receives the pretrained model and the tokens" {
	chat_files
	"$REPO/tests/reference/tuned.py" make llama base
	cat >recipe.yaml <<-'END'
		model: {pretrained: base, lora: {rank: 3}, base: int8}
		data: {format: chat, train: chats.jsonl, context: 63}
		train: {batch: 5, optimizer: {name: adamw, lr: 0.01}}
		fault: {compute: 5ms}
	END
	export XDG_CACHE_HOME=$PWD/cache
	begin run 5 --hosts h1 --ranks 1..2
	user resize run --hosts h1,h2
	until_true grep -q "continuing with 2 ranks" run.out
	until_true has_steps run $(($(grep -c '"kind":"step"' run/metrics.jsonl) + 5))
	user stop run
	wait "$pid" || [ $? = 143 ]
	joined=$(sed -n 's/.*continuing with 2 ranks from step \([0-9]*\).*/\1/p' run.out)
	last=$(find run/checkpoints -name 'step-*' -printf '%f\n' | sort -V | tail -n 1)
	user run recipe.yaml -q -H local:1 --run-dir chain --set train.steps="$joined"
	user resume chain -q -H local:2 --set train.steps="${last#step-}"
	cmp {run,chain}/checkpoints/"$last"/model.safetensors
}
