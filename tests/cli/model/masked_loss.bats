#!/usr/bin/env bats
# Only completions are trained and scored, and their loss is the mean over the targets of the global
# batch, as with PyTorch's ignore_index.
# bats file_tags=long

bats_require_minimum_version 1.5.0
load ../../support/dstrain
load ../../support/lean

helper=$REPO/tests/reference/masked_loss.py

setup_file() {
	lean_torch
}

# Seven samples give batches of five and two, so that some ranks have no targets.
recipe() { # MODEL
	cat >recipe.yaml <<-END
		data: {format: chat, train: train.jsonl, test: test.jsonl, tokenizer: tokenizer.json, context: 150}
		model: $1
		train: {epochs: 2, batch: 5, device: cpu, optimizer: {name: sgd, lr: 0.5, momentum: 0}}
	END
}

llama() { # NAME TIE
	recipe "{preset: llama, layers: 1, width: 8, heads: 1, mlp_width: 12, vocabulary: 260, tie: $2, init_from: $1.safetensors}"
}

@test "losses, updates, perplexity and token counts equal PyTorch's on 1, 2 and 5 ranks" {
	"$helper" write
	llama tied yes
	train --quiet --run-dir tied-1 --hosts local:1
	train --quiet --run-dir tied-2 --hosts local:2 --set train.micro_batch=2 --set train.recompute=yes
	train --quiet --run-dir tied-5 --hosts local:5
	train --quiet --run-dir tied-shares --hosts local:2 --set train.share=measured
	train --quiet --run-dir tied-coded --hosts local:4 --set sync=coded_reduce --set sync.fanout=3
	train --quiet --run-dir tied-resumed --hosts local:2 --set train.steps=3
	./dstrain resume tied-resumed --quiet --hosts local:3 --set train.steps=4
	llama untied no
	train --quiet --run-dir untied-2 --hosts local:2 --set train.micro_batch=1
	./dstrain eval untied-2 --json >untied-2.json
	# Listed layers compute the logits of all positions.
	recipe '{layers: [{layer: embedding, name: in, width: 8}, {layer: linear, name: out, bias: no}], init_from: bigram.safetensors}'
	train --quiet --run-dir bigram-2 --hosts local:2 --set train.micro_batch=2
	"$helper" check tied-{1,2,5,shares,coded,resumed} untied-2 bigram-2
}

@test "averaging weights after each step weights the ranks by their targets" {
	"$helper" write
	llama tied yes
	train --quiet --run-dir tied-local --hosts local:7 --set train.batch=7 --set train.epochs=4 \
		--set sync=local_sgd --set sync.period=1
	"$helper" check tied-local
}

@test "the progress, the summary, eval and the report show perplexity and tokens per second" {
	"$helper" write
	llama tied yes
	run -0 train --hosts local:2 --set data.shard=by_label
	grep -Eq 'epoch 2/2: loss .*, perplexity [0-9.]+, .* [0-9.]+ samples/s, [0-9]+ tokens/s$' run/logs/orchestrator.log
	assert_line --regexp '^trained .* samples/s, [0-9]+ tokens/s$'
	assert_line --regexp '^perplexity +[0-9.]+ \(before training: [0-9.]+\)$'
	run -0 ./dstrain eval run
	assert_line --regexp '^perplexity +[0-9.]+$'
	./dstrain report run -o report.html
	grep -Eq '<dt>Perplexity</dt><dd[^>]*>[0-9]' report.html
}

@test "check counts the tokens that a run computes, with padding and evaluations" {
	"$helper" write
	for length in 4 9 19 300; do
		printf '{"prompt": "ab", "completion": "%0*d"}\n' "$length" 0
	done | tee train.jsonl >test.jsonl
	llama tied yes
	estimate() { # [FLAGS]
		./dstrain check recipe.yaml --json --set train.batch=4 "$@" | python3 -c 'if True:
			import json, sys
			e = json.load(sys.stdin)["estimate"]
			assert e["seconds"] > 0 and e["flops"] > 0 and e["flops_per_s"] > 0, e
			print(e["steps"], e["tokens"], e["evaluations"], e["test_tokens"])'
	}
	# The inputs have 6, 11, 21 and 150 tokens.
	assert_equal "$(estimate --set train.micro_batch=1)" "2 376 3 188"
	assert_equal "$(estimate --set train.eval_every=0)" "2 1200 2 600"
	assert_equal "$(estimate --hosts local:4 --set train.steps=3000 --set train.eval_steps=7)" "3000 564000 430 188"
	run -0 ./dstrain check recipe.yaml --set train.batch=4
	assert_line --regexp '^whole run: 1200 tokens in 2 steps, and 3 evaluations of 600 tokens: .*FLOP$'
	assert_line --regexp "^estimated duration: .* at this machine's .*FLOP/s$"
}

on_gpus() { # COMMAND...
	GPU_NUMBER=3 LD_LIBRARY_PATH=$("$REPO/tests/gpu/played") "$@"
}

@test "GPT-2 trains on 3 GPUs as on the CPU, resumes on the other device, and generates text" {
	local cuda=(--set train.device=cuda --set train.precision=float32)

	"$helper" write
	recipe "{preset: gpt, layers: 1, width: 8, heads: 2, positions: 160, dropout: 0.1}"
	train --quiet --run-dir cpu --hosts local:1
	on_gpus train --run-dir gpus --hosts local:3 "${cuda[@]}" --set train.micro_batch=1 2>said
	grep -q "3 of 3 ranks compute on GPUs" said
	train --quiet --run-dir moved --hosts local:2 --set train.steps=1
	on_gpus ./dstrain resume moved --quiet --hosts local:3 "${cuda[@]}" --set train.steps=4
	on_gpus ./dstrain eval gpus --json >eval.json
	python3 - <<-'END'
		import json, math
		def scores(run):
		    rows = [json.loads(line) for line in open(run + "/metrics.jsonl")]
		    rows = [row for row in rows if row["kind"] == "step"]
		    final = json.load(open(run + "/result.json"))["model"]
		    tokens = [row["tokens_per_s"] * row["step_s"] for row in rows]
		    steps = [row[key] for row in rows for key in ("loss", "epoch_targets")]
		    return [*steps, *tokens, final["accuracy"], final["perplexity"]]
		wanted = scores("cpu")
		assert len(wanted) == 14
		for run in "gpus", "moved":
		    for a, b in zip(scores(run), wanted, strict=True):
		        assert math.isclose(a, b, rel_tol=1e-4), (run, a, b)
		assert math.isclose(json.load(open("eval.json"))["perplexity"], wanted[-1], rel_tol=1e-4)
	END
	./dstrain sample cpu --prompt abc --tokens 5 >cpu.txt
	on_gpus ./dstrain sample gpus --prompt abc --tokens 5 >gpus.txt 2>said
	cmp cpu.txt gpus.txt
	grep -q "using the CPU: this model cannot generate text on a GPU" said
}

@test "Llama and listed layers on GPUs give PyTorch's losses, updates and token counts" {
	local cuda=(--quiet --set train.device=cuda --set train.precision=float32)

	"$helper" write
	llama tied yes
	on_gpus train "${cuda[@]}" --run-dir tied-3 --hosts local:3 --set train.recompute=yes
	llama untied no
	on_gpus train "${cuda[@]}" --run-dir untied-2 --hosts local:2 --set train.micro_batch=2
	recipe '{layers: [{layer: embedding, name: in, width: 8}, {layer: linear, name: out, bias: no}], init_from: bigram.safetensors}'
	on_gpus train "${cuda[@]}" --run-dir bigram-1 --hosts local:1 --set train.micro_batch=2
	"$helper" check tied-3 untied-2 bigram-1
}
