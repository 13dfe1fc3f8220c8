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
