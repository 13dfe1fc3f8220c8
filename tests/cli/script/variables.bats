#!/usr/bin/env bats
# Variables for a script or command: --env, leading assignments and the recipe key env.
# shellcheck disable=SC2016,SC2030,SC2031 # programs in single quotes; exports within one test

load ../../support/dstrain

show='echo "A=$A B=$B C=$C"'

printed() { # [RUN]: the last line of the last rank
	tail -qn 1 "${1:-run}"/logs/rank-*.log | tail -n 1
}

@test "assignments override --env, the recipe and the hosts file, and resume keeps or changes them" {
	echo 'hosts: {here: {local: yes, slots: 2, env: {A: host, B: host, C: host}}}' >hosts.yaml
	printf '%s\n' 'env: {A: recipe, B: recipe}' 'launch: {command: [B=command, printenv, B]}' >r.yaml
	./dstrain run r.yaml -q -H hosts.yaml --run-dir recipe
	assert_equal "$(printed recipe)" command
	./dstrain run r.yaml -q --env B=flag --run-dir flag
	assert_equal "$(printed flag)" flag
	./dstrain run --launch -q -H hosts.yaml --run-dir run --env A=flag --env 'B=[a, "b"]' -- A= sh -c "$show"
	assert_equal "$(printed)" 'A= B=[a, "b"] C=host'
	./dstrain resume run -q --env A=new --set env.C=set
	assert_equal "$(printed)" 'A=new B=[a, "b"] C=set'
	./dstrain resume run -q --set 'env=[]'
	assert_equal "$(printed)" 'A=host B=host C=host'
}

@test "dstrain's defaults yield to a variable, and its directories extend one" {
	./dstrain run --launch -q --run-dir run -- OMP_NUM_THREADS=7 PYTHONPATH=/mine \
		sh -c 'echo "$OMP_NUM_THREADS $PYTHONPATH"'
	assert_regex "$(printed)" '^7 /.*/startup:/mine$'
}

@test "a value that is passed by name is masked, never stored, and read again by resume" {
	export A=hidden-value-1
	run -1 ./dstrain run --launch -v --run-dir run --env A --notify 'cat >notified' -- \
		sh -c 'printf %.6s "$A"; sleep 0.1; echo "${A#??????}."; echo "$A" >&2; printf hid; exit 1'
	assert_output --partial '***.'
	refute_output --partial -value-
	run -0 cat run/logs/rank-0.log
	assert_output --partial hid
	run -1 grep -r -e -value- run notified
	./dstrain run --launch -q --run-dir length --env A -- sh -c 'echo ${#A}'
	A=abc ./dstrain resume length -q
	assert_equal "$(printed length)" 3
	run -2 env -u A ./dstrain resume length
	assert_output --partial "the run needs the variable 'A', which is not set"
}

@test "invalid, reserved and unset variables are refused before anything is created" {
	refused() {
		run -2 ./dstrain "${@:2}"
		assert_output --partial "$1"
	}
	refused "invalid variable name '1A'" run --env 1A=b -- true
	refused "invalid variable name 'a.b'" run --set env.a.b=c -- true
	refused "'RANK': dstrain sets it" run -- RANK=1 true
	refused "'HOME', which locates" run --env HOME -- true
	refused "expected a command line after the variable 'B'" run -- A=1 B=2
	refused "'ABSENT', which is not set" run --env ABSENT -- true
	refused "'ABSENT', which is not set" queue add --env ABSENT -- true
	refused "applies only to your own programs" run "$REPO/recipes/bsp.yaml" --env A=1
	[ ! -e runs ]
	run -0 ./dstrain run --dry-run -- HF_TOKEN=abc true
	assert_line "variables for each rank: HF_TOKEN=abc"
	assert_output --partial "pass only its name: --env HF_TOKEN"
}

@test "a sweep varies one variable and passes the others" {
	echo "launch: {command: [sh, -c, '$show']}" >r.yaml
	C=c ./dstrain sweep r.yaml -q --set env.A=1,2 --env B=b --env C --run-dir sweep
	assert_equal "$(cat sweep/*/logs/rank-0.log)" $'A=1 B=b C=c\nA=2 B=b C=c'
}
