#!/usr/bin/env bats
# dstrain export: onnxruntime answers as `dstrain predict` does, from what is in the data's files.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

reader() { # the Python with onnxruntime; without a network it may be missing
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no onnxruntime from PyPI"
}

# A trained model, its file of ONNX, and its answers for new samples; the training data are gone.
model() { # NAME DATA MODEL SAMPLES [FLAGS]
	printf 'name: %s\ndata: {%s}\nmodel: %s\ntrain: {epochs: 2, batch: 8}\n' "$1" "$2" "$3" >"$1.yaml"
	./dstrain run "$1.yaml" --quiet
	rm ./*.train.*
	./dstrain export "$1" -o "$1.onnx"
	./dstrain predict "$1" "${@:4}" >"$1.csv"
}

@test "tables and images are scaled within the model, and outputs have their names and units" {
	reader
	"$python" - <<-'END'
		import numpy as np
		random = np.random.default_rng(1)
		with open("new.csv", "w") as file:
		    print("area,town,year,price", file=file)
		    for area, town, year in zip(random.uniform(20, 120, 60), random.integers(3, size=60), random.integers(1950, 2020, 60)):
		        print(f"{area:.3f},{'abc'[town]},{year},{area * 3000 + town * 20000:.0f}", file=file)
		np.save("x.npy", random.integers(256, size=(40, 3, 12, 12), dtype=np.uint8))
		np.save("y.train.npy", np.arange(40) % 4)
	END
	cp x.npy x.train.npy
	model images 'format: npy, train: {x: x.train.npy, y: y.train.npy}, standardise: yes' \
		'{layers: [{layer: conv2d, channels: 4}, relu, max_pool2d, flatten, linear]}' x.npy --probabilities
	cp new.csv houses.train.csv
	model houses 'format: csv, train: houses.train.csv, task: regress, categorical: town' \
		'{preset: mlp, hidden: [6]}' new.csv
	"$python" - <<-'END'
		import csv, json
		import numpy as np, onnxruntime

		def load(name):
		    session = onnxruntime.InferenceSession(name + ".onnx")
		    return session, session.get_modelmeta().custom_metadata_map, list(csv.DictReader(open(name + ".csv")))

		session, about, wanted = load("houses")
		inputs = json.loads(about["schema"])["inputs"]
		x = [[row[i["column"]] == i["word"] if "word" in i else float(row[i["column"]]) for i in inputs]
		     for row in csv.DictReader(open("new.csv"))]
		[y] = session.run(["prediction"], {"input": np.array(x, np.float32)})
		assert np.allclose(y[:, 0], [float(row["prediction"]) for row in wanted], rtol=1e-5), (y, wanted)

		session, about, wanted = load("images")
		[p] = session.run(["probabilities"], {"input": np.load("x.npy").astype(np.float32)})
		classes = json.loads(about["classes"])
		assert [classes[i] for i in p.argmax(1)] == [float(row["prediction"]) for row in wanted]
		assert np.allclose(p, [[float(row[f"probability_{c:g}"]) for c in classes] for row in wanted], atol=1e-5)
	END
}

@test "a model of a program's own is refused, and no file is replaced by chance" {
	train --quiet
	touch model.onnx
	run ./dstrain export run
	assert_failure 1
	assert_output --partial "'model.onnx' already exists; to overwrite it, pass -o model.onnx"
	[ ! -s model.onnx ]
	./dstrain run --launch --run-dir other --quiet -H local:1 -- true
	run ./dstrain export other/recipe.yaml --recipe other/recipe.yaml -o other.onnx
	assert_failure 1
	assert_output --partial "program 'true'"
	[ ! -e other.onnx ]
}

@test "--format overrides the extension, and an unknown extension gets a warning" {
	train --quiet
	run -0 ./dstrain export run -o m.pt
	assert_line --partial "warning: 'm.pt' is an ONNX file; name it *.onnx, or *.safetensors"
	for flags in "-o m.onnx" "-o m.safetensors" "--format onnx -o onnx.bin" "--format safetensors"; do
		# shellcheck disable=SC2086 # several words
		run -0 ./dstrain export run $flags
		refute_output --partial warning
	done
	cmp m.onnx m.pt
	cmp m.onnx onnx.bin
	cmp m.safetensors model.safetensors
	refute cmp -s m.onnx m.safetensors
}

@test "columns that were constant in training do not affect an exported model" {
	reader
	{ echo day,x,form,y && seq 24 | sed 's/.*/20260131,&,v1,&/'; } >days.train.csv
	printf 'day,x,form\n20260131,5,v1\n' >new.csv
	model days 'format: csv, train: days.train.csv, task: regress, categorical: form' mlp new.csv
	"$python" - <<-'END'
		import numpy as np, onnxruntime
		x = np.array([[20260131, 5, 1], [-1e18, 5, 0]], np.float32)
		[y] = onnxruntime.InferenceSession("days.onnx").run(["prediction"], {"input": x})
		assert np.allclose(y, np.loadtxt("days.csv", skiprows=1), rtol=1e-4), y
	END
}
