#!/usr/bin/env bats
# Python environments on this machine; tests/cluster/environment_hosts.bats covers other hosts.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # the ranks expand single quotes; names of dstrain.bash

load ../../support/dstrain
load ../../support/environment

setup_file() {
	index_up 127.0.0.1
}

teardown_file() {
	index_down
}

setup() {
	dstrain_setup
	export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
	mkdir program
}

launch() { # [FLAGS] -- COMMAND...
	rm -rf run
	./dstrain run --launch --hosts local:2 --run-dir run --set launch.directory=program --set environment=auto "$@"
}

environments() {
	find "$XDG_CACHE_HOME/dstrain/environments" -name pyvenv.cfg | wc -l
}

@test "python, console scripts and shell wrappers use the environment, which is built once" {
	echo alpha >program/requirements.txt
	printf '[tool.ruff]\nline-length = 100\n' >program/pyproject.toml
	run launch -- sh -c 'echo "$(alpha) $(python -c "import beta; print(beta.VERSION)")"'
	assert_success
	assert_output --partial "local: building the environment for Python 3."
	assert_equal "$(last_lines)" $'alpha 2.0 1.0\nalpha 2.0 1.0'
	assert grep -q 'sha256 = ' run/environment/pylock.toml
	requests=$(wc -l <"$BATS_FILE_TMPDIR/index.log")
	run launch -- alpha
	assert_success
	refute_output --regexp 'building|resolving'
	assert_equal "$(wc -l <"$BATS_FILE_TMPDIR/index.log")" "$requests"
	assert_equal "$(environments)" 1
}

@test "only the command form builds an environment by default" {
	echo alpha >program/requirements.txt
	cd program
	run -0 ../dstrain run --dry-run --json -- python train.py
	assert_equal "$(grep -v ^dstrain: <<<"$output" | json 'it["environment"]["packages"]')" "alpha 2.0 beta 1.0"
	run -0 ../dstrain run --dry-run -- python train.py
	assert_line "  alpha 2.0"
	assert_output --partial "requirements.txt' does not require PyTorch"
	touch train.py
	echo 'model: {script: train.py}' >script.yaml
	for words in "--launch -- python train.py" script.yaml "--set environment=none -- python train.py" \
		"-- /usr/bin/python3 train.py" "-- uv run train.py"; do
		# shellcheck disable=SC2086 # a list of words
		run ../dstrain run --dry-run $words
		assert_success
		refute_output --partial alpha
	done
	assert_equal "$(environments)" 0
}

@test "a requirement for dstrain's wheel is neither resolved nor sent" {
	for wheel in 'dstrain[all]==0.3.0' 'dstrain @ file:///absent/dstrain-0.3.0-py3-none-manylinux_2_34_x86_64.whl'; do
		printf '%s\n' alpha "$wheel" >program/requirements.txt
		run -0 launch --dry-run -- alpha
		assert_line "  alpha 2.0"
		refute_line --regexp '^  dstrain'
	done
}

@test "a resumed run keeps its lock, unless changes are allowed" {
	echo 'alpha==1.0' >program/requirements.txt
	run launch -- sh -c 'alpha; exit 1'
	assert_failure 1
	echo 'alpha==2.0' >program/requirements.txt
	rm -r cache
	run -1 ./dstrain resume run
	assert_output --partial "the run keeps its locked packages, without your changes to"
	refute_output --partial "alpha 2.0"
	assert_output --partial "alpha 1.0"
	run -1 ./dstrain resume run --allow-changes
	assert_output --partial "alpha 2.0"
}

@test "an activated environment that satisfies the requirements is used as it is" {
	uv venv -q mine
	uv pip install -q --python mine --default-index "http://$INDEX/open" alpha==1.0
	echo alpha >program/requirements.txt
	PATH=$PWD/mine/bin:$PATH run launch -- alpha
	assert_success
	assert_output --partial "'$PWD/mine/bin/python' already satisfies"
	assert_equal "$(last_lines)" $'alpha 1.0\nalpha 1.0'
	assert [ ! -e cache/dstrain/environments ]
	PATH=$PWD/mine/bin:$PATH run -0 launch --hosts local,other --dry-run -- alpha
	assert_line "  alpha 1.0" # other hosts get the same version
	echo 'alpha>1' >program/requirements.txt
	PATH=$PWD/mine/bin:$PATH launch -- alpha
	assert_equal "$(last_lines)" $'alpha 2.0\nalpha 2.0'
}

@test "a project is installed from pyproject.toml or uv.lock, and editing it needs no new environment" {
	project program mine first alpha
	launch -- sh -c 'echo "$(mine) $(alpha)"'
	assert_equal "$(last_lines)" $'first alpha 2.0\nfirst alpha 2.0'
	project program mine second alpha
	launch -- mine
	assert_equal "$(last_lines)" $'second\nsecond'
	assert_equal "$(environments)" 1
	uv sync -q --project program --default-index "http://$INDEX/open" && rm program/uv.lock
	run -0 launch -- mine
	assert_output --partial "/program/.venv/bin/python' already satisfies"
	uv pip uninstall -q --python program/.venv mine
	run launch -- mine
	assert_success
	refute_output --partial "already satisfies"
	uv lock -q --project program --default-index "http://$INDEX/open" --upgrade-package alpha==1.0
	launch -- sh -c 'echo "$(mine) $(alpha)"'
	assert_equal "$(last_lines)" $'second alpha 1.0\nsecond alpha 1.0'
}

@test "a member of a workspace uses the root's lock and its siblings, unless it is excluded" {
	project packages/train train first alpha
	project packages/near near sibling
	project packages/other other unused slow
	sed -i 's/"alpha"/&, "near"/' packages/train/pyproject.toml
	cat >pyproject.toml <<-'END'
		[tool.uv]
		sources.near = { workspace = true }
		[tool.uv.workspace]
		members = [ # not "program"]
			'./packages/*',
		]
	END
	member=(--hosts local --set launch.directory=packages/train)
	launch "${member[@]}" -- sh -c 'echo "$(train) $(near) $(alpha)"'
	assert_equal "$(last_lines)" "first sibling alpha 2.0"
	uv lock -q --default-index "http://$INDEX/open" --upgrade-package alpha==1.0
	launch "${member[@]}" -- sh -c 'echo "$(train) $(near) $(alpha) $(command -v slow other)."'
	assert_equal "$(last_lines)" "first sibling alpha 1.0 ."
	project packages/train train first alpha
	echo 'exclude = ["*n"]' >>pyproject.toml
	run -0 launch "${member[@]}" --dry-run -- true
	assert_line "  alpha 2.0"
}

@test "other build settings need another environment" {
	printf 'alpha==1.0\nkernels\n' >program/requirements.txt
	echo 'extra-build-dependencies.kernels = ["alpha"]' >program/uv.toml
	launch --hosts local -- kernels
	assert_equal "$(last_lines)" "2.0 - -"
	printf 'no-build-isolation = true\nconfig-settings.mode = "fast"\n' >program/uv.toml
	launch --hosts local -- kernels
	assert_equal "$(last_lines)" "1.0 - fast"
}

@test "an extra index hides later ones, and the error says how to search them all" {
	printf -- '--extra-index-url http://%s/stale\nalpha>=2\n' "$INDEX" >program/requirements.txt
	run -1 launch --dry-run -- true
	assert_output --regexp "cannot resolve .*alpha>=2.* export UV_INDEX_STRATEGY=unsafe-best-match"
	refute_output --partial --index-strategy
	UV_INDEX_STRATEGY=unsafe-best-match run -0 launch --dry-run -- true
	assert_line "  alpha 2.0"
}

@test "an old uv is replaced, and the environment takes precedence over DSTRAIN_PYTHON" {
	old_uv mock
	cat >mock/python3 <<-END
		#!/bin/sh
		[ "\$2" = pip ] || exec /usr/bin/python3 "\$@"
		[ "\$4" != --target ] || { mkdir -p "\$5/bin" && ln -s "$REAL_UV" "\$5/bin/uv"; } || exit
		echo pip
	END
	chmod +x mock/python3
	echo beta >program/requirements.txt
	HOME=$PWD PATH=$PWD/mock:/usr/bin:/bin DSTRAIN_PYTHON=/usr/bin/python3 run -0 launch --hosts local -- \
		python -c 'import beta; beta.main()'
	assert_output --partial "found no uv>=0.6.17; installing it"
	assert_equal "$(last_lines)" "beta 1.0"
}

@test "PyTorch's build follows the GPU and its driver, and each has a lock in the run directory" {
	mock_gpus
	echo torch >program/requirements.txt
	for expected in ": 2.0+cpu:cpu" "570.86 8.6:nvidia_cuda_runtime_cu12 2.0+cu128:nvidia-570_86" \
		"580.1 6.1:nvidia_cuda_runtime_cu12 2.0+cu126:nvidia-580_1-legacy" \
		"580.1 7.5:nvidia_cuda_runtime 2.0:nvidia-580_1"; do
		IFS=: read -r driver result lock <<<"$expected"
		DRIVER=$driver launch --hosts local -- sh -c \
			'echo "$(ls "$VIRTUAL_ENV/bin" | grep "^nvidia[^-]*$") $(torch | cut -c 7-)"'
		assert_equal "$(last_lines)" "$result"
		assert [ -s "run/environment/pylock.$lock.toml" ]
	done
}

@test "an unpinned torch gets the newest version with a build for the GPU, and the run keeps it" {
	mock_gpus
	export PIP_INDEX_URL=http://$INDEX/newer
	printf 'torch\naddon\n' >program/requirements.txt
	DRIVER="570.86 8.6" run -1 launch --hosts local -- sh -c 'echo "$(torch) $(addon)"; exit 1'
	assert_output --partial "PyTorch 2.2 has no build for 'nvidia-570.86' hosts; all hosts get 2.1"
	assert_equal "$(last_lines)" "torch 2.1+cu128 addon 1.0"
	DRIVER="580.1 8.6" run -1 ./dstrain resume run
	assert_equal "$(last_lines)" "torch 2.1 addon 1.0"
	DRIVER="580.1 7.0" run -1 ./dstrain resume run
	assert_output --partial "has none for their GPUs; require 'torch==2.0' and resume with --allow-changes"
	DRIVER="580.1 7.0" run -1 ./dstrain resume run --allow-changes
	assert_equal "$(last_lines)" "torch 2.0+cu126 addon 1.0"
	requests=$(wc -l <"$BATS_FILE_TMPDIR/index.log")
	DRIVER="570.86 8.6" launch --hosts local -- torch
	assert_equal "$(wc -l <"$BATS_FILE_TMPDIR/index.log")" "$requests"
}

@test "without a build of PyTorch for the GPU, the script runs, and a warning names the pin" {
	mock_gpus
	export PIP_INDEX_URL=http://$INDEX/newer DRIVER="570.86 8.6"
	echo torch==2.2 >program/requirements.txt
	run -0 launch --hosts local -- torch
	assert_equal "$(last_lines)" "torch 2.2"
	assert_output --partial "PyTorch 2.2 has no build for 'nvidia-570.86' hosts; require 'torch==2.1'"
	echo torch >program/requirements.txt
	uv pip compile -q --default-index "$PIP_INDEX_URL" program/requirements.txt -o pylock.toml
	run -0 launch --set environment=pylock.toml -- true
	assert_output --partial "pylock.toml' requires it; require 'torch==2.1'"
	DRIVER='' AMD=gfx900 run -0 launch -- true
	assert_output --partial "no build for 'amd-gfx900' hosts, and no version suits all hosts"
	DRIVER="550.1 8.6" OFFLINE=1 run -0 launch -- true
	assert_output --partial "Failed to fetch; the default build does not suit 'nvidia-550.1' hosts"
	DRIVER='' OFFLINE=1 run -0 launch -- true
	assert_output --partial "using the default build of PyTorch for 'cpu' hosts"
}

@test "the driver is found under WSL 2, and a build without a GPU's kernels is not chosen" {
	[ ! -e /sys/module/nvidia/version ] || skip "the hardware has a real driver"
	mkdir wsl
	printf '#!/bin/sh\ncase $1 in *cap) printf "$CAPS" ;; *) echo 581.15 ;; esac\n' >wsl/nvidia-smi
	chmod +x wsl/nvidia-smi
	run -0 env PATH=/nonexistent PYTHONPATH="$REPO/lib/provision/environment" /usr/bin/python3 -B - <<-'END'
		import os, types, host, variants

		host.WSL = "wsl"
		for caps, suited in ("8.9", "12.6 12.8 13.0"), ("8.6\n7.0", "12.6"), ("6.1\n12.0", "12.8 13.0"):
		    os.environ["CAPS"] = caps
		    for cuda in "12.6", "12.8", "13.0":
		        lock = f'[[packages]]\nname = "nvidia-cuda-runtime"\nversion = "{cuda}.1"\n'
		        assert variants.suits(lock, host.detect_variant()) == (cuda in suited), (caps, cuda)
		assert variants.backend_for("nvidia-581.15-blackwell") == ("auto", {"UV_CUDA_DRIVER_VERSION": "581.15"})
		host.WSL, host.GPU_FILES = "none", ["wsl"]
		host.Build.check_variant(types.SimpleNamespace(record={"has_variants": True}, describe_torch=lambda: "2.0+cpu",
		                                               needs={"variant": host.detect_variant()}))
	END
	assert_output --partial "using PyTorch's CPU build, because no GPU driver answers although 'wsl' exists"
}

@test "a failure names the package, and leaves no environment" {
	echo missing >program/requirements.txt
	run launch -- true
	assert_failure 1
	assert_output --regexp "error: cannot resolve the packages in '.*/requirements.txt': .*missing was not found"
	assert [ ! -e run ]
	echo broken >program/requirements.txt
	run launch -- true
	assert_failure 1
	assert_output --regexp "error: local: cannot build the environment: .*broken==1.0.*Hash mismatch"
	echo huge >program/requirements.txt
	run launch -- true
	assert_failure 1
	assert_output --regexp "error: local: the environment needs about 1862645.1 GiB, but .* free"
	run launch --set environment=nothing.txt -- true
	assert_failure 1
	assert_output --regexp "environment: expected auto, none or a file: .*nothing.txt"
	assert_equal "$(environments)" 0
}

@test "a second run waits for the first one's build, and takes over when that is interrupted" {
	echo slow >program/requirements.txt
	touch "$BATS_FILE_TMPDIR/port.hold"
	flags=(--launch --set launch.directory=program --set environment=auto)
	./dstrain run "${flags[@]}" --run-dir first -- slow >first.out 2>&1 3>&- &
	first=$!
	wait_for 60 grep -q 'building the environment' first.out
	./dstrain run "${flags[@]}" --run-dir second -- slow >second.out 2>&1 3>&- &
	second=$!
	wait_for 60 grep -q 'waiting for another process' second.out
	run -0 ./dstrain clean --hosts local --dry-run
	assert_output --partial "because a process is using it"
	kill -TERM "$first"
	wait "$first" || assert_equal $? 143
	wait_for 60 grep -q 'building the environment' second.out
	rm "$BATS_FILE_TMPDIR/port.hold"
	wait "$second"
	assert_equal "$(last_lines second)" "slow 1.0"
}

@test "unused environments age out, and clean removes the rest" {
	echo beta >program/requirements.txt
	launch -- true
	touch -d '31 days ago' cache/dstrain/environments/*.lock
	echo alpha >program/requirements.txt
	launch -- true
	assert_equal "$(environments)" 1
	mkdir cache/dstrain/environments/0123456789abcdef
	touch cache/dstrain/environments/0123456789abcdef{/mine,.lock}
	run -0 ./dstrain clean --hosts local --yes
	assert_output --regexp "local: removed 2 environment items"
	assert_equal "$(find cache/dstrain/environments -type f ! -name '*.lock' -printf %f)" mine
}

@test "a host's python key wins, and python works on a host that has only python3" {
	uv venv -q mine
	echo missing >program/requirements.txt
	echo "hosts: {here: {local: yes, python: $PWD/mine/bin/python}}" >hosts.yaml
	launch --hosts hosts.yaml -- sh -c 'python -c "import sys; print(sys.prefix)"'
	assert_equal "$(last_lines)" "$PWD/mine"
	rm program/requirements.txt
	mkdir only
	ln -s /usr/bin/python3 only
	PATH=$PWD/only ./dstrain run --launch --set environment=auto --run-dir plain -- python -c 'print(1 + 1)'
	assert_equal "$(last_lines plain)" 2
}

@test "model.script trains and is evaluated in the environment, and model.python may be a list" {
	echo alpha >program/requirements.txt
	{
		echo 'import os, sys, alpha; print(alpha.VERSION, os.environ["WORD"])'
		echo 'sys.path.append("/usr/lib/python3/dist-packages")  # NumPy'
		cat "$REPO/tests/fixtures/scripts/arrays.py"
	} >program/train.py
	cat >recipe.yaml <<-'END'
		hosts: local:2
		environment: auto
		model: {script: program/train.py, python: [env, WORD=listed, python]}
		train: {steps: 80, batch: 64}
	END
	export DSTRAIN_PYTHON=/usr/bin/python3
	train
	assert grep -qx '2.0 listed' run/logs/rank-1.log
	rm -r cache program/requirements.txt
	run ./dstrain eval run
	assert_success
	assert_output --partial "building the environment"
}
