# Files that a recipe in recipes/ names, but Debian does not have: small ones of the same format.
# shellcheck shell=bash

recipe_files() { # in the current directory
	mkdir gpt2
	touch gpt2/model.safetensors
	printf 'to be or not to be\n%.0s' {1..3000} >my.txt
	python3 - <<-'END'
	import json
	seen = [b for b in range(256) if 32 < b < 127 or (b > 160 and b != 173)]
	hidden = [b for b in range(256) if b not in seen]
	letters = [chr(b) for b in seen] + [chr(256 + i) for i in range(len(hidden))]
	words = {word: i for i, word in enumerate([*letters, "be"])}
	with open("gpt2/tokenizer.json", "w") as out:
	    json.dump({"pre_tokenizer": {"type": "ByteLevel"}, "model": {"vocab": words, "merges": [["b", "e"]]},
	               "added_tokens": [{"id": 50256, "content": "<|endoftext|>"}]}, out)
	END
}

# A tokenizer with one token for each byte, and a chat template, in model/; 23 conversations; a recipe.
chat_files() { # in the current directory
	export DSTRAIN_PYTHON=/usr/bin/python3
	mkdir model
	"$DSTRAIN_PYTHON" - <<-'END'
	import json
	seen = [b for b in range(256) if 32 < b < 127 or (b > 160 and b != 173)]
	hidden = [b for b in range(256) if b not in seen]
	words = {chr(b): b for b in seen} | {chr(256 + i): b for i, b in enumerate(hidden)}
	json.dump({"pre_tokenizer": {"type": "ByteLevel", "add_prefix_space": False},
	           "model": {"type": "BPE", "vocab": words | {chr(256 + 32) + "Z": 258}, "merges": [[chr(256 + 32), "Z"]]},
	           "added_tokens": [{"id": 256, "content": "<s>", "special": True},
	                            {"id": 257, "content": "<end>", "special": True}]}, open("model/tokenizer.json", "w"))
	template = """{{ bos_token }}{% for m in messages %}
	{{ m.role[0] }}: {{ m.content }}{{ eos_token }}
	  {% endfor %}
	{% if add_generation_prompt %}a: {% endif %}"""
	json.dump({"chat_template": template, "bos_token": {"content": "<s>"}, "eos_token": "<end>"},
	          open("model/tokenizer_config.json", "w"))
	with open("chats.jsonl", "w") as out:
	    for i in range(23):
	        turns = [f"{i}?", "yes" * (1 + i % 3), "why?", "so"][:2 + i % 2 * 2]
	        print(json.dumps({"messages": [{"role": ("user", "assistant")[k % 2], "content": text}
	                                       for k, text in enumerate(turns)]}), file=out)
	END
	cat >recipe.yaml <<-'END'
	data: {format: chat, train: chats.jsonl, context: 63, tokenizer: model/tokenizer.json}
	model: {preset: gpt, layers: 1, width: 8, heads: 2}
	train: {steps: 3, batch: 5, optimizer: {name: adamw, lr: 0.01}}
	END
}
