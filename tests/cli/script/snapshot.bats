#!/usr/bin/env bats
# A run uses a snapshot of its script or launched program. With hosts: script_hosts.bats
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/dstrain

# Writes a program whose script, late import and configuration file each have this version.
version() { # DIGIT
	mkdir -p p/package
	echo "VERSION = $1" >p/package/late.py
	echo "$1" >p/config.yaml
	cat >p/main.py <<-END
		import pathlib
		def versions():
		    from package import late
		    return 100 * $1 + 10 * late.VERSION + int(pathlib.Path("config.yaml").read_text())
	END
	cp p/main.py p/train.py
	echo 'print(versions(), file=pathlib.Path(__file__).with_name("out").open("a"))' >>p/main.py
	cat >>p/train.py <<-'END'
		import time, numpy as np, dstrain
		run = dstrain.attach_arrays([np.zeros(1)], samples=64, test=(1, lambda *_: (versions(), 0)))
		for samples in run.batches():
		    time.sleep(0.01)
		    run.log(versions()); run.update(run.sum([np.ones(1)]), lr=1)
	END
	printf '%s\n' 'cd "$(dirname "$0")"' "echo sh$1 >>out" '/usr/bin/python3 main.py' >p/start.sh
	printf '%s\n' 'hosts: local:1' 'model: {script: p/train.py, python: /usr/bin/python3}' \
		'train: {steps: 2, batch: 8}' >s.yaml
	printf '%s\n' 'hosts: local:1' 'launch: {command: [sh, start.sh], directory: p}' >l.yaml
}

trained() { # RUN: the versions that its steps used, in order
	grep '"kind":"step"' "$1/metrics.jsonl" | grep -o '"loss":[0-9]*' | cut -d: -f2 | uniq | xargs
}

@test "resume and eval use the snapshot and name the changes, until they are allowed" {
	version 1
	./dstrain run s.yaml -q --run-dir run
	version 2
	rm -r p/package/late.py
	touch p/new.py
	run ./dstrain resume run --set train.steps=4
	assert_success
	assert_output --partial "'config.yaml', 'main.py', 'package/late.py' (removed), 'start.sh', 'train.py', 'new.py' (new); to resume with them: dstrain resume run --allow-changes"
	run -0 ./dstrain eval run
	assert_line --regexp '^loss +111$'
	version 2
	cp -r run before
	./dstrain resume run -q --set train.steps=6 --allow-changes
	run -0 ./dstrain compare before run
	assert_output --partial "run used different code from before: '$PWD/p/config.yaml'"
	run -0 ./dstrain resume run --set train.steps=8
	refute_output --partial snapshot
	assert_equal "$(trained run)" '111 222'
	assert_equal "$(cat run/snapshots/{1,2}/config.yaml | xargs)" '1 2'
	run -0 /usr/bin/python3 -c 'import json
for v in json.load(open("run/inputs.json"))["history"]:
    print(v["from_step"], *(f["sha256"] for f in v["files"] if f["path"].endswith("late.py")))'
	assert_output "0 $(echo 'VERSION = 1' | sha256sum | cut -c -64)
4 $(sha256sum <p/package/late.py | cut -c -64)"
}

@test "eval names a missing script directory, and the edits to a script that has moved" {
	version 1
	./dstrain run s.yaml -q --run-dir run
	mv p moved
	run ./dstrain eval run
	assert_failure 1
	assert_output --regexp "'$PWD/p' does not exist; .* --set model.script=FILE"
	echo 2 >moved/config.yaml
	run -0 ./dstrain eval run --set model.script=moved/train.py
	assert_line --regexp "differ from the run's code snapshot: 'config.yaml'$"
	assert_line --regexp '^loss +112$'
}

@test "workers that start after an edit use the snapshot" {
	version 1
	./dstrain run s.yaml -q --ranks 1..2 --set train.steps=100000 --run-dir run --detach 3>&-
	wait_for 60 has_steps run 1
	version 2
	./dstrain resize run -q --hosts local:2
	wait_for 60 test -e run/logs/rank-1.log
	wait_for 60 has_steps run $(($(grep -c '"kind":"step"' run/metrics.jsonl) + 20))
	./dstrain stop run -q
	assert_equal "$(trained run)" 111
}

@test "queued scripts and launched programs keep the version that they were added with" {
	export DSTRAIN_SLOTS=$PWD/slots
	./dstrain queue add -q -- sh -c 'until [ -e go ]; do sleep 0.05; done' 3>&-
	for v in 1 2; do
		version $v
		./dstrain queue add s.yaml -q --run-dir s$v 3>&-
		./dstrain queue add l.yaml -q --run-dir l$v 3>&-
	done
	version 3
	rm p/train.py
	touch go
	wait_for 90 sh -c '[ "$(./dstrain queue --json | grep -c "\"state\": \"done\"")" = 5 ]'
	assert_equal "$(trained s1) $(trained s2)" '111 222'
	assert_equal "$(xargs <p/out)" 'sh1 111 sh2 222'
	assert_equal "$(find p -name '.dstrain*')" ''
}

job_is() { # ID STATE
	./dstrain queue 3>&- | grep -qE "^ *$1 .* $2( |\$)"
}

@test "a failed job runs a corrected script only with --allow-changes" {
	export DSTRAIN_SLOTS=$PWD/slots
	version 1
	echo '    assert run.step < int(open("limit").read())' >>p/train.py
	for job in 1 2; do # before its first checkpoint, and after it
		echo $((4 * job - 3)) >p/limit
		./dstrain queue add s.yaml -q --run-dir "run$job" --set train.steps=8 --set checkpoint.every=3 3>&-
		wait_for 60 job_is $job failed
	done
	version 2
	./dstrain queue resume 2 3>&-
	wait_for 60 job_is 2 failed
	assert_equal "$(trained run2)" 111
	./dstrain queue resume --allow-changes 1 2 3>&-
	wait_for 60 job_is 1 'done'
	wait_for 60 job_is 2 'done'
	assert_equal "$(trained run1), $(trained run2)" '222, 111 222'
}

commands() { # COUNT
	echo "launch.command=$(seq -s , -f '[sh,start.sh,%g]' "$1")"
}

@test "all runs of a sweep use one snapshot, also when it is continued" {
	version 1
	echo 'pathlib.Path("package/late.py").unlink(); __import__("os").system("echo VERSION=7 >package/late.py")' >>p/main.py
	./dstrain sweep l.yaml -q --set "$(commands 2)" --run-dir sweep
	run -0 ./dstrain sweep l.yaml --set "$(commands 3)" --run-dir sweep
	assert_output --partial "the sweep uses the code snapshot taken at its start, without your changes to 'package/late.py'"
	./dstrain sweep l.yaml -q --set "$(commands 4)" --run-dir sweep --allow-changes
	assert_equal "$(grep -v sh p/out | xargs)" '111 111 111 171'
}

@test "a failure after a fix shows the snapshot's line and how to use the fix" {
	mkdir p && cd p
	echo 'raise ValueError("old")' >bug.py
	echo 'import bug' >main.py
	run ../dstrain run --launch --run-dir ../run -- /usr/bin/python3 main.py
	assert_failure 1
	echo 'print("fixed")' >bug.py
	rm ../run/logs/rank-0.log
	run ../dstrain resume ../run
	assert_failure 1
	assert_regex "${lines[-1]}" 'dstrain resume .*run --allow-changes$'
	grep -A 1 "File \"$PWD/bug.py\", line 1" ../run/logs/rank-0.log | grep -q 'ValueError("old")'
	../dstrain resume ../run -q --allow-changes
	assert_equal "$(tail -n 1 ../run/logs/rank-0.log)" fixed
}

@test "a program reads back the files that it overwrites, and its children use the snapshot" {
	mkdir p && cd p
	echo 0 | tee state.json >atomic.json
	cat >main.py <<-'END'
		import multiprocessing, os
		def child(): print("child 1")
		if __name__ == "__main__":
		    a, b = (int(open(name).read()) for name in ("state.json", "atomic.json"))
		    print(a + 1, file=open("state.json", "w"), flush=True)
		    print(b + 1, file=open("new", "w"), flush=True); os.replace("new", "atomic.json")
		    multiprocessing.get_context("spawn").Process(target=child).start()
	END
	../dstrain run --launch -q --run-dir ../run -- /usr/bin/python3 -u main.py
	sed -i 's/child 1/child 2/' main.py
	run -0 ../dstrain resume ../run
	assert_output --partial "without your changes to 'main.py';"
	assert_equal "$(cat state.json atomic.json | xargs)" '2 2'
	assert_equal "$(grep ^child ../run/logs/rank-0.log | xargs)" 'child 1 child 1'
}

@test "a snapshot leaves out data and ignored files, and a module outside it is reported" {
	mkdir -p p/images p/z
	cd p
	truncate -s 2G weights.bin
	truncate -s 2M labels.json
	(cd images && seq -f %g.json 6000 | xargs touch)
	echo secret.py >.gitignore
	touch secret.py z/model.py
	echo 'import secret, z.model' >main.py
	../dstrain run --launch -q -- /usr/bin/python3 main.py
	../dstrain run --launch -q -- true
	assert_equal "$(cut -c 67- runs/run-2/snapshots/1.sha256 | xargs)" 'main.py z/model.py'
	assert_equal "$(grep warning runs/run/logs/rank-0.log)" \
		"dstrain: warning: 'secret.py' is not in the run's snapshot of your code; importing the current file instead"
}

@test "a damaged snapshot is refused, and a run without one resumes" {
	version 1
	./dstrain run l.yaml -q --run-dir run
	echo 5 >run/snapshots/1/config.yaml
	run ./dstrain resume run
	assert_failure 1
	assert_output --partial "config.yaml' does not match its recorded checksum"
	mv run/snapshots run/work run/inputs.json .
	version 2
	run ./dstrain resume run
	assert_success
	assert_output --partial 'the run has no snapshot'
	assert_equal "$(xargs <p/out)" 'sh1 111 sh2 222'
}

@test "the Python module has the version of the program" {
	run -0 env PYTHONPATH="$REPO/runtime/script" /usr/bin/python3 -B -c \
		'import dstrain; print(dstrain.__version__)'
	assert_equal "$(./dstrain --version | head -n 1 | cut -d ' ' -f 2)" "$output"
}
