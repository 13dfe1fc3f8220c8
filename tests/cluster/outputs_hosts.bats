#!/usr/bin/env bats
# The recipe key `outputs`, and restarts of a command, on hosts over SSH.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # what stands in single quotes is expanded on the hosts; names of lab.bash
# bats file_tags=address

load ../support/lab

setup_file() {
	lab_up pair
}

teardown() {
	lab link h1 up
}

begin_command() { # [FLAGS] -- COMMAND...
	(exec lab run -- "$DSTRAIN" run --hosts hosts.yaml --run-dir run --set outputs=out/ "$@" >said 2>&1 3>&-) &
	pid=$!
}

@test "the files of all hosts are collected, rank 0 wins, and a resume restores them to all" {
	mkdir out
	echo old | tee out/rank-1 >out/uploaded
	cat >work.sh <<-'END'
		[ ! -e out/both ] || echo "found" $(cat out/both out/rank-0 out/rank-1) $(wc -c <out/large)
		echo $RANK | tee out/both >out/rank-$RANK
		[ $RANK = 1 ] || [ -e out/large ] || head -c 3000000 /dev/urandom >out/large
		ln -sf /etc/hostname out/link
	END
	run user run --launch --hosts hosts.yaml --run-dir run --set outputs=out/ -- sh work.sh
	assert_success
	refute_output --partial 'name them in the recipe'
	assert_equal "$(ls run/outputs/out)" $'both\nlarge\nrank-0\nrank-1'
	assert_equal "$(cat run/outputs/out/{both,rank-0,rank-1} out/rank-1)" $'0\n0\n1\nold'
	inode=$(stat -c %i run/outputs/out/large)
	lab exec h2 sh -c 'rm -r /root/.cache/dstrain/work'
	run user resume run
	assert_success
	assert_line "dstrain: h1: restoring 1 output file (2 B)"
	assert_line --partial "h2: restoring 4 output files"
	refute_output --partial 'no longer exists'
	assert_equal "$(grep -h found run/logs/rank-*.log)" $'found 0 0 1 3000000\nfound 0 0 1 3000000'
	assert_equal "$(stat -c %i run/outputs/out/large)" "$inode"
}

@test "without outputs, the user learns where the files are and how to get them" {
	run user run --launch --hosts hosts.yaml --run-dir run -- touch model.pt
	assert_success
	assert_line --partial "h2: the program left 1 new file in '/root/.cache/dstrain/work/"
	assert_line --partial 'name them in the recipe key outputs, as in --set outputs=out/'
}

@test "a stop collects the program's outputs, and resume collects those of a killed run" {
	cat >work.sh <<-'END'
		mkdir -p out
		trap 'echo stopped >>out/log; exit' TERM
		echo started >>out/log
		echo "ready $(wc -l <out/log)"
		[ $(wc -l <out/log) = 4 ] || while :; do sleep 0.1; done
	END
	begin_command --launch --set outputs_every=0s -- sh work.sh
	until_true grep -q 'ready 1' run/logs/rank-0.log
	"$DSTRAIN" stop run
	wait "$pid" || assert_equal $? 143
	assert_equal "$(cat run/outputs/out/log)" $'started\nstopped'
	(exec lab run -- "$DSTRAIN" resume run >said 2>&1 3>&-) &
	pid=$!
	until_true grep -q 'ready 3' run/logs/rank-0.log
	kill -9 "$pid"
	until_true no_worker_on h1
	until_true no_worker_on h2
	user resume run --quiet
	assert_equal "$(tail -qn 1 run/logs/rank-*.log)" $'ready 4\nready 4'
}

@test "a command that loses the host of rank 0 restarts elsewhere with that host's checkpoint" {
	cat >work.sh <<-'END'
		if [ $TORCHELASTIC_RESTART_COUNT = 0 ]; then
			[ $RANK = 1 ] || { mkdir out; echo 42 >out/step; }
			exec sleep 600
		fi
		echo "rank $RANK of $WORLD_SIZE from $(cat out/step)" >out/result
	END
	begin_command --ranks 1..2 --set outputs_every=0.2s -- sh work.sh
	until_true test -e run/outputs/out/step
	lab link h1 down
	wait "$pid" || { cat said && false; }
	assert_equal "$(cat run/outputs/out/result)" 'rank 0 of 1 from 42'
	grep -q 'restarting the command with 1 rank (restart 1)' said
}
