#!/usr/bin/env bats
# Text that spaces do not divide into recurring words is split into character n-grams.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

# Writes random strings over an alphabet, each of which contains the motif of its class.
motifs() { # FILE ROWS ALPHABET MOTIF MOTIF
	python3 - "$@" <<-'END'
		import random, sys
		path, rows, alphabet, *motifs = sys.argv[1:]
		random.seed(path)
		def noise(): return "".join(random.choices(alphabet, k=random.randint(8, 16)))
		with open(path, "w", encoding="utf-8") as out:
		    print("text,label", file=out)
		    for i in range(int(rows)):
		        print(noise() + motifs[i % 2] + noise(), "ab"[i % 2], sep=",", file=out)
	END
}

@test "init chooses n-grams for Thai, DNA and codes, and eval and predict agree" {
	local case name

	for case in "thai กงนมยลา ดีมาก แย่จัง" "dna ACGT TATAATAT GGCGCCGG" "code AKZ0123456789 -X/ -Y/"; do
		read -ra case <<<"$case"
		name=${case[0]}
		motifs "$name.csv" 300 "${case[@]:1}"
		motifs new.csv 50 "${case[@]:1}"
		./dstrain init "$name.csv"
		assert grep -q '^  ngrams: [2-6] ' "$name.yaml"
		./dstrain run "$name.yaml" --quiet
		run -0 ./dstrain eval "$name" --data new.csv
		assert_line --regexp '^accuracy +100'
		run -0 --separate-stderr ./dstrain predict "$name" new.csv
		assert_equal "$(cut -d , -f 1 <<<"$output" | tail -n +2)" "$(cut -d , -f 2 new.csv | tail -n +2)"
	done
}

@test "with other features, DNA is text, and file names and people's names get no n-grams" {
	motifs dna.csv 300 ACGT TATAATAT GGCGCCGG
	awk -F , '{ print (NR > 1 ? $2 "_" NR ".wav," NR * 7 % 31 : "file,x") "," $0 }' dna.csv >mixed.csv
	run -0 ./dstrain init mixed.csv --output -
	assert_line --regexp '^  text: \[text\] '
	assert_line --regexp '^  omit: \[file\] '
	assert_line --regexp '^  ngrams: '
	sed -E '2,$s/([ACGT]{7})/\1 /g' mixed.csv >names.csv
	run -0 ./dstrain init names.csv --output -
	assert_line --regexp '^  text: \[text\] '
	refute_line --regexp '^  ngrams: '
}

@test "the model file describes its n-grams well enough to compute its predictions" {
	printf 'text,label\nAbab  É,x\nbac,y\nabÉ,x\nq,y\n' >few.csv
	echo 'name: few
data: {format: csv, train: few.csv, header: yes, text: text, ngrams: 2, normalise: yes, min_frequency: 2}
model: softmax
train: {epochs: 3, batch: 4}' >few.yaml
	./dstrain run few.yaml --quiet
	./dstrain predict few few.csv --json >predicted
	python3 - runs/few/checkpoints/step-3/model.safetensors <<-'END'
		import collections, json, math, struct, sys
		data = open(sys.argv[1], "rb").read()
		start = 8 + int.from_bytes(data[:8], "little")
		header = json.loads(data[8:start])
		schema = json.loads(header.pop("__metadata__")["schema"])
		bias, weight = (struct.unpack_from(f"<{math.prod(a['shape'])}f", data, start + a["data_offsets"][0])
		                for _, a in sorted(header.items()))
		assert schema["ngrams"] == 2 and schema["normalise"]
		rows = [collections.Counter(t[i:i + n] for n in (1, 2) for i in range(len(t) - n + 1))
		        for t in (" abab é ", " bac ", " abé ", " q ")]
		terms = [i["word"] for i in schema["inputs"]]
		assert set(terms) == {t for t, n in sum(rows, collections.Counter()).items() if n > 1}, terms
		for row, line in zip(rows, open("predicted"), strict=True):
		    x = [1 + math.log(row[t]) if row[t] else 0 for t in terms]
		    p = [math.exp(b + sum(w * v for w, v in zip(weight[c * len(x):], x)) / math.hypot(*x))
		         for c, b in enumerate(bias)]
		    assert abs(max(p) / sum(p) - json.loads(line)["probability"]) < 1e-4, line
	END
}
