#!/usr/bin/env bats
# Generations of a command's outputs: where they are, what a restart sends, and what cannot remove them.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # what stands in single quotes is expanded on the hosts; names of lab.bash
# bats file_tags=address,long

load ../support/lab

setup_file() {
	echo 'hosts: 3' >"$BATS_FILE_TMPDIR/backups.yaml"
	lab_up "$BATS_FILE_TMPDIR/backups.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
	mkdir "$BATS_FILE_TMPDIR/warm"
	(cd "$BATS_FILE_TMPDIR/warm" && user run --launch --quiet -H h1,h2,h3 -- true)
}

setup() {
	cd "$BATS_TEST_TMPDIR" || return
	cat >work.sh <<-'END'
		[ ! -e out ] || exec sha256sum -c out/sum
		if [ $RANK = 0 ]; then
			mkdir out
			head -c 8000000 /dev/urandom >out/last.ckpt
			sha256sum out/last.ckpt >out/sum
			echo saved
		fi
		exec sleep ${1:-600}
	END
}

teardown() {
	lab rate ctl none
	lab link h1 up
}

begin_command() { # [FLAGS] -- COMMAND...
	(exec lab run -- "$DSTRAIN" run --run-dir run --set outputs_every=0.1s "$@" >said 2>&1 3>&-) &
	pid=$!
}

is_safe_on() { # PLACES
	grep -q out/sum run/work/generations.0 && "$DSTRAIN" status run | grep -E "^safe copy +out/last.ckpt, .* old, on $1\$"
}

bytes() { # rx|tx HOST
	local enter=(lab exec "$2")

	[ "$2" != ctl ] || enter=(lab run --)
	"${enter[@]}" cat /proc/net/dev | awk -v way="$1" '$1 == "eth0:" { print way == "rx" ? $2 : $10 }'
}

# Without --launch, the counts would include the ranks' measurement of their links, which grows with the latency.
@test "a restart takes the checkpoint from the hosts, and a new host receives it once" {
	begin_command --launch -H h1,h2 -- sh work.sh
	until_true is_safe_on 'h1, h2 and this machine'
	"$DSTRAIN" stop run
	wait "$pid" || assert_equal $? 143
	grep 'safe copy: out/last.ckpt, .* on h1, h2 and this machine' said
	sent=$(bytes tx ctl) second=$(bytes rx h2) third=$(bytes rx h3)
	user resume run -H h1,h2,h3
	assert_equal "$(cat run/logs/rank-*.log | grep -c 'out/last.ckpt: OK')" 3
	(($(bytes tx ctl) - sent < 1000000))
	(($(bytes rx h2) - second < 1000000))
	(($(bytes rx h3) - third < 8800000))
	assert_equal "$(lab exec h2 ls /root/.cache/dstrain/saved)" ''
}

@test "a checkpoint that has not come home survives on the second host, which a resume must use" {
	lab rate ctl 500kbit
	begin_command -H h1,h2 -- sh work.sh
	until_true is_safe_on 'h1 and h2'
	kill_run "$pid"
	lab rate ctl none
	[ ! -e run/outputs/out ]
	run -1 user resume run -H h3
	assert_output --partial "cannot get the last safe copy, 'out/last.ckpt', which was on h1, h2"
	user resume run -H h3,h2
	grep 'out/last.ckpt: OK' run/logs/rank-0.log
	(cd run/outputs && sha256sum -c out/sum)
}

@test "an elastic run restarts without waiting for the copy to this machine" {
	lab rate ctl 500kbit
	begin_command -H h1,h2 --ranks 1..2 -- sh work.sh
	until_true is_safe_on 'h1 and h2'
	lab link h1 down
	until_true grep -q 'out/last.ckpt: OK' run/logs/rank-0.log
	[ ! -e run/outputs/out ]
	lab rate ctl none
	wait "$pid" || { cat said && false; }
	(cd run/outputs && sha256sum -c out/sum)
}

@test "work without a safe copy raises a warning and an alert" {
	lab rate ctl 500kbit
	begin_command -H h1 --alert-after 3s --alert 'echo $DSTRAIN_EVENT >>events' -- sh work.sh
	until_true grep -qx backup events
	run -0 "$DSTRAIN" status run
	kill_run "$pid"
	assert_line --regexp '^safe copy +none$'
	assert_line --regexp "^warning +the run's work has had no safe copy for"
	grep "warning: the run's work has had no safe copy" said
}

@test "resume continues a completed command's interrupted copy, verifies it, and starts nothing" {
	lab rate ctl 500kbit
	begin_command -H h1 -- sh work.sh 0
	until_true grep -q 'copying the results' said
	until_true sh -c 'find run/work -name "*.part" -size +1 | grep .'
	kill_run "$pid"
	lab rate ctl none
	echo damage | tee -a run/work/saved.0/data/*.part
	run -0 user resume run
	assert_output --partial 'collecting its outputs without starting it again'
	assert_equal "$(cat run/logs/rank-0.log)" saved
	(cd run/outputs && sha256sum -c out/sum)
}

@test "SIGTERM ends the last copy after the grace period" {
	lab rate ctl 500kbit
	begin_command -H h1 --grace 1s -- sh work.sh 0
	until_true grep -q 'copying the results' said
	kill -TERM "$pid"
	wait "$pid" || true
	grep 'the copy was interrupted' said
	lab rate ctl none
	user resume run
	(cd run/outputs && sha256sum -c out/sum)
}

@test "a deleted directory removes no copy, and a directory may become a link" {
	echo 'mkdir out; echo 1 >out/best.pt; until rm /tmp/seen 2>/dev/null; do sleep 0.05; done; eval "$1"' >work.sh
	for ending in 'rm -r "$PWD"' 'rm -r out' 'mv out final; ln -s final out'; do
		rm -rf run
		begin_command -H h1 -- sh work.sh "$ending"
		until_true test -s run/outputs/out/best.pt
		lab exec h1 touch /tmp/seen
		wait "$pid" || { cat said && false; }
		assert_equal "$(cat run/outputs/out/best.pt)" 1
	done
	[ -L run/outputs/out ]
}

@test "older checkpoints return to hosts whose directories have been removed" {
	echo 'echo found step-*; for n in 1 2; do [ $RANK = 1 ] || [ -e step-$n.pt ] || echo $n >step-$n.pt; done' >work.sh
	user run --launch -H h1,h2 --run-dir run -- sh work.sh
	user resume run
	assert_equal "$(tail -n 1 run/logs/rank-1.log)" 'found step-1.pt step-2.pt'
	assert_equal "$(ls run/outputs)" $'step-1.pt\nstep-2.pt'
}

@test "a save with a part on a lost host is restored only once that host is back" {
	cat >work.sh <<-'END'
		save() { mkdir -p step-$1; echo $1 >step-$1/rank$RANK.pt; [ $RANK = 1 ] || echo $1 >latest.txt; }
		[ ! -e latest.txt ] || exec echo step-$(cat latest.txt)/*
		# Only the first save is copied, so it stays open until both ranks have written their parts.
		mkdir step-1
		exec 7>step-1/rank$RANK.pt
		save 1
		echo ready
		until rm /tmp/begin 2>/dev/null; do sleep 0.05; done
		exec 7>&-
		until rm /tmp/seen 2>/dev/null; do sleep 0.05; done
		save 2
		echo saved
		exec sleep 600
	END
	begin_command --launch -H h2,h1 --set outputs_every=1h --patience 0s -- sh work.sh
	for rank in 0 1; do until_true grep -q ready run/logs/rank-$rank.log; done
	touch "$LAB_DIR/$LAB_NAME"/hosts/{h1,h2}/tmp/begin
	until_true test -s run/outputs/step-1/rank1.pt
	for host in h1 h2; do lab exec $host touch /tmp/seen; done
	for rank in 0 1; do until_true grep -q saved run/logs/rank-$rank.log; done
	lab link h1 down
	wait "$pid" || assert_equal $? 3
	assert_equal "$(cat run/outputs/latest.txt)" 1
	lab link h1 up
	user resume run
	assert_equal "$(tail -n 1 run/logs/rank-0.log)" 'step-2/rank0.pt step-2/rank1.pt'
}
