#!/usr/bin/env bats
# shellcheck disable=SC2016,SC2154 # programs of awk; pid comes from `begin`
# Large checkpoints: workers write them to their hosts' stores, and they follow to this machine.
# Slow: every test saves megabytes on SSH hosts, and most resume.
# bats file_tags=long

load ../support/lab

setup_file() {
	printf '%s\n' 'hosts: 3' 'overrides: {ctl: {nic: 10gbit}}' >"$BATS_FILE_TMPDIR/stores.yaml"
	lab_up "$BATS_FILE_TMPDIR/stores.yaml"
	cd "$BATS_FILE_TMPDIR" || return
	user run --quiet --hosts "$LAB_DIR/$LAB_NAME/hosts.yaml" --run-dir warm --launch -- true
}

# The weights take 1 MB, and each rank has state of its own.
setup() {
	lab_setup
	sed '/h1:/d' hosts.yaml >others.yaml
	sed -i '/h3:/d' hosts.yaml
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 64, test_samples: 16, features: 512, classes: 4}
		model: {preset: mlp, hidden: [512]}
		train: {steps: 5, batch: 8, threads: 1, eval_every: 0, optimizer: {name: sgd, lr: 0.01, momentum: 0.9}}
		sync: {strategy: diloco, period: 3}
	END
}

teardown() {
	lab rate ctl 10gbit
	for host in h1 h2 h3; do
		lab exec $host sh -c 'cd /root/.cache/dstrain; umount saved 2>/dev/null; rm -rf saved'
	done
}

sent() { # bytes from this machine
	lab run -- awk '$1 == "eth0:" { print $10 }' /proc/net/dev
}

stored_on() { # HOST
	lab exec "$1" find /root/.cache/dstrain -type f -path '*/saved/*/data/*' -size +100k
}

# Stops the run, and sets $step.
stop_run() {
	kill -TERM "$pid"
	wait "$pid" || assert_equal $? 143
	cat run.out
	step=$(json 'it["checkpoint_step"]' <run/result.json)
}

safe_step() {
	"$DSTRAIN" status run --json | json 'it["backup"]["name"].split("-")[1]'
}

assert_as_local() { # STEP
	"$DSTRAIN" run recipe.yaml --hosts local:2 --run-dir alone --quiet --set train.steps="$1"
	diff -r -x manifest.json -x shared.safetensors {run,alone}/checkpoints/step-"$1"
	run -0 "$DSTRAIN" ckpt list run
	refute_output --regexp ' no|unfinished'
}

@test "a signal saves to the hosts, and a resume from there is exact and sends under 1 MB" {
	begin run 4 --grace 8s --set fault.compute=50ms
	lab rate ctl.down 1mbit
	stop_run
	grep -q "step $step has not reached this machine" run.out
	lab rate ctl 10gbit
	before=$(sent)
	run -0 user resume run --set train.steps=$((step + 4))
	assert_output --partial "resuming from step $step"
	assert_true "$(sent) - $before < 1e6"
	assert_as_local $((step + 4))
	assert_equal "$(stored_on h1)$(stored_on h2)" ''
	assert_equal "$(ls run/work)" id
}

@test "the safe copy survives the loss of dstrain and of the first host" {
	lab rate ctl.down 1mbit
	begin run 1 --set checkpoint.every=5 --set fault.compute=50ms
	until_true safe_step
	safe=$(safe_step)
	kill_run "$pid"
	until_true no_worker_on h1
	lab exec h1 rm -r /root/.cache/dstrain/saved
	lab rate ctl 10gbit
	before=$(sent)
	run -0 user resume run --hosts others.yaml --set train.seconds=1ms
	assert_output --partial 'per-rank state is reset'
	refute_output --partial 'no state for this sync strategy'
	assert_true "$(sed -n 's/.*resuming from step //p' <<<"$output") >= $safe"
	assert_true "$(sent) - $before < 1e6"
}

@test "the best checkpoint arrives although others are skipped" {
	flags=(--quiet --set 'train.steps=24' --set train.eval_every=2 --set data.noise=50
		--set checkpoint.best=loss --set checkpoint.every=2 --set checkpoint.keep=1)
	lab rate ctl.down 50mbit
	user run recipe.yaml --hosts hosts.yaml --run-dir run "${flags[@]}"
	"$DSTRAIN" run recipe.yaml --hosts local:2 --run-dir alone "${flags[@]}"
	assert_equal "$(find run/checkpoints -name model.safetensors | wc -l)" 2
	diff -r -x manifest.json -x shared.safetensors -x 'rank-*' {run,alone}/checkpoints
}

@test "all checkpoints arrive if more than three are kept, also after a stop that used the stores" {
	begin run 1 --set fault.compute=50ms
	stop_run
	flags=(--quiet --set train.steps=$((step + 5)) --set checkpoint.every=1 --set checkpoint.keep=4)
	user resume run "${flags[@]}"
	"$DSTRAIN" run recipe.yaml --hosts local:2 --run-dir alone "${flags[@]}"
	assert_equal "$(find run/checkpoints -name model.safetensors | wc -l)" 4
	diff -r -x manifest.json -x shared.safetensors {run,alone}/checkpoints
}

@test "a host whose disk is full sends and receives its files directly" {
	lab exec h1 sh -c 'cd /root/.cache/dstrain; mkdir -p saved; mount -t tmpfs -o size=1500k none saved'
	begin run 4 --set fault.compute=50ms
	stop_run
	grep -q 'No space left on device; sending them directly' run.out
	user resume run --set train.steps=$((step + 4))
	assert_as_local $((step + 4))
}

@test "fewer ranks take over the residuals, also in a copy of the run" {
	sed -i 's/^sync:.*/compress: {scheme: topk, share: 0.01}/' recipe.yaml
	begin run 4 --set fault.compute=50ms
	stop_run
	cp -r run alone
	sed -i '/h2:/d' hosts.yaml
	user resume run --hosts hosts.yaml --set train.steps=$((step + 4))
	user resume alone --hosts local:1 --set train.steps=$((step + 4))
	diff -r -x manifest.json {run,alone}/checkpoints/step-$((step + 4))
}

@test "a damaged copy is refused, and a deleted checkpoint stays deleted" {
	begin run 1 --set checkpoint.every=5 --set fault.compute=50ms
	until_true compgen -G 'run/checkpoints/step-*'
	until_true has_steps run $(($(wc -l <run/metrics.jsonl) + 1))
	stop_run
	lab exec h2 sh -c 'for file in /root/.cache/dstrain/saved/*/data/*; do
		echo damage | dd of=$file bs=1 seek=9000 conv=notrunc; done'
	run -1 user resume run --set train.steps=$((step + 1))
	assert_output --partial 'removed the damaged checkpoint file'
	rm -r "run/checkpoints/step-$step"
	run -0 user resume run --set train.steps=$((step + 1))
	assert_true "$(sed -n 's/.*resuming from step //p' <<<"$output") < $step"
	assert_output --partial 'per-rank state is reset'
}

@test "private tensors reach no store" {
	sed -i 's/^sync:.*/sync: {strategy: local_sgd, only: ["fc1.*"]}/' recipe.yaml
	begin run 2 --set fault.compute=50ms
	stop_run
	[ -e "run/checkpoints/step-$step/private-h1-0.safetensors" ]
	assert_equal "$(stored_on h1)$(stored_on h2)" ''
}

@test "an elastic run continues without the host that has its checkpoint" {
	begin run 6 --ranks 1..2 --set checkpoint.every=5 --set fault.compute=50ms
	lab exec h1 kill -KILL "$(worker_of 0 run)"
	until_true has_views run 2
	stop_run
	[ -e "run/checkpoints/step-$step/model.safetensors" ]
	user resume run --set train.steps=$((step + 1))
}
