#!/usr/bin/env bats
# `dstrain run --launch` on hosts over SSH.
# shellcheck disable=SC2016,SC2154 # what stands in single quotes is expanded on the hosts; names of lab.bash

load ../support/lab
load ../support/lean

setup_file() {
	lab_up pair
}

launch() { # [FLAGS] -- COMMAND...
	user run --launch --hosts hosts.yaml --run-dir run "$@"
}

# In the background, until both ranks have said "ready": $pid is dstrain itself.
begin_launched() { # [FLAGS] -- COMMAND...
	(exec lab run -- "$DSTRAIN" run --launch --hosts hosts.yaml --run-dir run "$@" >out 2>&1 3>&-) &
	pid=$!
	until_true are_ready || { cat out && return 1; }
}

are_ready() {
	[ "$(cat run/logs/rank-*.log | grep -cx ready)" = 2 ]
}

# A program that ignores requests to end, and whose child does the work.
stubborn() {
	printf '%s\n' 'trap "" TERM' 'sleep 4321 &' 'echo ready' 'while :; do wait; done' >stubborn
}

idle() { # HOST: none of that program is left there
	lab exec "$1" sh -c '! grep -qsz ^4321 /proc/[0-9]*/cmdline && ! grep -qsz ^stubborn /proc/[0-9]*/cmdline'
}

both_idle() {
	until_true idle h1 && until_true idle h2 && until_true no_worker_on h1 && until_true no_worker_on h2
}

@test "processes of torch.distributed on two hosts find each other, at addresses that both reach" {
	lean_torch_on_hosts
	cat >sum.py <<-'END2'
		import os, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		x = torch.tensor([1.0 + dist.get_rank()])
		dist.all_reduce(x)
		print("sum", x.item(), "as", os.environ["LOCAL_RANK"], "on", os.environ["GROUP_RANK"])
	END2
	sed -i 's/h2: {/h2: {slots: 2, /' hosts.yaml
	launch --quiet -- env USE_LIBUV=0 /usr/bin/python3 sum.py # Debian 13 builds PyTorch without libuv
	assert_equal "$(tail -qn 1 run/logs/rank-*.log)" $'sum 6.0 as 0 on 0\nsum 6.0 as 0 on 1\nsum 6.0 as 1 on 1'
}

@test "hosts receive neither the key that logs in to them nor the hosts file, also after a resume" {
	mkdir project
	cp hosts.yaml project
	cp "$LAB_DIR/$LAB_NAME/id_ed25519" project/cluster.pem
	cd project
	echo kept >data.txt
	run -0 user run --launch --hosts hosts.yaml --run-dir ../run -- sh -c 'echo *'
	assert_output --partial "private keys are not copied to the hosts: 'cluster.pem'"
	assert_equal "$(tail -qn 1 ../run/logs/rank-*.log)" $'data.txt\ndata.txt'
	grep -v h1: hosts.yaml >../second.yaml
	user resume ../run --hosts ../second.yaml
	assert_equal "$(tail -n 1 ../run/logs/rank-0.log)" data.txt
	run -1 lab exec h1 grep -rlF "$(sed -n 3p cluster.pem)" /root/.cache/dstrain --exclude-dir=bin
}

@test "a process that fails on one host ends that on the other" {
	stubborn
	run launch -- sh -c '[ $RANK = 0 ] || exit 7; exec sh stubborn'
	assert_failure 1
	assert_line "dstrain: error: rank 1 on 'h2': 'sh' exited with status 7"
	both_idle
}

@test "a stop and a second interrupt reach processes on hosts" {
	begin_launched -- sh -c 'trap "echo saved; exit" TERM; echo ready; while :; do sleep 0.1; done'
	"$DSTRAIN" stop run
	wait "$pid" || assert_equal $? 143
	assert_equal "$(tail -qn 1 run/logs/rank-*.log)" $'saved\nsaved'
	rm -r run
	stubborn
	begin_launched --grace 1h -- sh stubborn
	kill -INT "$pid"
	until_true grep -q 'press Ctrl-C again' out
	kill -INT "$pid"
	wait "$pid" || assert_equal $? 130
	both_idle
}

@test "nothing stays behind on hosts if a worker or the orchestrator is killed" {
	stubborn
	begin_launched -- sh stubborn
	lab exec h2 kill -9 "$(worker_of 1 run)"
	wait "$pid" || assert_equal $? 3
	both_idle
	rm -r run
	begin_launched -- sh stubborn
	kill_run "$pid"
	both_idle
	printf 'echo once more\n' >stubborn
	user resume run --quiet
	assert_equal "$(tail -qn 1 run/logs/rank-*.log)" $'once more\nonce more'
}

@test "resume warns when ranks move to other hosts, and ends the previous start's processes" {
	echo '[ -e started ] || { touch started; setsid sleep 4321 & echo ready; wait; }' >once.sh
	begin_launched --set outputs_limit=0 -- sh once.sh
	kill_run "$pid"
	DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config run user resume run --hosts h2,h1
	assert_success
	assert_output --partial "warning: the first rank on host 'h1' is now 1 instead of 0"
	both_idle
}

@test "a script behind a shell on hosts saves on Ctrl-C, with the user's streams and umask" {
	cat >save.py <<-'END'
		import os, time
		try:
		    print("ready")
		    time.sleep(600)
		except KeyboardInterrupt:
		    open("saved-" + os.environ["RANK"], "w").close()
	END
	(exec lab run -- sh -c 'umask 027; exec "$@"' sh "$DSTRAIN" run --hosts hosts.yaml --run-dir run \
		--set 'outputs=saved-*' -- sh -c 'python3 save.py & wait; echo next' >out 2>said 3>&-) &
	pid=$!
	until_true are_ready
	kill -INT "$pid"
	wait "$pid" || assert_equal $? 130
	assert_equal "$(cat out)" ready
	assert_equal "$(stat -c %a run/outputs/saved-{0,1} | xargs)" "640 640"
	both_idle
}

@test "variables reach the hosts unchanged, and are in no argument list or file" {
	export SECRET=$'hidden-value \'"$(false)\\ !%s \xff\nsecond hidden-value\n\n'
	echo 'env: {TOKEN: token-of-hosts, LR: 1}' >>hosts.yaml
	sed -i 's/h1: {/&slots: 2, ssh: {client: openssh}, /; s/h2: {/&slots: 2, /' hosts.yaml
	cat >show <<-'END'
		printf %s "$SECRET" | cksum
		echo "$LR $TOKEN $SECRET" | head -n 1
		cat /proc/[0-9]*/cmdline 2>/dev/null | grep -ac -e 'hidden-[v]alue' -e 'token-of-[h]osts'
		exit 0
	END
	run -0 launch -v --env SECRET -- LR=0.5 sh show
	refute_output --partial hidden-value
	assert_equal "$(sort -u run/logs/rank-*.log)" \
		"$({ printf %s "$SECRET" | cksum; echo '0.5 token-of-hosts ***'; echo 0; } | sort)"
	run -1 lab exec h1 grep -r hidden-value /root/.cache/dstrain
}

@test "a failed run names well-known variables that the hosts lacked" {
	HF_TOKEN=a WANDB_API_KEY=b run -1 launch --env WANDB_API_KEY -- false
	assert_line --regexp "if the program needs them, add --env HF_TOKEN( --env HF_[A-Z_]*)*$"
}
