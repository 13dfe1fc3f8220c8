#!/usr/bin/env bats
# shellcheck disable=SC2016 # what stands in single quotes is expanded on the hosts
# Scripts on hosts: their Python and GPUs, their directory.

load ../support/lab

setup_file() {
	lab_up pair
}

# Prints the variables of an environment that the hosts file sets.
variables() {
	tr '\0' '\n' | grep -E '^(DSTRAIN_PYTHON|CUDA_DEVICE_ORDER|CUDA_VISIBLE_DEVICES|A)=' | sort
}

variables_on() { # HOST
	lab exec "$1" cat "/proc/$(workers_on "$1")/environ" | variables
}

check_variables() {
	assert_equal "$(variables_on h1)" $'A=b\nCUDA_VISIBLE_DEVICES=7\nDSTRAIN_PYTHON=/root/my env/bin/python'
	assert_equal "$(variables_on h2)" $'A=b\nCUDA_DEVICE_ORDER=PCI_BUS_ID\nCUDA_VISIBLE_DEVICES=1,3\nDSTRAIN_PYTHON=/root/my env/bin/python'
}

interrupt() {
	kill -INT "$pid"
	wait "$pid" || true
}

@test "workers get the Python and the GPUs of their host, also after resuming" {
	printf '%s\n' 'python: ~/my env/bin/python' 'env: {A: b, CUDA_VISIBLE_DEVICES: 7}' >>hosts.yaml
	sed -i 's/h2: {/h2: {gpus: [1, 3], /' hosts.yaml
	begin run 1
	check_variables
	interrupt
	(exec lab run -- "$DSTRAIN" resume run >run.out 2>&1 3>&-) &
	pid=$!
	until_true has_steps run $(($(grep -c '"kind":"step"' run/metrics.jsonl) + 1))
	check_variables
	interrupt
}

@test "a local worker also gets the Python and the GPUs of its host" {
	echo 'hosts: {here: {local: yes, python: ~/bin/python, gpus: []}}' >hosts.yaml
	begin run 1
	worker=$(worker_of 0 run)
	assert_equal "$(variables <"/proc/$worker/environ")" "CUDA_DEVICE_ORDER=PCI_BUS_ID
CUDA_VISIBLE_DEVICES=
DSTRAIN_PYTHON=$HOME/bin/python"
	interrupt
}

launch() { # [FLAGS] -- COMMAND...
	user run --launch --hosts ../hosts.yaml "$@"
}

copies_on() { # HOST: the directories of runs that it still has
	lab exec "$1" find /root/.cache/dstrain/work -mindepth 1 -maxdepth 1
}

@test "a program finds the files of its directory on each host" {
	mkdir -p proj/lib proj/data
	cd proj
	echo 'def say(): print("hello from", __import__("os").environ["RANK"])' >lib/greeting.py
	echo 'import lib.greeting; lib.greeting.say()' >main.py
	printf '#!/bin/sh\n/usr/bin/python3 main.py\n' >start
	chmod 755 start
	echo /data/ >.gitignore
	touch data/set
	run launch --run-dir one -- ./start
	assert_success
	assert_output --partial ' sent'
	assert_equal "$(tail -qn 1 one/logs/rank-0.log one/logs/rank-1.log)" $'hello from 0\nhello from 1'
	run launch --run-dir two -- sh -c './start && ls && rmdir data'
	assert_success
	refute_output --partial 'new files'
	assert_equal "$(cat two/logs/rank-0.log)" $'hello from 0\ndata\nlib\nmain.py\nstart'
	for host in h1 h2; do
		assert_equal "$(copies_on $host)" ''
	done
}

@test "a launched program keeps its working directory across resumes, but not in a copied run" {
	mkdir proj
	cd proj
	echo 'echo one >>ckpt; xargs <ckpt' >train.sh
	launch --run-dir ../run --quiet --set outputs_limit=0 -- sh train.sh
	sed -i s/one/two/ train.sh
	user resume ../run --quiet
	run -0 user resume ../run --allow-changes
	refute_output --partial 'working directory'
	assert_equal "$(tail -qn 1 ../run/logs/rank-[01].log)" $'one one two\none one two'
	cp -a ../run ../copy
	run -0 user resume ../copy
	assert_output --partial 'h2: starting in a new working directory'
	assert_equal "$(tail -n 1 ../copy/logs/rank-0.log)" two
	user clean --hosts ../hosts.yaml
	run -0 user resume ../run
	assert_output --regexp "h1: working directory '[^']*' no longer exists"
	user clean --hosts ../hosts.yaml
}

@test "without outputs, files in a program's directory stay on the host, hidden from other runs" {
	mkdir proj
	cd proj
	touch main.py
	run launch --run-dir one --set outputs_limit=0 -- sh -c '[ $RANK = 1 ] || echo result >out.txt'
	assert_success
	line=$(grep -o "h1: the program left 1 new file in '[^']*' (kept until you run .dstrain clean.)" <<<"$output")
	refute_output --partial 'h2: the program'
	place=${line#*\'}
	run -0 lab exec h1 cat "${place%\'*}/out.txt"
	assert_output result
	assert_equal "$(copies_on h2)" ''
	launch --run-dir two --quiet -- test ! -e out.txt
	run -0 user clean --hosts ../hosts.yaml --dry-run
	assert_line --regexp '^h1: would remove 1 program, 1 work dir, '
	user clean --hosts ../hosts.yaml
	lab exec h1 test ! -e /root/.cache/dstrain
}

@test "workers of a host share the directory" {
	mkdir proj
	cd proj
	touch $(seq 300)
	sed -i 's/h1: {/h1: {slots: 4, /' ../hosts.yaml
	launch --run-dir one --quiet -- sh -c 'test $(ls | wc -l) -ge 300 && touch by-$RANK
		[ $RANK = 4 ] || until [ -e by-0 ] && [ -e by-1 ] && [ -e by-2 ] && [ -e by-3 ]; do sleep 0.1; done'
}

@test "hosts check compares the environments that a recipe's script finds" {
	lab exec h2 sh -c 'mkdir -p /root/new && echo "__version__ = \"2.15.0+cpu\"
class cuda: device_count = lambda: 2; get_device_name = lambda i: \"Some GPU\"" >/root/new/torch.py
		printf "#!/bin/sh\\nPYTHONPATH=/root/new exec /usr/bin/python3 \"\$@\"\\n" >/root/new/python
		chmod 755 /root/new/python'
	mkdir -p "$PWD/set"
	echo "data = '$PWD/set', '/usr/share', '/missing'" >train.py
	echo 'model: {script: train.py, python: /usr/bin/python3, arguments: [--root=/var/lib]}' >script.yaml
	sed -i 's#h2: {#h2: {python: ~/new/python, #' hosts.yaml
	run user hosts check --hosts hosts.yaml --recipe script.yaml
	assert_success
	assert_line --index 0 --regexp "^host +python +torch +GPUs +/var/lib +$PWD/set$"
	assert_line --index 1 --regexp '^h1 +3[0-9.]+ +[12][^ ]+ +none +yes +no$'
	assert_line --index 2 --regexp '^h2 +3[0-9.]+ +2.15.0\+cpu +2 Some GPU +yes +no$'
	assert_line --regexp "^warning h2: this host has PyTorch 2.15.0\+cpu, but version [12][^ ]+ is installed on 'h1'; fix: install the same version"
	assert_line "warning h1: '$PWD/set' exists locally but is missing on this host; fix: copy it to this host if the script reads it"
	assert_equal "${#lines[@]}" 7
	sed -i 's#~/new/python#~/old/python#; s#h1: {#h1: {env: {PYTHONPATH: /root}, #' hosts.yaml
	lab exec h1 sh -c 'echo "raise OSError(\"libcudart.so is missing\")" >/root/torch.py'
	run -1 user hosts check --hosts hosts.yaml --recipe script.yaml --json
	python3 - "$output" <<-'END'
	import json, sys
	found = {(f["host"], f["finding"]): f["fix"] for f in json.loads(sys.argv[1]) if f["level"] == "problem"}
	assert found == {
	    ("h1", "'/usr/bin/python3' cannot import PyTorch: libcudart.so is missing"):
	        "install PyTorch for this interpreter, or set `python:` for this host in the hosts file",
	    ("h2", "cannot start '/root/old/python': No such file or directory"):
	        "set `python:` for this host in the hosts file"}, found
	END
}

@test "a script trains on two hosts, with the modules next to it, as on this machine" {
	mkdir proj
	echo 'import numpy; weights = numpy.random.default_rng(1).standard_normal(4)' >proj/net.py
	cat >proj/train.py <<-'END'
		import numpy, dstrain
		from net import weights
		x = numpy.random.default_rng(2).standard_normal((256, 4))
		run = dstrain.attach_arrays([weights], samples=256)
		for samples in run.batches():
		    wrong = x[samples] @ run.arrays[0] - x[samples].sum(1)
		    run.log((wrong ** 2).mean())
		    gradient = run.sum([wrong @ x[samples] / len(samples)])[0]
		    run.update([run.arrays[0] - 0.1 * gradient], lr=0.1)
	END
	echo 'model: {script: proj/train.py}
train: {steps: 12, batch: 32}' >script.yaml
	echo 'python: /usr/bin/python3' >>hosts.yaml
	user clean --hosts hosts.yaml
	# An earlier release cached its module as a single file. The run must not import it, and clean must remove it.
	local old=/root/.cache/dstrain/python/0123456789ab
	lab exec h1 sh -c "mkdir -p $old && echo 'raise SystemExit(9)' >$old/dstrain.py && touch $old/notes.py"
	echo "env: {PYTHONPATH: $old}" >>hosts.yaml
	user run script.yaml --hosts hosts.yaml --run-dir there --quiet
	lab exec h1 sh -c 'ls /root/.cache/dstrain/python/*/dstrain/_attach/__pycache__/run.*.pyc'
	user clean --hosts hosts.yaml
	assert_equal "$(lab exec h1 find /root/.cache/dstrain/python -type f)" $old/notes.py
	user run script.yaml --hosts local:2 --run-dir here --quiet --set model.python=/usr/bin/python3
	assert_equal "$(losses there)" "$(losses here)"
	assert_equal "$(grep -c '"kind":"step"' there/metrics.jsonl)" 12
	cmp there/checkpoints/step-12/model.safetensors here/checkpoints/step-12/model.safetensors
	assert_equal "$(copies_on h1)$(copies_on h2)" ''
}
