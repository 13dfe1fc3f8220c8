#!/usr/bin/env bats
# A run with --unattended needs the starting machine only to start and to collect it.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # quoted text is expanded on the hosts; pid comes from `begin`
# Slow: every test hands a run over to SSH hosts, and collects it.
# bats file_tags=address,long

load ../support/lab

setup_file() {
	echo 'hosts: 3' >"$BATS_FILE_TMPDIR/three.yaml"
	lab_up "$BATS_FILE_TMPDIR/three.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

teardown() {
	lab run -- ip link set eth0 up
	for host in h1 h2 h3; do
		lab link "$host" up
		lab exec "$host" sh -c 'rm -rf /root/.dstrain-busy /root/go /root/.cache/dstrain/runs /root/.cache/dstrain/work'
		for worker in $(workers_on "$host"); do
			lab exec "$host" sh -c "kill -9 $worker" || true
		done
	done
}

member_of() { # RUN KEY
	python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))[sys.argv[2]])' "$1/result.json" "$2"
}

# The flags of the latest handover.
handed_over() {
	python3 -c 'import json; print("{grace_s:g} {fanout} {patience_s:g} {alert_after_s:g} {alert}".format(**json.load(open("run/unattended.json"))))' |
		sed -z 's/cd -P[^\n]*\n//'
}

# The step of the newest checkpoint that a host keeps.
stored_step() { # HOST
	lab exec "$1" sh -c 'ls /root/.cache/dstrain/runs/*/checkpoints' | sed -n 's/^step-//p' | sort -n | tail -n 1
}

has_stored() { # HOST STEP
	[ "$(stored_step "$1")" -ge "$2" ]
}

all_ended() {
	no_worker_on h1 && no_worker_on h2 && no_worker_on h3
}

assert_hosts_clean() {
	until_true all_ended
	for host in h1 h2 h3; do
		assert_equal "$(lab exec "$host" sh -c 'find /root/.cache/dstrain/runs /root/.cache/dstrain/work -mindepth 1 2>/dev/null; :')" ''
	done
}

# Compares the newest checkpoint with that of an undisturbed run. Each step must have one row.
assert_undisturbed() { # RUN
	local last

	last=$(member_of "$1" checkpoint_step)
	user run "$1/recipe.yaml" --hosts local:3 --run-dir whole --quiet --set fault.compute=0s --set train.steps="$last"
	cmp {"$1",whole}"/checkpoints/step-$last/model.safetensors"
	cmp {"$1",whole}"/checkpoints/step-$last/optimizer.safetensors"
	assert_equal "$(sed -n 's/^{"kind":"step","step":\([0-9]*\).*/\1/p' "$1/metrics.jsonl" | head -n "$last")" "$(seq "$last")"
}

often=(--unattended --set checkpoint.every=20 --set train.optimizer=adamw)

@test "a followed run ends as an ordinary one does, and leaves nothing on the hosts" {
	run user run recipe.yaml --hosts hosts.yaml --run-dir run --unattended --notify 'echo $DSTRAIN_STATE >>told'
	assert_success
	assert_line --partial "this machine may now sleep: 'h1' coordinates the run, and 'h2' keeps a copy"
	refute_output --partial /root/.cache
	assert_equal "$(grep -cE '^(dstrain: epoch 2/2: .* test loss| +2 +[0-9]+ +[0-9.]+ )' <<<"$output")" 1
	assert_equal "$(cat told) $(member_of run run_dir)" 'done run'
	assert_equal "$(find run/checkpoints -mindepth 1 -maxdepth 1 -name "[!.]*" | wc -l)" 2
	assert_undisturbed run
	assert_hosts_clean
	run user resume run --set train.epochs=3
	assert_success
	assert_line --partial 'this machine may now sleep'
	refute_output --partial 'was edited'
	rm -r whole
	assert_undisturbed run
}

@test "a resumed run keeps its flags, unless they are given again" {
	user run recipe.yaml --hosts h1 --run-dir run --unattended --set train.steps=1 \
		--grace 88s --fanout 2 --patience 99s --alert true --alert-after 77s --notify 'echo $DSTRAIN_STATE >>told'
	user resume run --set train.steps=2
	assert_equal "$(handed_over)" '88 2 99 77 true'
	user resume run --set train.steps=3 --grace 30s --alert : --notify :
	assert_equal "$(handed_over)" '30 2 99 77 :'
	assert_equal "$(cat told)" $'done\ndone'
}

@test "eval warns that the hosts may have a newer model, until the run is collected" {
	begin run 20 "${often[@]}"
	user eval run 2>said || true # a checkpoint need not have arrived
	assert grep -q 'may have a newer model' said
	user stop run
	wait "$pid" || true
	run -0 user eval run
	refute_output --partial 'newer model'
}

@test "a single host coordinates its own run" {
	run -0 user run recipe.yaml --hosts h1:3 --run-dir run --unattended
	assert_line --partial "'h1' coordinates the run and has its only copy"
	assert_undisturbed run
	assert_hosts_clean
	run -0 user status run
	assert_line --regexp '^model file +.*/run/checkpoints/step-[0-9]+/model.safetensors$'
}

@test "--detach prints the run directory, even if the run finishes at once" {
	user run recipe.yaml --hosts h1 --run-dir run --unattended --detach --set train.steps=1 >printed
	assert_equal "$(cat printed)" run
	user attach run
	assert_hosts_clean
}

@test "training and checkpoints go on while the starting machine is offline" {
	begin run 20 "${often[@]}" --alert 'echo $DSTRAIN_EVENT >>told' --alert-after 3s
	lab run -- ip link set eth0 down
	until_true grep -qx wait told
	until_true grep -q 'cannot follow the run' run.out
	until_true has_stored h2 $(($(stored_step h1) + 100))
	run -0 user status run
	assert_line --regexp '^state +unattended'
	assert_line --regexp '^out of date '
	lab run -- ip link set eth0 up
	until_true grep -q "following the run on 'h1' again" run.out
	kill -TERM "$pid" # as at a shutdown
	wait "$pid" || true
	until_true has_stored h2 $(($(stored_step h1) + 40))
	lab run -- ip link set eth0 down
	run -3 user stop run --now
	assert_output --partial 'the stop was not delivered'
	lab run -- ip link set eth0 up
	run user resume run --set train.steps=5
	assert_failure 2
	assert_output --partial 'still training'
	run -0 user status run
	assert_line --regexp '^state +training'
	run user stop run
	assert_success
	assert_undisturbed run
	assert_hosts_clean
}

# Backdates the last request of a follower.
ends_abandoned() {
	lab exec h1 sh -c 'touch -d yesterday /root/.cache/dstrain/runs/*/.dstrain-name' && all_ended
}

@test "another machine recovers a run whose directory is gone, after the run has ended" {
	begin run 1 "${often[@]}" --orphans 1h
	kill_run "$pid"
	rm -r run
	until_true ends_abandoned
	run -0 user clean --hosts hosts.yaml
	assert_output --partial "h2: did not remove the unattended run 'run'"
	run user resume --from h2 other
	assert_failure 2
	assert_output --partial "h2 has no unattended run named 'other'; it has run ("
	user resume --from h2 run --detach
	grep -q 'no machine has followed the run for 1' runs/run/logs/coordinator.log
	user stop runs/run
	assert_undisturbed runs/run
	assert_hosts_clean
}

@test "a run whose directory is replaced stops, and leaves the new run's files alone" {
	user run recipe.yaml --hosts local --run-dir new --quiet --set train.steps=3
	touch new/socket
	cp -a new expected
	begin run 20 "${often[@]}" --notify 'echo $DSTRAIN_STATE >>told'
	mv run old
	mv -T new run
	until_true grep -q "'run' was removed or renamed.*dstrain resume --from h1 " run.out
	status=0
	wait "$pid" || status=$?
	assert_equal "$status $(cat told)" '1 failed'
	until_true all_ended
	diff -r expected run
	user resume --from h1 run --detach
	user stop runs/run
	assert_undisturbed runs/run
	assert_hosts_clean
}

@test "the weights are saved when a worker is lost in the starting machine's absence" {
	begin run 20 --unattended --set checkpoint.every=0
	worker=$(worker_of 2 run)
	kill_run "$pid"
	lab exec h3 sh -c "kill -9 $worker"
	until_true all_ended
	assert [ "$(stored_step h2)" -ge 20 ]
	run user attach run
	assert_failure 3
	assert_output --partial "rank 2 on 'h3'"
	assert_undisturbed run
	assert_hosts_clean
}

@test "a damaged later checkpoint does not displace the new ones" {
	user run recipe.yaml --hosts hosts.yaml --run-dir run --quiet --set train.steps=200 --set checkpoint.every=100
	truncate -s 10 run/checkpoints/step-200/model.safetensors
	user resume run --unattended --set train.steps=150 --set checkpoint.keep=1
	assert_equal "$(cd run/checkpoints && echo *)" 'step-150 step-200'
	assert_undisturbed run
}

@test "a resume does not start a second set of workers, and an elastic run restarts after status" {
	begin run 20 --unattended --ranks 1..3 --set checkpoint.every=0 --alert true --alert-after 77s --grace 88s --fanout 2
	worker=$(worker_of 2 run)
	kill_run "$pid"
	run -2 user resume run --hosts h3 --detach
	assert_output --partial 'still training'
	user status run
	lab exec h3 sh -c "kill -9 $worker"
	until_true grep -q 'continuing with 3 ranks' run/logs/orchestrator.log
	until_true has_steps run $(($(grep -c '"kind":"step"' run/metrics.jsonl) + 20))
	user stop run
	assert_regex "$(cat run/elastic.json)" '"alert_after_s": ?77'
	assert_equal "$(handed_over)" '88 2 0 77 true'
	assert_undisturbed run
	assert_hosts_clean
}

@test "the copy recovers a run whose coordinator is lost with its disk" {
	begin run 1 "${often[@]}"
	kill_run "$pid"
	rm -r run
	until_true has_stored h2 40
	for worker in $(workers_on h1); do
		lab exec h1 sh -c "kill -9 $worker" || true
	done
	lab exec h1 rm -r /root/.cache/dstrain/runs
	until_true all_ended
	saved=$(stored_step h2)
	run user resume --from h2 run --run-dir back --set train.steps=$((saved + 20)) --set fault.compute=0s
	assert_success
	assert_line "dstrain: warning: the coordinator on 'h1' was lost"
	assert_line "dstrain: resuming from step $saved"
	assert_undisturbed back
	assert_hosts_clean
}

@test "a coordinator that returns does not continue a run that went on from its copy" {
	echo '{hosts: {h1: {}, h2: {}, h3: {}}, connect_timeout: 5s}' >hosts.yaml
	begin run 1 "${often[@]}" --patience 5s
	kill_run "$pid"
	until_true has_stored h2 20
	lab link h1 down
	until_true no_worker_on h2
	user resume --from h2 run --run-dir first --set train.steps=20
	lab link h1 up
	until_true all_ended
	run -3 user resume --from h1 run --run-dir second
	assert_output --partial 'would start a second, separate run'
	refute_output --partial 'continue with'
}

@test "clean spares an active run, and ends it with --force" {
	begin run 1 --unattended
	kill_run "$pid"
	run user clean --hosts hosts.yaml
	assert_failure 1
	assert_output --partial 'h3: nothing was removed because a run is active'
	user clean --hosts hosts.yaml --force
	assert_hosts_clean
	run -0 user status run
	assert_line --regexp '^error +the hosts no longer have the run'
}

has_output() { # HOST FILE
	lab exec "$1" sh -c "test -e /root/.cache/dstrain/runs/*/outputs/$2"
}

@test "a program's outputs are kept on two hosts, and secrets on none" {
	mkdir project
	cat >project/work.sh <<-'END'
		echo "token $TOKEN"
		echo $RANK >old-$RANK.out
		until [ -e /root/go ]; do sleep 0.1; done
		echo $RANK >new-$RANK.out && rm old-$RANK.out && ln -s new-$RANK.out last-$RANK
	END
	cd project || return
	TOKEN=secret-value user run --launch --hosts ../hosts.yaml --run-dir ../run --unattended --env TOKEN \
		--notify ': secret-hook' --set outputs_every=1s -- sh work.sh >../run.out 2>&1 3>&- &
	cd ..
	until_true test -e run/outputs/old-2.out
	until_true has_output h2 old-2.out
	kill -9 "$(user status run --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["pid"])')"
	echo mine >run/outputs/notes
	for host in h1 h2 h3; do
		lab exec "$host" touch /root/go
	done
	until_true all_ended
	for host in h1 h2; do
		run lab exec "$host" grep -rlIE 'secret-(value|hook)|identity' /root/.cache/dstrain/runs
		assert_failure 1
	done
	run -0 user clean --hosts hosts.yaml
	assert_line --regexp "h3: did not remove '.*/work/.*last copy"
	refute_output --partial 'work dir'
	run user resume run
	assert_success
	run -0 user resume run
	assert_output --partial 'already complete'
	assert_equal "$(cd run/outputs && echo * && cat last-2)" $'last-0 last-1 last-2 new-0.out new-1.out new-2.out notes\n2'
	assert_equal "$(cat run/logs/rank-2.log)" 'token ***'
	assert_hosts_clean
}

@test "a recovered command finds its working directory, and keeps its finished outputs" {
	mkdir project
	cd project || return
	echo 'until [ -e /root/go ]; do sleep 0.1; done; echo x >>model.pt; rm unsaved || ! touch unsaved' >work.sh
	user run --launch --hosts h1 --run-dir ../run --unattended --detach --set outputs=model.pt -- sh work.sh
	cd ..
	kill -9 "$(user status run --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["pid"])')"
	lab exec h1 touch /root/go
	until_true all_ended
	user resume --from h1 run --run-dir back
	run -1 user resume back --allow-changes
	assert_output --partial "its outputs are kept in 'back/finished/1'"
	assert_equal "$(xargs <back/finished/1/model.pt), $(xargs <back/outputs/model.pt)" 'x x, x x x'
}

# Starts a command whose ranks each save 2 MB once, and then wait.
begin_saver() { # FLAG...
	mkdir project
	cat >project/work.sh <<-'END'
		[ -e shard-$RANK.pt ] || head -c 2000000 /dev/urandom >shard-$RANK.pt
		until [ -e /root/go ]; do sleep 0.1; done
	END
	(cd project && user run --launch --hosts h1,h2 --run-dir ../run --unattended --detach --set outputs_every=1s "$@" -- sh work.sh)
	until_true test -e run/outputs/shard-0.pt -a -e run/outputs/shard-1.pt
	until_true status_has '^safe copy .* on h1, h2 and this machine$'
	cp -a run/outputs expected
}

status_has() { # PATTERN
	user status run | grep -E "$1"
}

traffic() {
	lab run -- cat /proc/net/dev | awk '/eth/ { sum += $2 + $10 } END { print sum }'
}

@test "a resume on the same hosts moves no outputs to or from this machine" {
	begin_saver
	user stop run
	status_has '^safe copy .* on this machine$'
	before=$(traffic)
	lab exec h1 touch /root/go
	lab exec h2 touch /root/go
	user resume run
	assert [ $(($(traffic) - before)) -lt 1000000 ]
	diff -r expected run/outputs
	assert_hosts_clean
}

@test "a failing second copy raises an alert, and no longer counts" {
	begin_saver --alert "echo \$DSTRAIN_EVENT >>$PWD/told" --alert-after 1s
	lab exec h2 sh -c 'for d in /root/.cache/dstrain/runs/*; do until rm -r $d && touch $d; do :; done; done'
	until_true status_has "^warning +the copy on 'h2' is out of date: .*cannot"
	status_has '^safe copy .* on this machine$'
	until_true grep -q "the copy on 'h2' is out of date" run/logs/orchestrator.log
	until_true grep -qx backup told
	user stop run
}

@test "a hung coordinator is reported in the original directory, and stop --now ends it" {
	begin run 20 "${often[@]}" --alert 'echo "$DSTRAIN_MESSAGE" >>alerts' --alert-after 1s --notify 'echo $DSTRAIN_STATE >>told'
	kill_run "$pid"
	lab exec h1 sh -c 'kill -STOP $(cut -d " " -f 1 /root/.cache/dstrain/runs/*/lock.holder)'
	(cd run && user status .)
	until_true status_has '^state +silent'
	until_true grep -q "the coordinator on 'h1' is not responding" alerts
	user stop run --now
	until_true grep -qx aborted told
	assert_hosts_clean
}

@test "outputs that the coordinator has lost are collected from the second host" {
	begin_saver
	kill -9 "$(user status run --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["pid"])')"
	lab exec h1 touch /root/go
	lab exec h2 touch /root/go
	until_true all_ended
	lab exec h1 sh -c 'rm /root/.cache/dstrain/runs/*/outputs/shard-0.pt'
	run -0 user resume --from h1 run --run-dir back
	assert_output --partial 'on h1 has no whole set of outputs'
	diff -r expected back/outputs
}

@test "the result records that a resume has changed the command" {
	mkdir code
	cd code || return
	echo 'exit 1' >fail.sh
	run -1 user run --hosts h1 --run-dir ../run --unattended --launch -- sh fail.sh
	refute_output --partial 'keeps your changes'
	run -1 user resume ../run -- --again
	assert_output --partial 'keeps your changes'
	assert_equal "$(member_of ../run amended)" True
}

@test "a run that needs this machine says so, and one with data on the hosts is refused" {
	run user run recipe.yaml --hosts local:1 --unattended
	assert_success
	assert_output --partial "depends on this machine, because 'local' is this machine"
	printf 'x,y\n1,0\n2,1\n' >rows.csv
	run user run recipe.yaml --hosts hosts.yaml --unattended --set data=csv --set data.train=rows.csv \
		--set data.label=y --set data.where=hosts
	assert_failure 2
	assert_output --partial 'remove --unattended'
}
