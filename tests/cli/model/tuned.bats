#!/usr/bin/env bats
# dstrain export and dstrain sample, for runs with model.pretrained.
# bats file_tags=long

bats_require_minimum_version 1.5.0
load ../../support/dstrain

tuned() { "$REPO/tests/reference/tuned.py" "$@"; }

# Trains the model in the folder `base` on text, and then removes the text.
train() { # [FLAGS]
	seq 100 >text.txt
	cat >recipe.yaml <<-END
		model: {pretrained: base}
		data: {format: text, train: text.txt, context: 8}
		train: {steps: 3, batch: 2, optimizer: {name: adamw, lr: 0.05}}
	END
	./dstrain run recipe.yaml --quiet --run-dir run "$@"
	rm text.txt
}

refused() { # MESSAGE ARGUMENT...
	run ./dstrain "${@:2}"
	assert_failure
	assert_output --partial "$1"
	[ -z "$(find . -name '*.dstrain.tmp')" ]
}

@test "a fully trained model is exported in the layout of its base, in every dtype" {
	for kind in gpt2 llama; do
		tuned make $kind base
		train
		for dtype in float32 float16 bfloat16; do
			./dstrain export run --format transformers -o out/ --dtype $dtype
			tuned check base run out $dtype
		done
		refused "this run has no adapters" export run --format peft -o adapter
		rm -r base run
	done
}

@test "adapters are merged into the original weights, or exported for peft" {
	for kind in gpt2 llama; do
		tuned make $kind base
		train --set model.lora.rank=3 --set model.lora.alpha=5 --set model.base=int8
		./dstrain export run --format transformers -o out
		tuned check base run out float32 1.66666667
		./dstrain export run --format peft -o out
		tuned check base run out float32
		[ ! -e out/model.safetensors ]
		[ ! -e out/config.json ]
		json '[it["r"], it["lora_alpha"], it["fan_in_fan_out"], *sorted(it["target_modules"])]' \
			<out/adapter_config.json >>configs
		rm -r base run
	done
	assert_equal "$(cat configs)" "3 5.0 True attn.c_attn attn.c_proj mlp.c_fc mlp.c_proj
3 5.0 False down_proj gate_proj k_proj o_proj q_proj up_proj v_proj"
}

@test "a matrix that is written in several blocks is merged correctly" {
	tuned make llama base 33001
	train --set model.lora.rank=2 --set model.lora.alpha=4
	./dstrain export run --format transformers -o out
	tuned check base run out float32 2
}

@test "an export never replaces the user's files, and a failed one changes nothing" {
	tuned make llama base
	train --set model.lora.rank=2 --set train.optimizer.lr=1
	mkdir mine empty
	echo mine >mine/config.json
	ln -s empty link
	for path in mine mine/config.json link; do
		refused "'$path' exists and is not an earlier export" export run --format peft -o $path
	done
	assert_equal "$(cat mine/*)" mine
	refused "'base' is the run's pretrained model" export run --format peft -o base
	refused "cannot create 'no/such'" export run --format peft -o no/such

	./dstrain export run --format transformers -o empty
	cp -r empty before
	cp -r run edited
	sed -i 's/^    alpha: 0/    alpha: 1e6/' edited/recipe.yaml
	refused "is too large; use --dtype float32" export edited --format transformers -o empty --dtype float16
	sed -i 's/^    rank: 2/    rank: 3/' edited/recipe.yaml
	refused "has an unexpected name or shape" export edited --format peft -o empty
	diff -r before empty
	run -0 ./dstrain export run --format peft -o empty
	assert_output --partial "replacing the earlier export in 'empty'"
	for file in adapter_config.json vocab.json; do
		echo >>empty/$file
		refused "'empty/$file' was changed or added" export run --format peft -o empty
		rm empty/$file
	done
	touch empty/README.md
	refused "'empty' contains files that dstrain did not write" export run --format peft -o empty

	mv before killed.dstrain.tmp
	./dstrain export run --format peft -o killed
	[ ! -e killed/model.safetensors ]
	[ ! -e killed.dstrain.tmp ]
}

@test "export and sample refuse another base, and flags that do not fit" {
	tuned make llama base
	train --set model.lora.rank=2
	refused "pass --format transformers -o FOLDER" export run
	refused "--format peft needs -o FOLDER" export run --format peft
	refused "--dtype float16 needs --format" export run --dtype float16
	refused "--chat needs the user's message" sample run --chat
	refused "--system needs --chat" sample run --system hello
	refused "but the model's context is 160" sample run --chat --prompt "$(seq 100)"
	mv base moved
	refused "--set model.pretrained=PATH" export run --format peft -o out
	./dstrain export run --format peft -o adapter --set model.pretrained=moved
	assert_equal "$(json 'it["base_model_name_or_path"]' <adapter/adapter_config.json)" "$(pwd -P)/moved"
	mv moved base
	echo >>base/tokenizer.json
	refused "(data.tokenizer) has changed" export run --format peft -o out
	truncate -s -1 base/tokenizer.json
	printf '\1\1' | dd of=base/model.safetensors bs=1 seek=9000 conv=notrunc status=none
	refused "has changed" export run --format transformers -o out
	refused "has changed" sample run
	[ ! -e out ]

	seq 100 >text.txt
	refused "(model.pretrained_weights) has changed" eval run --data text.txt
	sed -i 's/pretrained: base/preset: gpt, layers: 1, width: 8/' recipe.yaml
	./dstrain run recipe.yaml --quiet --run-dir own
	refused "needs a run with model.pretrained" export own --format transformers -o out
	refused "--chat needs a model with a tokenizer" sample own --chat --prompt 1
}

@test "the settings of trained adapters cannot be changed" {
	tuned make llama base
	train --set model.lora.rank=2
	seq 100 >text.txt
	for command in resume eval sample 'export --format peft -o out'; do
		for setting in rank=3 alpha=256 'targets=[q_proj]'; do
			# shellcheck disable=SC2086 # several words
			refused "model.lora.${setting%=*} cannot be changed" $command run --set "model.lora.$setting"
		done
	done
	refused "model.lora.rank cannot be changed" sample run --recipe recipe.yaml
	run -0 ./dstrain sample run --tokens 1 --set model.lora.alpha=4 --set model.base=int8
	assert_output --partial "model.base differs"
	./dstrain export run --format peft -o out
	refused "'out' is a folder for Transformers or peft, not a run" sample out
}

@test "a run keeps its template, and names the settings for files that have moved" {
	export HF_HUB_OFFLINE=1
	mkdir project
	cd project
	tuned make llama base
	echo '{"messages": [{"role": "user", "content": "1"}, {"role": "assistant", "content": "a"}]}' >chats.jsonl
	echo '{% for m in messages %}{{ m.content }}<|im_end|>{% endfor %}' | tee own.jinja >../first.jinja
	cat >recipe.yaml <<-END
		model: {pretrained: base, lora: {rank: 2}}
		data: {format: chat, train: chats.jsonl, context: 16, template: own.jinja}
		train: {steps: 1, batch: 1}
	END
	../dstrain run recipe.yaml --quiet --run-dir run
	cd "$BATS_TEST_TMPDIR"
	mv project/* .
	mv base moved
	sed -i 's/^/>/' own.jinja
	refused "if it has moved, pass --set model.pretrained=PATH" resume run
	refused "if it has moved, pass --set data.train=PATH" resume run --set model.pretrained=moved
	./dstrain resume run --quiet --set model.pretrained=moved --set data.train=chats.jsonl --set train.steps=2
	./dstrain sample run --chat --prompt 1 --tokens 1
	./dstrain export run --format peft -o out
	cmp first.jinja out/chat_template.jinja
	run -0 ./dstrain export run --format peft -o out --set data.template=own.jinja
	assert_output --partial "data.template differs from the one that the model was trained with"

	./dstrain resume run --quiet --set data.template=own.jinja --set train.steps=3
	mv own.jinja second.jinja
	./dstrain export run --format peft -o out
	cmp second.jinja out/chat_template.jinja
}

@test "a model answers as it was taught, stops at the end of its turn, and exports its template" {
	tuned make llama base
	cat >chats.jsonl <<-'END'
		{"messages": [{"role": "user", "content": "1"}, {"role": "assistant", "content": "one"}]}
		{"messages": [{"role": "system", "content": "fr"}, {"role": "user", "content": "1"}, {"role": "assistant", "content": "un"}]}
		{"prompt": "2=", "completion": "two"}
	END
	printf %s '{% for m in messages %}{{ m.role[0] }}>{{ m.content }}<|im_end|>{% endfor %}' \
		'{% if add_generation_prompt %}a>{% endif %}' >own.jinja
	cat >recipe.yaml <<-END
		model: {pretrained: base}
		data: {format: chat, train: chats.jsonl, context: 16, template: own.jinja}
		train: {steps: 150, batch: 3, optimizer: {name: adamw, lr: 0.01}}
	END
	./dstrain run recipe.yaml --quiet --run-dir run
	rm chats.jsonl
	assert_equal "$(./dstrain sample run --temperature 0 --chat --prompt 1)" one
	assert_equal "$(./dstrain sample run --temperature 0 --chat --prompt 1 --system fr)" un
	assert_equal "$(./dstrain sample run --temperature 0 --chat --prompt 1 --tokens 2)" on
	assert_equal "$(./dstrain sample run --temperature 0 --prompt 2=)" 2=two
	./dstrain export run --format transformers -o out
	cmp own.jinja out/chat_template.jinja
	assert_equal "$(json 'it["eos_token_id"]' <out/generation_config.json)" "256 258"
	echo >>run/chat_template.jinja
	refused "(data.template) has" sample run --chat --prompt 1
}

@test "edited configuration files are reported by every later command" {
	tuned make llama base
	echo '{"messages": [{"role": "user", "content": "1"}, {"role": "assistant", "content": "a"}]}' >chats.jsonl
	cat >recipe.yaml <<-END
		model: {pretrained: base, lora: {rank: 2}}
		data: {format: chat, train: chats.jsonl, context: 16}
		train: {steps: 1, batch: 1}
	END
	./dstrain run recipe.yaml --quiet --run-dir run
	cp -r base original
	steps=1
	for file in config.json generation_config.json tokenizer_config.json chat_template.jinja; do
		echo >>base/$file
		for command in "resume run --set train.steps=$((++steps))" 'sample run --tokens 1' \
			'export run --format transformers -o out'; do
			# shellcheck disable=SC2086 # several words
			run -0 ./dstrain $command
			assert_output --regexp "warning: '[^']*/base/$file' \(metadata\) has (changed|been added)"
		done
		cp original/* base
	done
	run -0 ./dstrain export run --format peft -o adapter --set model.pretrained=original
	refute_output --partial metadata
	assert_output --partial "pass its eos_token_id to generate()"
}

@test "an export has the configuration of the tokenizer that was used, and always an end token" {
	tuned make llama base
	mkdir own
	cp base/tokenizer.json own
	echo '{"eos_token": "<|im_end|>"}' >own/tokenizer_config.json
	rm base/generation_config.json
	echo '{"prompt": "1", "completion": "a"}' >pairs.jsonl
	train --set data.format=chat --set data.train=pairs.jsonl --set train.batch=1 \
		--set data.tokenizer=own/tokenizer.json
	./dstrain export run --format transformers -o out
	cmp own/tokenizer_config.json out/tokenizer_config.json
	assert_equal "$(json 'it["eos_token_id"]' <out/generation_config.json)" "256 258"
}
