#!/usr/bin/env bats
# The layouts and file types of conversations, what templates omit, and `init --model`.
# Slow: each layout starts Python to read the record and to render the template.

bats_require_minimum_version 1.5.0

load ../../support/dstrain
load ../../support/recipes

setup_file() {
	"$REPO/tests/support/hub.py" write "$BATS_FILE_TMPDIR"
}

# The template prints tools and their calls, and omits other roles than the usual four.
begin() {
	export XDG_CACHE_HOME=$PWD/cache HF_HUB_OFFLINE=1
	chat_files
	sed -i 's/context: 63/context: 400/; s/batch: 5/batch: 1/' recipe.yaml
	template '{% for t in tools or [] %}{{ t | tojson }};{% endfor %}' \
		'{% for m in messages if m.role in ("system", "user", "assistant", "tool") %}' \
		'{{ m.role[0] }}:{{ m.content }}{% for c in m.tool_calls %}' \
		'{{ c.function.name }}({{ c.function.arguments | tojson }}){% endfor %}<end>{% endfor %}' \
		'{% if add_generation_prompt %}a:{% endif %}'
}

template() { # PART...
	printf '%s' "$@" >model/chat_template.jinja
}

# Prints the first sample, with | for each line break.
shown() {
	sed -n '/^$/q; s/^    //p' | paste -sd '|'
}

sample() { # [FLAGS]
	./dstrain check recipe.yaml "$@" | shown
}

# Each line of standard input is a record, a tab, and the expected text.
expect_samples() {
	while IFS=$'\t' read -r record expected; do
		echo "$record" >chats.jsonl
		assert_equal "$(sample 2>&1)" "$expected"
	done
}

expect_messages() { # STATUS
	while IFS=$'\t' read -r record expected; do
		echo "$record" >chats.jsonl
		run "-$1" ./dstrain check recipe.yaml
		assert_output --partial "$expected"
	done
}

with_model() {
	cp -r "$BATS_FILE_TMPDIR/test/llama" llama
	cp model/chat_template.jinja llama
	sed -i -E 's/("max_position_embeddings": )[0-9]+/\1128/' llama/config.json
}

@test "each layout gives the same conversation" {
	begin
	expect_samples <<-'END'
		{"instruction": "q", "input": "", "output": "a"}	u:q<end>a:[[a<end>]]
		{"instruction": "q", "input": "c", "output": "a", "text": "The whole thing, with q and with the answer a."}	u:q||c<end>a:[[a<end>]]
		{"Response": "a", "context": "c", "Question": "q", "id": 7}	u:q||c<end>a:[[a<end>]]
		{"system": "s", "query": "q", "answer": 4, "history": [["p", "b"]]}	s:s<end>u:p<end>a:[[b<end>]]u:q<end>a:[[4<end>]]
		{"conversations": [{"from": "human", "value": "q"}, {"from": "gpt", "value": "a"}], "system": "s"}	s:s<end>u:q<end>a:[[a<end>]]
		{"conversation": [{"human": "q", "assistant": "a"}]}	u:q<end>a:[[a<end>]]
		{"conversation": [{"assistant": "a", "human": "q", "system": "s"}, {"assistant": "b", "human": "r"}]}	s:s<end>u:q<end>a:[[a<end>]]u:r<end>a:[[b<end>]]
		{"messages": [{"role": "User", "content": [{"type": "text", "text": "q"}, {"type": "input_text", "text": "?"}]}, {"role": "model", "content": "a", "tool_calls": null}]}	u:q?<end>a:[[a<end>]]
		{"messages": "[{\"role\": \"user\", \"content\": \"q\"}, {\"role\": \"assistant\", \"content\": \"a\"}]"}	u:q<end>a:[[a<end>]]
		{"messages": [{"role": "developer", "content": "s"}, {"role": "user", "content": "q"}, {"role": "assistant", "content": "a"}]}	s:s<end>u:q<end>a:[[a<end>]]
	END
}

@test "the layouts of Cohere, Gemini and Self-Instruct are read, and paths index lists" {
	begin
	expect_samples <<-'END'
		{"messages": [{"role": "User", "content": "q"}, {"role": "Chatbot", "content": "a"}]}	u:q<end>a:[[a<end>]]
		{"chat_history": [{"role": "USER", "message": "q"}, {"role": "CHATBOT", "message": "a"}]}	u:q<end>a:[[a<end>]]
		{"instruction": "q", "instances": [{"input": "c", "output": "a"}]}	u:q||c<end>a:[[a<end>]]
		{"systemInstruction": {"parts": [{"text": "s"}]}, "contents": [{"role": "user", "parts": [{"text": "q"}]}, {"role": "model", "parts": [{"text": "a"}]}]}	s:s<end>u:q<end>a:[[a<end>]]
	END
	run -1 ./dstrain init chats.jsonl
	assert_output --partial "has chat conversations in the field 'contents'"
	expect_messages 2 <<-'END'
		{"contents": [{"role": "user", "parts": [{"fileData": {"fileUri": "a.png"}}]}]}	a part of type 'fileData'
		{"contents": [{"role": "user", "parts": [{"text": null}]}]}	a part without the string 'text'
	END
	expect_messages 0 <<-'END'
		{"instruction": "q", "instances": [{"input": "c", "output": "a"}, {"output": "b"}]}	only the first of several 'instances'
	END
	assert_equal "$(sample --set data.assistant=instances.0.output)" 'u:q||c<end>a:[[a<end>]]'
	assert_equal "$(sample --set data.assistant=instances.1.output)" 'u:q<end>a:[[b<end>]]'
}

@test "tools and their calls are decoded, and encoded only for a template that needs a string" {
	local user='{"role": "user", "content": "q"}' call='{"name": "f", "arguments": "{\"x\": \"é\"}"}'
	local rest='u:q<end>a:[[f({"x": "é"})<end>]]' tool='{"type": "function", "function": {"name": "f"}};'

	begin
	expect_samples <<-END
		{"tools": "[{\"name\": \"f\", \"z\": null}]", "messages": [$user, {"role": "assistant", "content": null, "tool_calls": [{"function": $call}]}]}	{"name": "f"};$rest
		{"functions": [{"name": "f"}], "messages": [$user, {"role": "assistant", "function_call": $call}]}	$tool$rest
		{"tools": [], "messages": [$user, {"role": "assistant", "tool_calls": [$call]}]}	$rest
		{"conversations": [{"from": "human", "value": "q"}, {"from": "function_call", "value": "{\"name\": \"f\", \"arguments\": {\"x\": \"é\"}}"}, {"from": "observation", "value": "1"}]}	${rest}t:1<end>
	END
	for print in '{{ c.function.arguments }}' '{{ "" + c.function.arguments }}'; do
		template '{% for m in messages %}{{ m.role[0] }}:{{ m.content }}{% for c in m.tool_calls %}' \
			"{{ c.function.name }}($print){% endfor %}<end>{% endfor %}{{ 'a:' if add_generation_prompt }}"
		assert_equal "$(sample)" "${rest}t:1<end>"
	done
}

@test "arrays, indented objects, tables and Parquet are read, and errors name the record" {
	begin
	printf '[\r\n {"question": "q}\\"",\r\n  "answer": "a"},\r\n {"question": "r", "answer": "b"}\r\n]' >array.json
	printf '{\n "question": "q}\\"",\n "answer": "a"\n}\n{\n "question": "r", "answer": "b"}' >indented.json
	printf '\xef\xbb\xbfquestion;answer\n"q}""";a\nr;"b\n\nc"\n' | gzip >table.csv.gz
	printf 'Our questions\n\nquestion,answer\n"q}""",a\nr,"b, c\nd, e\nf, g"\n' >titled.csv
	for file in array.json indented.json table.csv.gz titled.csv; do
		assert_equal "$(sample --set data.train=$file 2>/dev/null)" 'u:q}"<end>a:[[a<end>]]'
		assert_equal "$(./dstrain check recipe.yaml --set data.train=$file --json | json 'it["data"]["samples"]')" 2
	done
	run -0 sample --set data.train=titled.csv
	refute_output --partial quote
	head -c -3 array.json >cut.json
	run -2 ./dstrain check recipe.yaml --set data.train=cut.json
	assert_output --partial "cut.json' is incomplete"
	echo '[{"question": "q", "answer": "a"}, {"question": "q"}]' >lacking.json
	run -2 ./dstrain check recipe.yaml --set data.train=lacking.json
	assert_output --partial "lacking.json: record 2: cannot tell which of 'question' is the answer"
}

@test "an array that spans many reads keeps every record" {
	begin
	python3 -c 'import json; print(json.dumps([{"prompt": "{" * 999, "completion": str(i)} for i in range(2500)], indent=1))' >long.json
	run -0 --separate-stderr ./dstrain check recipe.yaml --set data.train=long.json --set data.context=1024 --json
	assert_equal "$(json '[it["data"]["samples"], it["data"]["targets"]]' <<<"$output")" "2500 $((8890 + 2500))"
}

@test "conversations in Parquet lose the null fields of their structs" {
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no pandas and pyarrow from PyPI"
	begin
	"$python" - <<-'END'
		import pyarrow as pa, pyarrow.parquet as pq
		def chat(arguments):
		    call = {"function": {"name": "f", "arguments": arguments}}
		    return {"messages": [{"role": "user", "content": "q"}, {"role": "assistant", "tool_calls": [call]}]}
		pq.write_table(pa.Table.from_pylist([chat({"x": 1}), chat({"y": 2})]), "chats.parquet")
	END
	assert_equal "$(DSTRAIN_PYTHON=$python sample --set data.train=chats.parquet)" 'u:q<end>a:[[f({"x": 1})<end>]]'
}

@test "data.user and data.assistant assign the roles, and a run's tokens follow them" {
	begin
	echo '{"frage": "q", "text": {"body": "c"}, "choices": ["x", "y"], "antwort": "a", "label": false}' >chats.jsonl
	assert_equal "$(sample --set 'data.user=[text.body, frage, choices]' --set data.assistant=label)" \
		'u:c||q||x|y<end>a:[[False<end>]]'
	sed -i 's/, "label": false//' chats.jsonl
	run -0 sample --set 'data.user=[frage, contxt]' --set data.assistant=antwort
	assert_output --partial "has the field 'contxt'"
	run -2 ./dstrain check recipe.yaml --set data.user=frage --set data.assistant=anwort
	assert_output --regexp "has no training conversations: .*has the field 'anwort'"

	train --quiet --set data.user=frage --set data.assistant=antwort
	./dstrain resume run --quiet --set train.steps=4 --set data.user=choices --allow-changes
	assert_equal "$(find run/tokens -type f | wc -l)" 2
}

@test "unclear roles, other media, pairs and fractional weights are refused" {
	begin
	expect_messages 2 <<-'END'
		{"question": "q", "answer": "a", "solution": "b"}	each of 'answer', 'solution' could be the answer
		{"question": "q", "prompt": "p", "answer": "a"}	each of 'question', 'prompt' could be the question
		{"question": "q", "story": "It is a long story, which we must not lose on the way.", "answer": "!"}	the text in 'story' is unclear
		{"question": "q", "choices": ["a", "b"], "answer": 1}	the text in 'choices' is unclear
		{"question": "q", "answer": ["a", "b"]}	'answer' has 2 answers
		{"prompt": "q", "chosen": "a", "rejected": "b"}	it is a preference pair
		{"role": "user", "content": "q"}	it is a single message
		{"question": "q", "answer": "a", "images": ["a.png"]}	the field 'images', but only text
		{"messages": [{"role": "user", "content": [{"type": "image_url", "image_url": {}}]}]}	a part of type 'image_url'
		{"question": "q", "answer": "a", "tools": "[oops"}	'tools' is a string, but not valid JSON
		{"question": "q", "answer": "a", "tools": [1]}	'tools' must be a list of objects
		{"messages": [{"role": "user", "content": "q"}, {"role": "assistant", "content": "a", "weight": 0.1}]}	message 2: 'weight' is 0.1
	END
}

@test "answers that are marked as bad, or are missing, are skipped and counted" {
	begin
	cat >chats.jsonl <<-'END'
		{"prompt": "q", "completion": "bad", "label": false}
		{"question": "q", "answer": "bad", "weight": 0}
		{"question": "q", "answer": null}
		{"label": true, "messages": [{"role": "user", "content": "q"}, {"role": "assistant", "content": "bad", "train": false}, {"role": "user", "content": "r"}, {"role": "assistant", "content": "a"}]}
	END
	run -0 sample
	assert_line 'u:q<end>a:bad<end>u:r<end>a:[[a<end>]]'
	assert_output --partial "marked as bad or have the weight 0 (3 of 4 training records, first at $PWD/chats.jsonl:1)"
	assert_output --partial "question or answer is empty (1 of 4 training records, first at $PWD/chats.jsonl:3)"
	assert_equal "$(./dstrain check recipe.yaml --json 2>/dev/null | json 'it["data"]["samples"]')" 1
}

@test "whatever a template omits is reported, although its source names the field" {
	local user='{"role": "user", "content": "q"}' answer='"role": "assistant", "content": "a"'

	begin
	template '{# tools tool_calls reasoning_content "tool" #}{{ "!" if brief }}' \
		'{% for m in messages if m.role in ("user", "assistant") %}{{ m.role[0] }}:{{ m.content }}<end>{% endfor %}' \
		'{{ "a:" if add_generation_prompt }}'
	expect_messages 0 <<-END
		{"messages": [$user, {$answer, "reasoning": "r"}]}	omits the reasoning of answers (1 of 1 training records
		{"messages": [$user, {$answer, "plan": "r"}]}	omits the field 'plan' of messages
		{"messages": [$user, {$answer}], "tools": [{"name": "f"}]}	omits the definitions in 'tools'
		{"messages": [$user, {$answer}], "chat_template_kwargs": {"short": true}}	ignores the argument 'short'
		{"messages": [$user, {"role": "tool", "content": "1"}, {$answer}]}	omits messages of the role 'tool'
		{"messages": [$user, {$answer}], "system": "s"}	omits messages of the role 'system'
		{"question": "q", "answer": "a", "reasoning": "r"}	omits the reasoning of answers
		{"question": "q", "answer": "a<end>b"}	messages contain <end>
		{"prompt": "q", "completion": "a", "context": "c"}	ignoring the field 'context'
	END
	expect_messages 2 <<-END
		{"messages": [$user, {$answer, "tool_calls": [{"name": "f"}]}]}	omits a tool call in message 2
	END
	expect_samples <<-END
		{"messages": [$user, {$answer, "id": "7"}], "chat_template_kwargs": {"brief": true}}	!u:q<end>a:[[a<end>]]
		{"prompt": [$user, {$answer, "thinking": "r"}, $user], "completion": [{$answer}]}	u:q<end>a:a<end>u:q<end>a:[[a<end>]]
	END
}

@test "reasoning is trained even if the template removes it or opens it in the prompt" {
	local turns='{% for m in messages %}{{ m.role[0] }}:{{ m.content.split("</think>")[-1] }}<end>{% endfor %}'
	local inline='{"question": "q", "answer": "<think>\nr\n</think>\na"}'

	begin
	template "$turns" '{{ "a:" if add_generation_prompt }}'
	expect_samples <<<"$inline	u:q<end>a:[[<think>|r|</think>|a<end>]]"
	template "$turns" '{{ "a:<think>\n" if add_generation_prompt }}'
	expect_samples <<-END
		$inline	u:q<end>a:<think>|[[r|</think>|a<end>]]
		{"question": "q", "answer": [{"role": "assistant", "content": "a", "reasoning_content": "r"}]}	u:q<end>a:<think>|[[r|</think>||a<end>]]
		{"question": "q", "answer": "a"}	u:q<end>a:<think>|[[|</think>||a<end>]]
	END
	template "$turns" '{{ "a:<think></think>" if add_generation_prompt }}'
	expect_messages 0 <<<"$inline	omits the reasoning of answers"
}

@test "a system prompt that the template moves to the last question is kept" {
	begin
	template '{% for m in messages if m.role != "system" %}{{ m.role[0] }}:' \
		'{{ messages[0].content if loop.last and m.role == "user" and messages[0].role == "system" }}' \
		'{{ m.content }}<end>{% endfor %}{{ "a:" if add_generation_prompt }}'
	expect_samples <<<'{"system": "s", "question": "q", "answer": "a"}	u:sq<end>a:[[a<end>]]'
}

@test "init writes the roles, shows a sample, and applies the template to completions" {
	begin
	with_model
	printf '{"response": "a%s", "instruction": "q", "context": "%s", "category": "x"}\n' 1 '' 2 c >dolly.jsonl
	run -0 ./dstrain init dolly.jsonl --model llama
	assert_line "fields left out: category"
	assert_line --regexp '^    u:q<end>a:\[\[a1'
	assert_output --partial "too few records to hold any out"
	grep -qF 'user: [instruction, context]' dolly.yaml

	printf 'Question\tAnswer\t\nq\ta\tstray\n' >excel.txt
	run -0 ./dstrain init excel.txt --model llama
	assert_line "fields left out: column 3"

	printf 'prompt\tcompletion\nq\ta\n' >pairs.txt
	run -0 ./dstrain init pairs.txt --model llama
	assert_line --regexp '^    u:q<end>a:\[\[a'
	printf 'prompt,completion\n<|user|>q,a\n' >rendered.csv
	run -0 ./dstrain init rendered.csv --model llama
	assert_line --regexp '^    .*<\|user\|>q\[\[a'
}

@test "init lets the model memorise only files that are too small to test on" {
	begin
	with_model
	for count in 39 40; do
		seq "$count" | sed 's/.*/{"question": "q&", "answer": "a"}/' >"$count.jsonl"
		./dstrain init "$count.jsonl" --model llama
	done
	assert_regex "$(<39.yaml)" 'test_share: 0 .*epochs: 10 .*lr: 1e-3'
	assert_regex "$(<40.yaml)" 'test_share: 0.05 .*epochs: 2 .*lr: 2e-4'
}

@test "init takes records for documents only if none of their fields may be an answer" {
	begin
	with_model
	seq 100 | sed 's/.*/{"id": &, "title": "Number &", "text": "This is the whole text of the document number &."}/' >documents.jsonl
	./dstrain init documents.jsonl --model llama
	grep -q 'format: text' documents.yaml
	while IFS='|' read -r name text message; do
		printf '%b\n' "$text" >"$name"
		run -1 ./dstrain init "$name" --model llama
		assert_output --partial "$message"
	done <<-'END'
		german.jsonl|{"frage": "In welchem Regal steht der erste Band der Reihe?", "antwort": "Drei."}|assign the roles
		labelled.jsonl|{"text": "A text that is long enough to be a document by itself.", "label": "x"}|assign the roles
		broken.jsonl|oops|broken.jsonl:1: expected a JSON object
		table.csv|The question,The answer\na,b|assign the roles
	END
	./dstrain init german.jsonl --model llama --set data.user=frage --set data.assistant=antwort
	./dstrain check german.yaml | grep -qF 'a:[[Drei.'
}

@test "init writes a script for preference pairs and for other architectures" {
	begin
	with_model
	seq 40 | sed 's/.*/{"prompt": "q&", "chosen": "a", "rejected": "b"}/' >pairs.jsonl
	run -0 ./dstrain init pairs.jsonl --model llama
	assert_output --partial "because the records are preference pairs"
	assert_equal "$(head -n 1 pairs-script/test.jsonl | json '[it[k][0]["content"] for k in it]')" "q20 a b"
	assert_equal "$(wc -l <pairs-script/train.jsonl)" 38
	grep -q trl pairs-script/requirements.txt
	cmp pairs-script/finetune.py "$REPO/cmd/init/finetune.py"
	rm pairs.yaml
	run -1 ./dstrain init pairs.jsonl --model llama
	assert_output --partial "'pairs-script' already exists"
	./dstrain init pairs.jsonl --model llama --set data.assistant=chosen
	grep -q 'format: chat' pairs.yaml

	sed -i 's/"llama"/"mamba"/' llama/config.json
	printf 'question,answer,label\nq,a,true\nr,b,false\n' >qa.csv
	run -1 ./dstrain init qa.csv --model llama --set train.epochs=1
	assert [ ! -e qa-script ]
	run -0 ./dstrain init qa.csv --model llama --set data.template=model/chat_template.jinja
	cmp {model,qa-script}/chat_template.jinja
	assert_output --regexp "marked as bad.*because .*'mamba'"
	assert_equal "$(json '[m["content"] for m in it["messages"]]' <qa-script/train.jsonl)" "q a"
	seq 2000 >numbers.txt
	./dstrain init numbers.txt --model llama
	python3 -c 'import json, sys; print(end="".join(json.loads(line)["text"] for line in sys.stdin))' \
		<numbers-script/train.jsonl | cmp - numbers.txt
}

@test "a script gets all the files that --set lists, and no template of an earlier init" {
	begin
	with_model
	for name in a b c d; do
		echo '{"prompt": "'$name'", "chosen": "x", "rejected": "y"}' >$name.jsonl
	done
	./dstrain init --model llama -o pairs.yaml --set data.template=model/chat_template.jinja \
		--set 'data.train=[a.jsonl, b.jsonl]' --set 'data.test=[c.jsonl, d.jsonl]'
	assert_equal "$(grep -oh '"[a-d]"' pairs-script/{train,test}.jsonl | xargs)" "a b c d"
	run -0 ./dstrain init a.jsonl --model llama -o pairs.yaml --force
	assert_output --partial "chat_template.jinja.old"
	assert [ ! -e pairs-script/chat_template.jinja ]
	cmp model/chat_template.jinja pairs-script/chat_template.jinja.old
}
