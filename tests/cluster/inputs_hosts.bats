#!/usr/bin/env bats
# shellcheck disable=SC2016 # what stands in single quotes is expanded on the hosts
# A program's inputs on hosts.

load ../support/lab

setup_file() {
	lab_up pair
}

launch() { # [FLAGS] -- COMMAND...
	user run --launch --hosts ../hosts.yaml "$@"
}

@test "inputs travel once and outlive the run, unlike the program's directory" {
	mkdir -p project/data
	cd project
	echo data/ >.gitignore
	echo one >data/set
	echo TOKEN=made-up >.env
	touch .project-root
	run -1 launch --run-dir ../a -- cat .project-root data/set
	assert_output --regexp "error: .*'data/set' exists on this machine .* pass --set inputs=data/set"
	run -0 launch --run-dir ../b --set inputs=data -- sh -c 'cat data/set'
	[ ! -e ../b/outputs/data ]
	cached=$(lab exec h2 ls -i /root/.cache/dstrain/data)
	launch --run-dir ../c --set inputs=data -- sh -c 'echo two >>data/set'
	launch --run-dir ../d --set inputs=data -- cat data/set
	assert_equal "$(cat ../d/logs/rank-[01].log)" $'one\none'
	assert_equal "$(lab exec h2 ls -i /root/.cache/dstrain/data)" "$cached"
	run -1 lab exec h2 grep -rl made-up /root/.cache/dstrain --exclude-dir=bin
}

@test "a module above the program's directory is reported with where to start" {
	mkdir -p project/{model,trainer}
	touch project/model/__init__.py
	cd project/trainer
	echo 'import sys; sys.path.append(".."); import model' >train.py
	run -1 user run --hosts ../../hosts.yaml --run-dir ../../a -- /usr/bin/python3 train.py
	assert_regex "${lines[-1]}" "start dstrain in '.*/project', with -- sh -c \"cd trainer && COMMAND_LINE"
	refute_regex "${lines[-1]}" 'install it'
	cd "$BATS_TEST_TMPDIR/project"
	launch --run-dir ../b -- sh -c "cd trainer && /usr/bin/python3 train.py"
}

# Makes an input of 30 files and 3 MB, and their digests.
make_set() {
	mkdir -p project/data
	cd project || return
	head -c 3000000 /dev/urandom | split -d -b 100000 - data/
	sha256sum data/* >sums
}

with_set() { # HOSTS RUN COMMAND [FLAGS]
	DSTRAIN_SSH_CONFIG=$LAB_DIR/pair/ssh_config user run --launch -H "$1" --run-dir "../$2" --set inputs=data "${@:4}" -- sh -ec "$3"
}

cache_kib() {
	lab exec h1 du -sk --exclude=bin --exclude=python /root/.cache/dstrain | cut -f 1
}

@test "inputs are unpacked once, stored once, passed on, replaced and cleaned" {
	make_set
	with_set h1 a 'stat -c "%i %h %a" data/*; chmod 400 data/00'
	with_set h1 b 'stat -c "%i %h %a" data/*'
	cmp ../{a,b}/logs/rank-0.log
	run -1 grep -v ' 2 ' ../b/logs/rank-0.log
	[ "$(cache_kib)" -lt 4500 ]
	run -0 with_set h1,h2 c 'sha256sum -c --quiet sums'
	assert_output --regexp 'h2: 2\.9 MiB of 2\.9 MiB received from h1'
	echo more >>data/01
	with_set h1 d true
	[ "$(cache_kib)" -lt 4500 ]
	user clean --hosts ../hosts.yaml --force
	run -1 lab exec h1 test -e /root/.cache/dstrain/inputs
}

@test "a modified input is an output, and reaches no concurrent or later run" {
	make_set
	await='await() { until [ -e /root/$1 ]; do sleep 0.1; done; }'
	with_set h1 a "$await; touch /root/a; await b; echo x >>data/00; echo x 1<>data/01; touch /root/written" 3>&- &
	until_true lab exec h1 test -e /root/a
	with_set h1 b "$await; echo x >data/02; touch /root/b; await written; grep -v /02 sums | sha256sum -c"
	wait $!
	assert_equal "$(cd .. && echo [ab]/outputs/data/*)" 'a/outputs/data/00 a/outputs/data/01 b/outputs/data/02'
	with_set h1,h2 c 'sha256sum -c sums; echo x >data/00'
	run -0 with_set h1 d 'sha256sum -c sums'
	refute_output --partial MiB
}

@test "a kept working directory gives its inputs to the next run, and gets them back intact" {
	make_set
	run -1 with_set h1 a 'sha256sum -c sums; [ -e kept ] || { touch kept; false; }' --set outputs_limit=0
	with_set h1 b '[ $(stat -c %h data/00) = 2 ]; echo x >data/00'
	DSTRAIN_SSH_CONFIG=$LAB_DIR/pair/ssh_config run -0 user resume ../a
	assert_output --partial '2.9 MiB sent'
	assert_output --partial 'left 1 new file '
}

@test "the error names an ignored Python module that the program imports" {
	mkdir -p 'project[1]'/src/pkg/made
	cd 'project[1]'
	printf 'version.py\nkeys.py\nmade\n' >.gitignore
	touch src/pkg/{keys,version,made/__init__}.py
	echo 'from . import version' >src/pkg/__init__.py
	for case in 'import pkg.keys:keys.py' 'from pkg import keys:keys.py' 'import pkg.made:made'; do
		run -1 launch --run-dir "../${case%:*}" --env PYTHONPATH=src -- python3 -c "${case%:*}"
		assert_output --regexp "error: .*pass --set inputs=src/pkg/${case#*:}\$"
		refute_output --partial 'install it'
	done
}

@test "a program finds inputs outside its directory by their usual paths" {
	mkdir -p project sets/a lib
	echo found >sets/a/x
	echo 'NAME = "found"' >lib/helper.py
	ln -s "$PWD/sets/a" project/link
	cat >project/main.py <<-END
		import pathlib, shutil, sys
		sys.path.append("../lib")
		import helper
		shutil.copytree("$PWD/sets", "copy")
		print(helper.NAME, open("../sets/a/x").read().strip(), open("copy/a/x").read().strip(),
		      *(path.read_text().strip() for path in pathlib.Path("$PWD/sets").glob("*/x")))
		shutil.rmtree("copy")
	END
	cd project
	launch --run-dir ../run --set "inputs=[../lib, $(dirname "$PWD")/sets]" -- sh -c \
		'cat link/x "${1#dir=}/x" ../sets/a/x && /usr/bin/python3 main.py' sh "dir=$(dirname "$PWD")/sets/a"
	assert_equal "$(xargs <../run/logs/rank-1.log)" 'found found found found found found found'
}

@test "native code finds its own run's input, and the links leave nothing on the host" {
	mkdir -p project .cache/set/empty
	set=$PWD/.cache/set
	cd project
	cat >work.sh <<-END
		touch /root/began-\$1
		until [ -e /root/began-second ]; do sleep 0.1; done
		/usr/bin/python3 -c 'import subprocess; subprocess.run(["cp", "$set/x", "$set/empty/y"], cwd="/")'
		cd / && cat $set/x
	END
	echo first >"$set/x"
	with_set h1 a 'sh work.sh first' --set "inputs=$set" 3>&- &
	until_true lab exec h1 test -e /root/began-first
	echo second >"$set/x"
	with_set h1 b 'sh work.sh second' --set "inputs=$set"
	wait $!
	assert_equal "$(cat ../[ab]/logs/rank-0.log ../[ab]/outputs/dstrain-inputs"$set"/empty/y | xargs)" 'first second first second'
	run ! with_set h1 c 'kill -9 $PPID' --set "inputs=$set"
	until_true lab exec h1 test ! -e "$BATS_TEST_TMPDIR"
	lab exec h1 sh -c "mkdir -p $set; echo own >$set/x"
	run -0 with_set h1 d true --set "inputs=$set"
	assert_output --partial "h1's own '$set' differs from the input"
	until_true no_worker_on h1
	assert_equal "$(lab exec h1 sh -c "ls $set; cat $set/x")" $'x\nown'
}

@test "hosts have empty and ignored directories, but no empty checkpoints or data sets" {
	mkdir -p project/{empty/inner,out/{logs,old},kept/checkpoint-5,venv}
	cd project
	touch out/old/x kept/checkpoint-5/a.pt venv/pyvenv.cfg
	printf 'out/\n*.pt\n' >.gitignore
	launch --run-dir ../run -- sh -c 'find * | sort; /usr/bin/python3 -c "open(\"out/old/y\", \"w\")"'
	assert_equal "$(xargs <../run/logs/rank-1.log)" 'empty empty/inner kept out out/logs'
	[ -e ../run/outputs/out/old/y ]
}

@test "git names the commit on hosts, which get no history or credentials" {
	ask='git rev-parse HEAD --abbrev-ref HEAD; git describe --always --tags --dirty; git log -1 --format=%s; git status -s | wc -l'
	for format in sha1 sha256; do
		git init -q -b topic/a --object-format=$format "$BATS_TEST_TMPDIR/$format"
		cd "$BATS_TEST_TMPDIR/$format"
		git remote add origin https://user:hidden@example.invalid/a
		for text in hidden second; do
			echo $text >file
			git add file
			git -c user.name=a -c user.email=a@example.invalid commit -qm $text
		done
		[ $format = sha1 ] || { git tag v1 HEAD~; git checkout -q --detach; echo changed >file; }
		run -0 launch --run-dir ../run-$format -- sh -ec "$ask"'
			{ git cat-file --batch-all-objects --batch; cat .git/config; } | sed -n /hidden/p'
		refute_output --regexp 'warning|left'
		assert_equal "$(cat ../run-$format/logs/rank-1.log)" "$(sh -c "$ask")"
	done
	echo .git >.dstrainignore
	launch --run-dir ../without -- test ! -e .git
}
