#!/usr/bin/env bats
# format: chat: templates, the tokens that are trained on, and the tokens stored with a run.

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/recipes

begin_chat() {
	export XDG_CACHE_HOME=$PWD/cache
	chat_files
}

conversation() { # TEXT...: the user and the assistant take turns
	local roles=(user assistant) turn=0 list=

	for text; do
		list+="${list:+, }{\"role\": \"${roles[turn++ % 2]}\", \"content\": \"$text\"}"
	done
	echo "{\"messages\": [$list]}"
}

# Prints the sample that check shows, with | for each line break.
sample() {
	./dstrain check recipe.yaml --set train.batch=1 | sed -n 's/^    //p; /^$/q' | paste -sd '|'
}

counts() { # [FLAGS]
	./dstrain check recipe.yaml --set train.batch=1 --json "$@" 2>/dev/null |
		json '[it["data"][key] for key in ("samples", "targets", "truncated", "without_targets")]'
}

@test "only the answers and their end tokens are trained on" {
	begin_chat
	conversation 'hé' 'a\u001b[2J' '世' 'Zoo' >chats.jsonl
	assert_equal "$(sample)" '<s>u: hé<end>|a: [[a?[2J<end>]]|u: 世<end>|a:[[ Zoo<end>]]'
	assert_equal "$(counts)" "1 10 0 0"

	echo '{"prompt": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"},' \
		'{"role": "user", "content": "c"}], "completion": [{"role": "assistant", "content": "d"}]}' >chats.jsonl
	assert_equal "$(sample)" '<s>u: a<end>|a: b<end>|u: c<end>|a: [[d<end>]]'
	conversation a b c d | sed 's/"b"/"b", "weight": 0/' >chats.jsonl
	assert_equal "$(sample)" '<s>u: a<end>|a: b<end>|u: c<end>|a: [[d<end>]]'

	echo '{"prompt": "1+1=", "completion": "2"}' >chats.jsonl
	DSTRAIN_PYTHON=/absent run -0 ./dstrain check recipe.yaml --set train.batch=1 --json
	assert_equal "$(json '[*it["data"]["example"]["tokens"], *it["data"]["example"]["trained"]]' <<<"$output")" \
		"49 43 49 61 50 257 0 0 0 0 1 1"
}

@test "templates have the settings of Transformers, and the first one found is used" {
	begin_chat
	conversation q a | sed 's/}$/, "tools": [{"z": "<é>", "a": 1.5}]}/' >chats.jsonl
	printf '%s' '{{ tools | tojson }}{% for m in messages %}{% if m.role == "user" %}{% continue %}{% endif %}' \
		'{% generation %}{{ m.content + eos_token }}{% endgeneration %}{% endfor %}' >model/chat_template.jinja
	assert_equal "$(sample 2>/dev/null)" '[{"z": "<é>", "a": 1.5}][[a<end>]]'
	printf '\xef\xbb\xbf%s\r\n' '{% for m in messages %}{{ m.content }} {% endfor %}' >own.jinja
	sed -i 's|context:|template: own.jinja, &|' recipe.yaml
	run -0 sample
	assert_line 'q [[a]] '
	assert_output --partial "answers have no end token"
}

@test "an answer that is rendered differently later is its own sample, in the same split" {
	begin_chat
	printf '%s' '{% for m in messages %}{{ m.role[0] }}:{% if loop.last and m.role == "assistant" %}hm {% endif %}' \
		'{{ m.content }}<end>{% endfor %}{% if add_generation_prompt %}a:{% endif %}' >model/chat_template.jinja
	for i in 1 2 3; do conversation q "$i" r bb s ccc; done >chats.jsonl
	assert_equal "$(sample)" 'u:q<end>a:[[hm 1<end>]]'
	assert_equal "$(counts)" "9 54 0 0"
	assert_equal "$(counts --set data.test_share=0.25)" "6 36 0 0"

	sed -i 's/%}a:{%/%}A:{%/' model/chat_template.jinja
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "chats.jsonl:1: cannot find the answer in message 2"
}

@test "samples beyond the context are counted, in compressed shards too" {
	begin_chat
	mkdir shards
	{ conversation q abc && conversation q abcd; } | gzip >shards/1.jsonl.gz
	{ echo && conversation 'a long question' a && conversation unanswered; } | zstd >shards/2.jsonl.zst
	assert_equal "$(counts --set data.train=shards --set data.context=13)" "2 8 1 2"
	run -0 ./dstrain check recipe.yaml --set data.train=shards --set data.context=13 --set train.batch=1
	assert_output --partial "(1 of 4 training samples, first at $PWD/shards/1.jsonl.gz:2)"
	assert_output --partial "within data.context (1 of 4 training samples, first at $PWD/shards/2.jsonl.zst:2)"
	assert_output --partial "no assistant message to train on (1 of 4 training samples, first at $PWD/shards/2.jsonl.zst:3)"
	run -2 ./dstrain check recipe.yaml --set data.context=3
	assert_output --partial "has an answer within the context of 3 tokens"
}

@test "a bad line is reported with its number" {
	begin_chat
	while IFS='|' read -r line message; do
		{ conversation q a && echo && echo "$line"; } >chats.jsonl
		run -2 ./dstrain check recipe.yaml
		assert_output --partial "chats.jsonl:3: $message"
	done <<-'END'
		{"messages": [|
		{"text": "a"}|cannot tell which of 'text' is the question; assign the roles with data.user
		[{"messages": []}]|expected a JSON object
		{"system": "a", "prompt": "b", "completion": "c"}|the field 'system' would be ignored
		{"messages": [{"role": "Critic", "content": "a"}]}|message 1 has the unknown role 'Critic'
		{"messages": []}|the conversation has no messages
		{"messages": [{"content": "a"}]}|message 1: expected an object with the string 'role' or 'from'
		{"messages": [{"role": "user", "content": 1}]}|message 1: it must have the string 'content'
	END
	printf '#!/bin/sh\necho >>starts\nexec /usr/bin/python3 "$@"\n' >counted
	chmod +x counted
	DSTRAIN_PYTHON=./counted run -1 train
	assert_output --partial "chats.jsonl:3: message 1"
	assert_equal "$(wc -l <starts)" 2 # the reader and the renderer
	assert [ ! -e run ]
}

@test "empty and missing answers are reported, and a template may have roles of its own" {
	begin_chat
	{ conversation q a && conversation q ''; } >chats.jsonl
	run -0 sample
	assert_output --partial "say nothing (1 of 2 training samples, first at $PWD/chats.jsonl:2)"
	conversation q a | sed s/assistant/critic/ >chats.jsonl
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "message 2 has the unknown role 'critic'"
	echo '{{ messages | selectattr("role", "eq", "critic") | list }}' >model/chat_template.jinja
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "has an assistant message to train on"
	refute_output --partial data.context
	printf '{a\n{}\n{b\n\n{c\n' >chats.jsonl
	run -2 ./dstrain check recipe.yaml
	assert_output --regexp "chats.jsonl:1: invalid JSON.*at least 2 more invalid lines"
}

@test "a template that fails, loops or grows without limit is stopped" {
	begin_chat
	while IFS='|' read -r template message; do
		echo "$template" >own.jinja
		run -2 ./dstrain check recipe.yaml --set data.template=own.jinja
		assert_output --partial "$message"
	done <<-'END'
		{% if %}|own.jinja: syntax error in line 1 of the chat template
		{{ raise_exception("no \x1b") }}|chats.jsonl:1: the chat template rejects the conversation: no ?
		{{ "a\n" if add_generation_prompt else "ab" }}|check the template for trailing spaces
		{{ messages.append(1) }}|failed with SecurityError
		{{ namespace(_a=1) }}|failed with SecurityError
		{% set n = namespace() %}{% set n._a = 1 %}|failed with SecurityError
		{{ dict.update({}, a=1) }}|failed with UndefinedError
		{{ messages[0].role * 3000000 }}|produces more than 8388608 characters
		{{ messages[0].role * 10**10 }}|needs more than 1024 MiB of memory
		{% for a in range(99999) %}{% for b in range(99999) %}{% endfor %}{% endfor %}|took too long
	END
}

@test "a missing template or package is named" {
	begin_chat
	printf '#!/bin/sh\nexec /usr/bin/python3 -I -S "$@"\n' >bare
	chmod +x bare
	run -2 env DSTRAIN_PYTHON=./bare ./dstrain check recipe.yaml
	assert_output --partial "needs the Python package jinja2; install it with"
	rm model/tokenizer_config.json
	run -2 ./dstrain check recipe.yaml
	assert_output --partial "has no chat template"
}

@test "a Jinja2 without the fixes of its sandbox is refused" {
	begin_chat
	mkdir old
	while read -r change; do
		printf 'import jinja2.filters, jinja2.sandbox\n%s\n' "$change" >old/sitecustomize.py
		PYTHONPATH=old run -2 ./dstrain check recipe.yaml
		assert_output --partial "has known sandbox escapes"
	done <<-'END'
		del jinja2.sandbox.SandboxedEnvironment.wrap_str_format
		jinja2.filters.FILTERS["attr"] = lambda value, name: getattr(value, name)
	END
}

@test "a run resumes from its stored tokens, without the cache, Python or the same template" {
	begin_chat
	sed -i 's/{{ bos_token }}/{{ strftime_now(\\"%f\\") }}/' model/tokenizer_config.json
	train --quiet --hosts local:2 --set data.test_share=0.2 --set train.steps=7 --run-dir whole
	train --quiet --hosts local:2 --set data.test_share=0.2
	./dstrain eval whole --json | grep loss >expected
	rm -r cache model/tokenizer_config.json
	mv run moved
	DSTRAIN_PYTHON=/absent ./dstrain resume moved --quiet --set train.steps=7
	assert_equal "$(digests moved)" "$(digests whole)"
	DSTRAIN_PYTHON=/absent ./dstrain eval moved --json | grep loss | diff - expected

	truncate -s -12 moved/tokens/*
	run -1 ./dstrain eval moved
	assert_output --partial "are damaged"
}

@test "a run accepts other conversations only on request" {
	begin_chat
	head -n 4 chats.jsonl >test.jsonl
	train --quiet --set data.test=test.jsonl
	conversation new one >>chats.jsonl
	run -1 ./dstrain resume run --set train.steps=4
	assert_output --partial "inputs have changed"
	./dstrain resume run --quiet --set train.steps=4 --allow-changes
	assert_equal "$(find run/tokens -type f | wc -l)" 3
}

@test "check shows repeated blocks once, and the sample after them" {
	begin_chat
	run -0 ./dstrain check recipe.yaml --set model.layers=30
	(($(sed '/^compute per step/,$d' <<<"$output" | wc -l) < 20))
	assert_output --regexp "h\.0\.mlp\.add.*29 more such blocks +$((29 * 872)) .*ln_f.*memory per rank.*sample from"
	run -0 ./dstrain check recipe.yaml --set model.layers=3
	assert_line --partial h.2.attn
}
