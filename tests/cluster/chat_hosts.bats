#!/usr/bin/env bats
# Conversations are rendered on the starting machine, and hosts receive only their tokens.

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
