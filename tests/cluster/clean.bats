#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154,SC2086 # expanded on the hosts; pid, a number, comes from `begin`
# dstrain clean: nothing of ours stays on a host, and nothing of others is touched.

load ../support/lab

setup_file() {
	lab_up pair
}

on() { # HOST SCRIPT
	lab exec "$1" sh -c "$2"
}

short() {
	user run recipe.yaml --hosts hosts.yaml --quiet --run-dir "$1" >/dev/null
}

split_hosts() { # into a file for each host in $only
	only=$PWD
	grep -vw h2 hosts.yaml >h1.yaml
	grep -vw h1 hosts.yaml >h2.yaml
}

cache_of() { # HOST: what is in it
	on "$1" 'cd /root/.cache/dstrain 2>/dev/null && find . -type f'
}

@test "clean removes programs, data, partial files, sockets and their directories" {
	short one
	on h1 'mkdir -p .cache/dstrain/data /tmp/dstrain-0 .cache/other
		f=.cache/dstrain/data/$(printf %064d 7); echo x >$f; echo y >$f.0123456789abcdef
		touch .cache/other/file /tmp/dstrain-0/file
		python3 -c "import socket; socket.socket(socket.AF_UNIX).bind(\"/tmp/dstrain-0/dead\")"'
	run user clean --hosts hosts.yaml --dry-run
	assert_success
	assert_line --regexp '^h1: would remove 1 program, 2 data files, 1 socket, [0-9.]+ MiB$'
	[ "$(cache_of h1 | wc -l)" = 3 ]
	run user clean --hosts hosts.yaml
	assert_success
	assert_line --regexp '^h1: removed 1 program, 2 data files, 1 socket, [0-9.]+ MiB$'
	assert_line --regexp '^h2: removed 1 program, [0-9.]+ MiB$'
	assert_line 'h2: removed 1 unused slot lock'
	on h2 '! test -e /tmp/dstrain-slots'
	run -0 on h1 'ls .cache /tmp/dstrain-0'
	refute_output --partial dstrain$'\n'
	refute_output --partial dead
	assert_output --partial other
	assert_output --partial file # not a socket, and not known to be ours
	run user clean --hosts hosts.yaml
	assert_success
	assert_output $'h1: nothing to remove\nh2: nothing to remove'
	short two # and a run after it sends everything again
}

@test "a socket that somebody listens at stays" {
	on h1 'mkdir -p /tmp/dstrain-0; rm -f /tmp/dstrain-0/*
		setsid python3 -c "import socket, time; s = socket.socket(socket.AF_UNIX)
s.bind(\"/tmp/dstrain-0/live\"); s.listen(); time.sleep(600)" </dev/null >/dev/null 2>&1 &
		echo $! >listener'
	until_true on h1 'test -S /tmp/dstrain-0/live'
	user clean --hosts hosts.yaml
	on h1 'test -S /tmp/dstrain-0/live; kill $(cat listener)'
	user clean --hosts hosts.yaml
	on h1 '! test -e /tmp/dstrain-0'
}

@test "a host on which a run is at work is left alone, and the worker named" {
	begin run 40
	run user clean --hosts hosts.yaml
	assert_failure 1
	assert_line --regexp "h1: nothing was removed because a run is active \(pid $(workers_on h1) \(dstrain-[0-9a-f]{7}\), started from 10\."
	[ -n "$(cache_of h1)" ]
	run --separate-stderr user clean --hosts hosts.yaml --json
	assert_failure 1
	python3 -c 'import json, sys; a = json.loads(sys.argv[1])
assert [h["result"] for h in a] == ["busy", "busy"] and a[0]["items"][0]["kind"] == "busy worker", a' "$output"
	kill -0 $pid
	run user clean --hosts hosts.yaml --force
	assert_success
	assert_line --regexp '^h1: removed 1 program, 1 worker, '
	status=0
	wait $pid || status=$?
	assert_equal $status 3
	no_worker_on h1
	assert_equal "$(cache_of h1)" ''
}

@test "a worker that outlived its run goes; a stranger of the same name does not" {
	begin run 40
	worker=$(workers_on h1)
	on h1 "kill -STOP $worker"
	on h1 "cp /bin/sleep dstrain; (exec setsid ./dstrain 77 </dev/null >/dev/null 2>&1) & echo \$! >stranger"
	# Its sshd goes, then dstrain, which learns of nothing: nobody is left who could end it.
	kill -STOP $pid
	on h1 "kill -9 \$(sed 's/.*) . \([0-9]*\) .*/\1/' /proc/$worker/stat)"
	kill -9 $pid
	wait $pid || true
	assert_equal "$(workers_on h1)" "$worker"
	run user clean --hosts hosts.yaml
	assert_success
	assert_line --regexp '^h1: removed 1 program, 1 worker, '
	no_worker_on h1
	on h1 'kill $(cat stranger)'
}

@test "a host that is gone does not keep the others, and gives exit status 3" {
	short one
	sed -i 's/^hosts:/connect_timeout: 4s\nhosts:/' hosts.yaml
	lab link h1 down
	started=$SECONDS
	run user clean --hosts hosts.yaml
	took=$((SECONDS - started))
	lab link h1 up
	assert_failure 3
	assert_line --regexp '^dstrain: error: h1: '
	assert_line --regexp '^h2: removed 1 program, '
	[ $took -lt 20 ]
	until_true user clean --hosts hosts.yaml
}

@test "on a terminal it asks first, and takes only yes for yes" {
	short one
	for answer in n '' y; do
		run script -qec "lab run -- $DSTRAIN clean --hosts hosts.yaml" /dev/null < <(sleep 1; echo "$answer")
		assert_equal "$status" "$([ "$answer" = y ] && echo 0 || echo 1)"
		assert_output --partial 'h1: would remove 1 program'
		assert_output --partial 'proceed? [y/N]'
		[ "$answer" = y ] || [ -n "$(cache_of h1)" ]
	done
	assert_output --partial 'h1: removed 1 program'
	assert_equal "$(cache_of h1)" ''
	short two
	run -0 script -qec "lab run -- $DSTRAIN clean --hosts hosts.yaml -y" /dev/null </dev/null
	refute_output --partial '[y/N]'
	assert_equal "$(cache_of h1)" ''
}

@test "a cache that hosts share is kept while any of them uses it" {
	shared=$(mktemp -d -p /var/tmp)
	for host in h1 h2; do on $host "mkdir -p .cache && mount --bind $shared .cache"; done
	split_hosts
	mkdir program && cd program
	user run --launch -q -H "$only/h1.yaml" --detach --run-dir ../a -- \
		sh -c 'echo weights >ckpt; until [ -e /tmp/go ]; do sleep 0.1; done; cat ckpt' 3>&-
	until_true compgen -G "$shared/dstrain/work/*/ckpt"
	run user clean -H "$only/h2.yaml"
	assert_failure 1
	assert_line --regexp "h2: the cache is shared and in use by pid [0-9]+ on host 'h1'; nothing was removed"
	on h1 'touch /tmp/go'
	user attach ../a
	grep -q weights ../a/logs/rank-0.log
	# The lease of a crashed host counts until it expires.
	until_true no_worker_on h1
	echo '7 1 boot pid:[1] h9' >"$shared/dstrain/leases/h9.lease.holder"
	run -1 user clean -H "$only/h2.yaml"
	assert_output --partial "on host 'h9'"
	touch -d '2 minutes ago' "$shared/dstrain/leases/h9.lease.holder"
	user clean -H "$only/h2.yaml"
	for host in h1 h2; do on $host 'umount .cache'; done
	rmdir "$shared"
}

@test "workers that wait for another orchestrator are killed only with --force" {
	split_hosts
	begin run 5 --ranks 1..2 --orphans 5m
	kill -9 $pid
	wait $pid || true
	until_true on h1 'grep -qzx orphan /proc/[0-9]*/cmdline'
	run -1 user clean -H "$only/h1.yaml"
	assert_line --regexp '^dstrain: error: h1: nothing was removed because a worker of an interrupted run is still running \(pid '
	run -0 user ps
	assert_line --regexp "^run +orphaned .* run$"
	run -1 user stop run
	assert_output --partial "its workers are still waiting; reconnect to them with: dstrain attach $PWD/run"
	user clean --hosts hosts.yaml --force
	no_worker_on h1
	touch -d '6 minutes ago' run/lock.holder
	run -0 user ps
	assert_line --regexp "^run +killed .* run$"
}

@test "files that dstrain did not create stay in the cache, and are listed" {
	local c="/root/my cache/dstrain" hex=0123456789abcdef

	on h1 "set -e; mkdir -p '$c'; cd '$c'
		mkdir -p .git bin/$hex data work/notes work/${hex}0 work/${hex}1/mnt work/${hex}2/out work/${hex}3 /root/set
		touch .git/HEAD Makefile bin/tool bin/$hex/dstrain bin/$hex/dstrain.bak data/iris.csv data/$hex$hex$hex$hex.txt \
			work/notes/a work/${hex}0/a work/${hex}1/.dstrain-owned-work work/${hex}2/.dstrain-owned-work \
			work/${hex}3/a work/${hex}3.lock /root/set/rows
		mount --bind /root/set work/${hex}1/mnt; ln -s /root/set work/${hex}2/link; ln -s /root/set work/${hex}4"
	sed -i 's#^hosts:#env: {XDG_CACHE_HOME: /root/my cache}\nhosts:#' hosts.yaml
	run -0 user clean --hosts hosts.yaml
	assert_line --regexp '^h1: removed 1 program, 2 work dirs, '
	assert_line --partial "h1: did not remove '$c/data/iris.csv'"
	run -0 on h1 "umount '$c/work/${hex}1/mnt'; cd '$c'; find . /root/set ! -type d | LC_ALL=C sort | xargs"
	assert_output "./.git/HEAD ./Makefile ./bin/$hex/dstrain.bak ./bin/tool ./data/$hex$hex$hex$hex.txt \
./data/iris.csv ./work/${hex}0/a ./work/${hex}1/.dstrain-owned-work ./work/${hex}4 ./work/notes/a /root/set/rows"
}

@test "a backup that has not been collected stays with its working directory, unless forced" {
	local c=/root/backups/dstrain id=0123456789abcde

	on h1 "set -e; mkdir -p $c; cd $c
		for d in work/${id}0 work/${id}1 saved/${id}0.0 saved/${id}0.1 saved/${id}1.0; do
			mkdir -p \$d; touch \$d/.dstrain-owned-\${d%/*}
		done
		touch saved/${id}0.0/collected saved/${id}1.0/collected"
	sed -i 's#^hosts:#env: {XDG_CACHE_HOME: /root/backups}\nhosts:#' hosts.yaml
	run -0 user clean --hosts hosts.yaml
	assert_line --regexp '^h1: removed 1 work dir, 2 backups, '
	assert_line --regexp "h1: did not remove '$c/saved/${id}0.1' .* resume that run, or use --force"
	assert_equal "$(on h1 "cd $c; echo */*")" "saved/${id}0.1 work/${id}0"
	user clean --hosts hosts.yaml --force
	on h1 "test ! -e $c"
}

@test "this machine is cleaned like any other" {
	export HOME=$PWD XDG_RUNTIME_DIR=$PWD/run DSTRAIN_SLOTS=$PWD/slots
	unset XDG_CACHE_HOME
	mkdir -p .cache/dstrain/data run slots
	touch slots/{0,1,notes}
	echo x >".cache/dstrain/data/$(printf %064d 7)"
	run flock slots/1 "$DSTRAIN" clean --hosts local:2
	assert_success
	assert_line 'local: removed 1 unused slot lock'
	assert_equal "$(echo slots/*)" 'slots/1 slots/notes'
	# Killed runs may have left sockets in /tmp.
	assert_line --regexp '^local: removed 1 data file, ([0-9]+ sockets?, )?4[.]0 KiB$'
	[ ! -e .cache/dstrain ]
	run "$DSTRAIN" clean
	assert_failure 2
	assert_output --partial 'no hosts given'
}
