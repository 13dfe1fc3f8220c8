#!/usr/bin/env bats
# Hosts of a Slurm job: two nodes of a real Slurm, in a network of its own without SSH.
# shellcheck disable=SC2016 # what stands in single quotes is expanded elsewhere

load ../support/assertions

setup_file() {
	local missing usr=$REPO/build/daemons/root/usr plugins=''

	if [ "$(id -u)" -ne 0 ] || ! unshare --net --pid --fork --mount-proc true 2>/dev/null; then
		skip 'needs root and network namespaces (missing hardware)'
	fi
	if [ -d "$usr" ]; then # unpacked by tests/deps
		plugins=$(echo "$usr"/lib/*/slurm-wlm)
		export PATH=$usr/sbin:$usr/bin:$PATH LD_LIBRARY_PATH=$plugins
	fi
	for missing in munged slurmctld slurmd salloc; do
		command -v $missing >/dev/null || skip "no Slurm: $missing is missing; see tests/deps"
	done
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	export DSTRAIN SLURM_CONF=$BATS_FILE_TMPDIR/slurm.conf HOME=$BATS_FILE_TMPDIR/home
	cd "$BATS_FILE_TMPDIR" || return
	mkdir home state
	configure
	[ -z "$plugins" ] || echo "PluginDir=$plugins" >>slurm.conf
	head -c 128 /dev/urandom >key
	chmod 600 key
	# Its processes end with the first one of its namespace.
	unshare --net --pid --fork --kill-child --mount-proc sleep infinity 3>&- &
	echo $! >holder
	disown # whose end bats would report
	until inside true 2>/dev/null; do sleep 0.02; done
	inside sh -ec 'ip link set lo up
		ip address add 192.0.2.1/24 dev lo
		ip address add 192.0.2.2/24 dev lo
		munged --force --key-file="$PWD/key" --socket="$PWD/munge" --pid-file="$PWD/munged.pid" \
			--log-file="$PWD/munged.log" --seed-file="$PWD/seed"
		slurmctld
		slurmd -N n1 -d "$(command -v slurmstepd)"
		slurmd -N n2 -d "$(command -v slurmstepd)"' 3>&- || { cat ./*.log && return 1; }
	until_idle || { cat ./*.log && return 1; }
}

configure() {
	local here
	here=$(uname -n)

	cat >slurm.conf <<-END
		ClusterName=test
		SlurmctldHost=$here(192.0.2.1)
		SlurmUser=root
		AuthInfo=socket=$PWD/munge
		SlurmctldPidFile=$PWD/slurmctld.pid
		SlurmdPidFile=$PWD/%n.pid
		SlurmdSpoolDir=$PWD/%n
		StateSaveLocation=$PWD/state
		SlurmctldLogFile=$PWD/slurmctld.log
		SlurmdLogFile=$PWD/%n.log
		ProctrackType=proctrack/linuxproc
		TaskPlugin=task/affinity
		SelectType=select/cons_tres
		SelectTypeParameters=CR_Core
		MpiDefault=none
		SlurmdParameters=config_overrides
		GresTypes=gpu
		NodeName=n[1-2] NodeHostname=$here NodeAddr=192.0.2.[1-2] Port=[17001-17002] CPUs=2 Gres=gpu:2
		PartitionName=all Nodes=ALL Default=YES
	END
	printf 'Name=gpu File=/dev/%s\n' null zero >gres.conf
}

teardown_file() {
	[ ! -e "$BATS_FILE_TMPDIR/holder" ] || kill -KILL "$(cat "$BATS_FILE_TMPDIR/holder")"
}

setup() {
	cd "$BATS_TEST_TMPDIR" || return
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 2000, features: 16, classes: 4, noise: 2}
		model: {preset: mlp, hidden: [32]}
		train: {epochs: 1, batch: 64}
	END
}

inside() {
	nsenter -t "$(pgrep -P "$(cat "$BATS_FILE_TMPDIR/holder")")" --net --pid --mount --wd="$PWD" "$@"
}

until_idle() {
	local deadline=$((SECONDS + 30))

	until [ "$(inside sinfo -h -o '%D %t' 2>/dev/null)" = '2 idle' ]; do
		[ $SECONDS -lt $deadline ] || return 1
		sleep 0.05
	done
}

job() { # [FLAGS] -- COMMAND...: on both nodes
	inside salloc --quiet --nodes=2 "$@"
}

@test "where SSH fails within a job, srun starts the workers" {
	run job --ntasks-per-node=2 "$DSTRAIN" run recipe.yaml --run-dir run
	assert_success
	assert_line 'dstrain: cannot reach the hosts of this Slurm job over SSH; starting workers with srun'
	assert_line --partial '4 ranks on 2 hosts'
}

@test "srun does not get the access token of a pretrained model" {
	"$REPO/tests/support/hub.py" write .
	seq 300 >text.txt
	cat >recipe.yaml <<-END
		data: {format: text, train: text.txt, context: 12}
		model: {pretrained: test/llama, lora: {rank: 2}}
		train: {steps: 1, batch: 4}
	END
	mkdir bin
	printf '#!/bin/sh\n{ echo "$@"; env; } >>%s/calls\nexec %s "$@"\n' "$PWD" "$(command -v srun)" >bin/srun
	chmod +x bin/srun
	PATH=$PWD/bin:$PATH HF_TOKEN=hf_secret job "$DSTRAIN" run recipe.yaml --run-dir run
	grep -q SLURM_JOB_ID calls
	run grep -r hf_secret calls run
	assert_failure 1
}

@test "--hosts slurm starts each process with all of the job's CPUs and GPUs on its host" {
	job --ntasks-per-node=1 --cpus-per-task=2 --gpus-per-task=2 \
		"$DSTRAIN" run --launch --quiet --hosts slurm --run-dir run -- \
		sh -c 'echo $SLURMD_NODENAME $SLURM_CPUS_ON_NODE $CUDA_VISIBLE_DEVICES'
	assert_equal "$(cat run/logs/rank-*.log)" $'n1 2 0,1\nn2 2 0,1'
}

@test "a job with GPUs starts its workers with srun and gives them all GPUs, however it requested them" {
	local request

	for request in '-n3 --gpus=3/0 0,1' '-n3 --gpus-per-task=1/0 0,1' '-n4 --ntasks-per-gpu=2/0 0' '--gres=gpu:2/0,1 0,1'; do
		rm -rf run
		# shellcheck disable=SC2086 # a list of flags
		run job ${request%/*} "$DSTRAIN" run --launch --run-dir run -- sh -c 'echo $SLURMD_NODENAME $CUDA_VISIBLE_DEVICES'
		assert_success
		assert_line 'dstrain: starting workers with srun, which restricts them to the GPUs of this Slurm job'
		assert_equal "$(sort -u run/logs/rank-*.log | cut -d ' ' -f 2 | sort | xargs)" "${request#*/}"
	done
}

@test "workers do not get the GPU of another job, even if salloc runs on their only host" {
	# The outer job holds GPU 0 of n1.
	inside salloc --quiet --nodelist=n1 --gres=gpu:1 unshare --uts sh -c 'hostname n1 && exec "$@"' sh \
		env -i PATH="$PATH" HOME="$HOME" SLURM_CONF="$SLURM_CONF" LD_LIBRARY_PATH="${LD_LIBRARY_PATH:-}" \
		salloc --quiet --nodelist=n1 --gres=gpu:1 \
		"$DSTRAIN" run --launch --quiet --run-dir run -- sh -c 'echo $CUDA_VISIBLE_DEVICES'
	assert_equal "$(cat run/logs/rank-*.log)" 1
}

@test "a worker that is killed ends the others, with exit 3" {
	cat >kill.sh <<-'END'
		"$DSTRAIN" run recipe.yaml --hosts slurm --run-dir run --set train.epochs=1000000 --set fault.compute=10ms &
		until grep -qs '"step"' run/metrics.jsonl; do sleep 0.05; done
		kill -9 $(pgrep -f "dstrain worker" | tail -n 1)
		wait $!
		status=$?
		while pgrep -f "dstrain worker"; do sleep 0.05; done
		exit $status
	END
	run job sh kill.sh
	assert_failure 3
	assert_line --partial 'was killed by SIGKILL'
}

@test "outside a job, --hosts slurm is an error with a remedy" {
	run "$DSTRAIN" run recipe.yaml --hosts slurm
	assert_failure 2
	assert_line --partial "'slurm' selects the hosts of the current Slurm job, but dstrain is not running in a job"
}
