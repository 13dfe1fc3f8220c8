#!/usr/bin/env bats
# Commands act only on their own files, on the run that the user means, and on its own machine.
# shellcheck disable=SC2154,SC2016 # set by dstrain.bash; scripts for other shells

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Runs a command as on another machine that shares this directory, where flock(2) fails.
elsewhere() {
	echo 00000000-0000-0000-0000-000000000000 >boot_id
	LD_PRELOAD=$PWD/noflock.so unshare --uts --mount sh -c \
		'hostname login7 && mount --bind boot_id /proc/sys/kernel/random/boot_id && exec "$@"' sh "$@"
}

build_noflock() {
	printf '%s\n' '#include <errno.h>' 'int flock(int fd, int how) { errno = ENOSYS; return -1; }' |
		gcc -shared -fPIC -o noflock.so -x c -
}

@test "from another machine, commands name the host of a run and leave it running" {
	unshare --uts --mount true || skip 'needs root and namespaces (missing hardware)'
	build_noflock
	DSTRAIN_SLOTS=$PWD/slots begin 1 "${endless[@]}" --set fault.compute=100ms
	grep -q " host=$(hostname)$" slots/0
	mv run/socket socket # a Unix socket does not cross machines
	run -0 elsewhere ./dstrain status run
	assert_line --regexp "^host +$(hostname) "
	run -0 elsewhere ./dstrain ps
	assert_line --regexp "^run +remote .* on $(hostname) "
	for command in stop attach; do
		run -1 elsewhere ./dstrain $command run
		assert_output --partial "the run is active on host '$(hostname)'"
	done
	(while touch -c run/lock.holder && [ ! -e refused ]; do sleep 0.1; done) 3>&- & # renews sooner
	run elsewhere ./dstrain resume run
	touch refused
	assert_failure 2
	assert_output --partial "is in use by another dstrain process on host '$(hostname)'"
	mv socket run/socket
	./dstrain stop run
	run -0 elsewhere ./dstrain status run
	assert_line --regexp '^state +stopped$'
}

@test "the queue names a remedy where flock is unsupported" {
	build_noflock
	LD_PRELOAD=$PWD/noflock.so run -1 ./dstrain queue add recipe.yaml
	assert_output --partial 'the queue needs flock, so set XDG_STATE_HOME'
}

@test "a run trains with a warning where flock is unsupported" {
	build_noflock
	LD_PRELOAD=$PWD/noflock.so run -0 train --set train.steps=2
	assert_output --partial "warning: the file system of 'run' does not support locks"
	assert [ -e run/checkpoints/step-2/manifest.json ]
}

@test "commands warn when a name refers to an older run than the newest" {
	once() { ./dstrain run recipe.yaml -q --set train.steps=1 --hosts local:1 "$@"; }
	once
	once --set name=small-7 # a run of another name
	run -0 ./dstrain status small
	refute_output --partial warning
	once
	for command in status logs eval "ckpt list" compare stop; do
		# shellcheck disable=SC2086 # words
		run -0 ./dstrain $command small
		assert_line --partial "warning: 'small' refers to 'runs/small', but the newest run of that name is 'runs/small-2'"
	done
	run -0 ./dstrain status runs/small
	refute_output --partial warning
	rm -r runs/small
	once
	run -0 ./dstrain status small
	refute_output --partial warning
}

@test "a reused run directory keeps the user's files, and one with checkpoints is not reused" {
	mkdir -p run/logs
	cp recipe.yaml run
	touch run/lock run/logs/{rank-7.log,rank-7-notes.log} run/{recipe.yaml.tmp,result.json.tmp,socket}
	train --quiet --set train.steps=1
	ls run/logs/rank-7-notes.log run/{recipe.yaml.tmp,result.json.tmp,socket}
	refute [ -e run/logs/rank-7.log ]
	rm run/metrics.jsonl
	run -1 train
	assert_output --partial "dstrain resume run"
}

@test "--detach warns when logind will kill the run at logout" {
	detach() { # ANSWER
		printf '#!/bin/sh\nprintf "%s"\n' "$1" >busctl && chmod +x busctl
		PATH=$PWD:$PATH XDG_SESSION_ID=3 LOGNAME=ada run -2 ./dstrain run missing.yaml --detach
	}
	detach 'as 0\nas 0\nb true\n'
	assert_output --partial 'warning: systemd-logind will kill this run when you log out'
	for answer in 'as 0\nas 0\nb false\n' 'as 1 \"ada\"\nas 0\nb true\n' ''; do
		detach "$answer"
		refute_output --partial logind
	done
}

@test "hosts check counts the CPUs that a process may use" {
	run -0 taskset -c "$(taskset -cp $$ | sed 's/.*[ ,-]//')" ./dstrain hosts check --hosts local:1
	assert_output --partial ', 1 cores, '
}

@test "make clean removes build directories only" {
	cp "$REPO/Makefile" .
	mkdir -p cmd lib runtime build/a build-address build-notes results
	MAKEFLAGS='' make -s clean OUT=results
	assert_equal "$(echo build* results)" 'build-notes results'
	assert [ -d results ]
}
