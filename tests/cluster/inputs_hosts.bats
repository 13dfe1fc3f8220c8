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

@test "the error names an ignored Python module that the program imports" {
	mkdir -p 'project[1]'/src/pkg/made
	cd 'project[1]'
	printf 'version.py\nmade\n' >.gitignore
	touch src/pkg/{__init__,version,made/__init__}.py
	for case in 'import pkg.version:version.py' 'from pkg import version:version.py' 'import pkg.made:made'; do
		run -1 launch --run-dir "../${case%:*}" --env PYTHONPATH=src -- python3 -c "${case%:*}"
		assert_output --regexp "error: .*pass --set inputs=src/pkg/${case#*:}\$"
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
