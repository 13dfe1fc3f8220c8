#!/usr/bin/env bats
# bats file_tags=long
# recipes/scripts/: each trains on two ranks, and its script alone. PYTHON=... tries them with packages of its own; those
# that it lacks are played.

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	scripts=$(realpath "$REPO/recipes/scripts")
	module=$(realpath "$REPO/runtime/script")
	python=${PYTHON:-/usr/bin/python3}
	"$python" -c 'import transformers, peft' 2>no ||
		export PYTHONPATH=$REPO/tests/fixtures/scripts/packages:$PYTHONPATH
}

trains() { # NAME STEPS
	./dstrain run "$scripts/$1.yaml" --run-dir run --quiet --set model.python="$python" --set train.steps="$2"
	run -0 tail -n 1 run/metrics.jsonl
	assert_output --partial "\"kind\":\"eval\",\"step\":$2,"
}

@test "fashion-mnist" {
	trains fashion-mnist 60
	assert_output --regexp '"accuracy":0[.][78]'
}

@test "distilgpt2" {
	trains distilgpt2 12
	grep -q "You may" run/logs/rank-0.log
}

@test "lora trains few parameters, and sends no others" {
	trains lora 12
	python3 - run/metrics.jsonl run/checkpoints/step-12/model.safetensors <<-'END'
	import json, os, sys
	step = json.loads(open(sys.argv[1]).readline())
	assert step["payload_sent"] < 2 * os.path.getsize(sys.argv[2]) < 2e6, step
	END
}

@test "distilgpt2 and lora train alone" {
	run env PYTHONPATH="$module:$PYTHONPATH" DSTRAIN_BATCH=8 DSTRAIN_STEPS=2 "$python" -c 'import runpy, sys
for script in sys.argv[1:]: runpy.run_path(script)' "$scripts/distilgpt2.py" "$scripts/lora.py"
	assert_success
	assert_equal "$(grep -c "step 2: loss" <<<"$output")" 2
	assert_equal "$(grep -c "test loss" <<<"$output")" 2
}

# Tests the packaging only.
# bats test_tags=extended
@test "pip installs the module from a git URL, with types" {
	/usr/bin/python3 -m venv --system-site-packages --without-pip env # pip runs from its wheel
	mkdir -p clone/runtime && cp -r "$module" clone/runtime/script
	git -C clone init -q && git -C clone add . && git -C clone -c user.name=a -c user.email=a@b commit -qm all
	# Debian's hatchling, not PyPI's
	env/bin/python "$(echo /usr/share/python-wheels/pip-*.whl)/pip" install -q --no-index --no-build-isolation \
		"git+file://$PWD/clone#subdirectory=runtime/script"
	run -0 env/bin/python -c 'from importlib.metadata import version; print(version("dstrain"))'
	assert_output "$(./dstrain --version | awk 'NR == 1 { print $2 }')"
	cd env
	run env DSTRAIN_STEPS=20 bin/python "$scripts/fashion-mnist.py"
	assert_success
	assert_output --partial "step 20: loss"
	assert_output --partial "test loss"
	echo 'import dstrain; dstrain.attach()' >wrong.py
	printf '[mypy]\n[mypy-torch.*]\nfollow_imports = skip\n' >mypy.ini # half a minute of its own types
	run -1 "$REPO/build/pytorch/venv-pinned/bin/python" -m mypy --python-executable bin/python wrong.py
	assert_output --partial 'wrong.py:1: error: Missing positional arguments "model", "optimizer" in call to "attach"'
}
