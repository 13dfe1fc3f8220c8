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

copies() {
	for host in h1 h2; do
		lab exec $host sh -c 'ls -d /root/.cache/dstrain/work/* 2>/dev/null; true'
	done
}

@test "by default all new files come home, leave the hosts, and return for a resume" {
	lab exec h1 rm -rf /root/.cache/dstrain/work
	lab exec h2 rm -rf /root/.cache/dstrain/work
	echo mine >model.pt
	cat >work.sh <<-'END'
		[ ! -e out ] || { echo found $(cat model.pt out/last.ckpt latest/hard.ckpt both passed); seq 5 $((5 + RANK)) >>both; exit; }
		seq 0 $RANK >both
		echo 1 >passed # as if rank 1 had written this, and rank 0 had received it
		[ $RANK = 0 ] || { echo 2 >>passed; exit; }
		echo "$(stat -c %.9Y passed | tr -d .) passed" >.dstrain-received
		mkdir -p out/1 __pycache__ env
		touch __pycache__/a env/pyvenv.cfg
		echo new | tee model.pt >out/1/a.ckpt
		ln out/1/a.ckpt out/1/hard.ckpt
		ln -s "$PWD/out/1/a.ckpt" out/last.ckpt
		ln -s out/1 latest
		ln -s ../.. out/up
		exec 3>train.log
		echo open >&3
		until [ -e /tmp/seen ]; do sleep 0.05; done
	END
	(exec lab run -- "$DSTRAIN" run --launch -H hosts.yaml --run-dir run --set outputs_every=0.1s -- sh work.sh >said 2>&1 3>&-) &
	until_true test -s run/outputs/train.log
	lab exec h1 touch /tmp/seen
	wait $!
	grep -q '^saved model .*run/outputs/' said
	assert_equal "$(cd run && find outputs* ! -type d | LC_ALL=C sort | xargs)" \
		"$(echo outputs.hosts/h2/both outputs/{both,latest,model.pt,out/{1/{a,hard}.ckpt,last.ckpt},passed,train.log})"
	assert_equal "$(cat model.pt run/outputs/{model.pt,out/last.ckpt} | xargs)" 'mine new new'
	assert_equal "$(copies)" ''
	cp run/outputs/passed .
	run -0 user resume run
	refute_output --partial warning
	cmp passed run/outputs/passed
	assert_equal "$(cat run/outputs.hosts/h2/{,restart-*/}both | xargs)" '0 1 0 5 6'
	assert_equal "$(grep -h found run/logs/rank-*.log)" $'found new new new 0 1 2\nfound new new new 0 1 2'
}

@test "a limit holds and prefers models, but a run of 0.5.0 keeps its exemptions" {
	cat >work.sh <<-'END'
		[ ! -e step-2 ] || echo found $(ls */*)
		[ $RANK = 0 ] && [ ! -e step-2 ] || exit 0
		mkdir step-1 step-2 final
		for name in step-1/a.pt step-2/a.pt step-2/state final/a.pt final/config data; do
			head -c 1000 /dev/zero >$name
			touch -d "@$((time += 10))" $name
		done
	END
	run -0 user run --launch -H hosts.yaml --run-dir run --set outputs_limit=999 -- sh work.sh
	assert_line --regexp "warning: h1: 6 files .* did not fit within outputs_limit"
	assert [ ! -e run/outputs/final ]
	printf '\4' | dd of=run/work/outputs conv=notrunc # the record's version
	run -0 user resume run
	assert_line --regexp "warning: h1: 2 files .* did not fit within outputs_limit .* remain in '/root/.cache/"
	assert_equal "$(sed 's|:.*/| |' run/outputs.left)" $'h1 data\nh1 a.pt'
	run -0 user resume run
	assert_line --partial 'warning: h1: the other hosts start without its files'
	assert_equal "$(tail -n 1 run/logs/rank-1.log)" 'found final/a.pt final/config step-2/a.pt step-2/state'
	run -0 user resume run --set outputs_limit=1000
	assert_equal "$(ls run/outputs)" $'final\nstep-1\nstep-2'
}

@test "a restart is refused if the limit has left the only state on one host" {
	user run --launch -H hosts.yaml --run-dir run --set outputs_limit=9 -- sh -c '[ $RANK = 1 ] || seq 10 >state'
	run -1 user resume run
	assert_output --partial "cannot give all hosts the same files: 'state' on h1 did not fit"
}

@test "a file that outgrows the limit is not replaced by its old copy" {
	cat >work.sh <<-'END'
		[ $RANK = 0 ] || exec touch other
		echo found $(cat log | wc -c)
		[ ! -e log ] || { head -c 2000 /dev/zero >>log; touch -d 2020-01-01 log; }
		echo | tee -a log >model.pt
		touch -d tomorrow model.pt
	END
	user run --launch -H hosts.yaml --run-dir run --set outputs_limit=999 --quiet -- sh work.sh
	run -0 user resume run
	assert_line --regexp 'h2: the program left [0-9]+ new file' # it may share h1's directory
	user resume run --quiet
	assert_equal "$(tail -n 1 run/logs/rank-0.log)" 'found 2002'
}

@test "a host keeps its directory if it has results that were not copied" {
	cat >work.sh <<-'END'
		yes $RANK | head -c 1048576 >shard
		touch -d @$((2000000000 + RANK)) shard # lab hosts share a clock, and equal times mean one file
		[ $RANK = 1 ] || { mkdir .cache; touch .cache/own.pt .cache/other; cp -p work.sh copied; }
	END
	umask 022
	run -0 user run --launch -H hosts.yaml --run-dir run -- sh work.sh
	assert_line --partial 'h1: the program left 1 new file'
	assert_line --partial 'h2: the program left 1 new file'
	assert_equal "$(stat -c %a run/outputs/copied)" 644
}

@test "files written on this machine reach other hosts at a restart, and the user's stay" {
	printf '%s\n' '*.pt' '*.txt' /run >.gitignore
	sed 's/h1: {.*}/here: {local: yes}/' hosts.yaml >mixed.yaml
	echo private/ >.dstrainignore
	echo old >older.txt
	touch -d 2020-01-01 older.txt
	cat >work.sh <<-'END'
		echo found $(cat *.pt *.txt 2>/dev/null)
		[ $RANK = 0 ] || exit 0
		echo epoch >>state.pt
		mkdir -p private
		echo mine | tee .bash_history >private/diary
		[ -e notes.txt ] || echo first | tee notes.txt >edited.py
	END
	user run --launch -H local:2 --run-dir run --quiet -- sh work.sh
	[ ! -e run/outputs ]
	user resume run -H mixed.yaml --quiet
	assert_equal "$(tail -n 1 run/logs/rank-1.log)" 'found epoch first'
	echo second >notes.txt
	user resume run --quiet
	assert_equal "$(tail -qn 1 run/logs/rank-[01].log)" $'found epoch epoch second old\nfound epoch epoch second'
	assert_equal "$(ls -A run/outputs)" $'notes.txt\nstate.pt'
	[ ! -e .dstrain-old ]
}

@test "a warning names the places outside its directory where a program has written" {
	cat >work.py <<-'END'
		import os, subprocess, sys, tempfile
		if os.environ["RANK"] == "1":
		    os.makedirs("../beside/a")
		    os.makedirs(os.path.expanduser("~/.cache/tool"))
		    for name in "../beside/a/b", "/root/.cache/tool/b", tempfile.mkstemp()[1]:
		        open(name, "w").close()
		    subprocess.run(["touch", sys.argv[1].partition("=")[2]])
	END
	run -0 user run --launch -H hosts.yaml --run-dir run -- /usr/bin/python3 work.py "--out=/tmp/it's here"
	assert_equal "$(sed -n "s/.*warning: \(.*\) is outside the program's directory.*/\1/p" <<<"$output")" \
		"h2: '/root/.cache/dstrain/work/beside'"$'\n'"h2: '/tmp/it's here'"
}

@test "a run of an earlier release copies nothing, and the user learns where the files are" {
	user run --launch --hosts hosts.yaml --run-dir run --set outputs_limit=0 -- touch model.pt
	sed -i /outputs_limit/d run/recipe.yaml
	run -0 user resume run
	[ ! -e run/outputs ]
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
	kill_run "$pid"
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
	grep -q 'restarting the program with 1 rank (restart 1)' said
}

status_has() {
	user status run | grep -q "$1"
}

@test "a restart after a lost host shows its cause until it is over, and the checkpoint's age" {
	cat >work.sh <<-'END'
		[ ! -e out/last.pt ] || echo restored
		[ $RANK = 1 ] || { mkdir -p out; echo 42 >new; touch -d '3 hours ago' new; mv new out/last.pt; }
		exec sleep 600
	END
	begin_command --ranks 2..2 --set outputs_every=0.2s -- sh work.sh
	until_true test -e run/outputs/out/last.pt
	lab link h1 down
	until_true status_has "^note .*h1.*; restarting if possible"
	until_true grep -q 'cannot copy the latest outputs' said
	lab link h1 up
	until_true grep -q restored run/logs/rank-0.log
	run -0 user status run
	user stop run --now || true
	wait "$pid" || true
	refute_output --partial 'restarting if possible'
	run -0 sed '/newest saved file/q' said
	assert_line --regexp "the newest saved file is 'out/last.pt', written 3h.* ago"
	refute_line --partial 'dstrain: saving the outputs'
}

@test "a model saved outside the directory comes home with its settings, and nothing else does" {
	lab exec h2 sh -c 'mkdir /tmp/models; touch -d yesterday /tmp/models/old.pt'
	cat >work.py <<-'END'
		import os, pathlib
		if os.environ["RANK"] == "1":
		    for name, size in ("models/new.pt", 1), ("alone.pt", 1), ("large.pt", 2000):
		        pathlib.Path("/tmp", name).write_text("x" * size)
		    os.system("touch /tmp/models/config.json /tmp/models/.env /tmp/unrelated")
	END
	run -0 user run --launch -H hosts.yaml --run-dir run --set outputs_limit=1KiB -- /usr/bin/python3 work.py
	assert_equal "$(sed -n "s/.*warning: \(.*\) is outside the program's directory.*/\1/p" <<<"$output")" "h2: '/tmp/large.pt'"
	assert_equal "$(find run/outputs/dstrain-saved -type f -printf '%P\n' | sort | xargs)" \
		'tmp/alone.pt tmp/models/config.json tmp/models/new.pt'
	lab exec h2 test -s /tmp/models/new.pt
}
