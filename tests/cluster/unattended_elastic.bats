#!/usr/bin/env bats
# The coordinator of an unattended run with --ranks changes its hosts without the starting machine.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # quoted text is expanded on the hosts; pid comes from `begin`
# Slow: hosts are lost by timeouts.
# bats file_tags=long

load ../support/lab
load ../support/lean

setup_file() {
	echo 'hosts: 3' >"$BATS_FILE_TMPDIR/three.yaml"
	lab_up "$BATS_FILE_TMPDIR/three.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/$LAB_NAME/ssh_config
}

home_of() { # HOST
	echo "$LAB_DIR/$LAB_NAME/hosts/$1/home"
}

reboot_host() { # HOST
	lab exec "$1" sh -c "kill -9 $(workers_on "$1" | xargs) 2>/dev/null; :"
}

teardown() {
	cd "$BATS_TEST_TMPDIR" || return
	tail -n 30 run/logs/orchestrator.log "$(home_of h1)"/.cache/dstrain/runs/*/logs/coordinator.log || true
	lab run -- ip link set eth0 up
	[ "${BATS_TEST_COMPLETED:-}" ] || user stop run --now || true
	for host in h1 h2 h3; do
		lab link "$host" up
		reboot_host "$host"
		rm -rf "$(home_of "$host")"/{.dstrain-busy,go,slow,.cache/dstrain/runs,.cache/dstrain/work}
	done
}

# Reads the coordinator's disk, which needs no network.
has_members() { # HOSTS [COORDINATOR]
	[ "$(grep -hs '"kind":"members"' "$(home_of "${2:-h1}")"/.cache/dstrain/runs/*.0/metrics.jsonl | tail -n 1 |
		grep -o '"host":"h.' | cut -c 9- | xargs)" = "$1" ]
}

has_stepped() {
	tail -qn 1 "$(home_of h1)"/.cache/dstrain/runs/*.0/metrics.jsonl | grep -q '"kind":"step"'
}

has_logged() { # PATTERN
	grep -q "$1" "$(home_of h1)"/.cache/dstrain/runs/*.0/logs/*.log
}

status_has() { # PATTERN
	user status run | grep -E "$1"
}

has_ended() {
	test -e "$(echo "$(home_of h1)"/.cache/dstrain/runs/*.0)/result.json"
}

lose_and_regain() { # HOST OTHERS
	lab run -- ip link set eth0 down
	lab link "$1" down
	until_true has_members "$2"
	until_true has_stepped
	lab link "$1" up
	until_true has_members 'h1 h2 h3'
	until_true has_stepped
}

end_follower() {
	kill -TERM "$(user status run --json | json 'it["pid"]')"
	until_true test ! -e run/socket
	until_true test ! -e run/lock.holder
}

assert_idle() {
	for host in h1 h2 h3; do until_true no_worker_on $host; done
}

# Other numbers of ranks round the sums differently.
assert_same_weights() { # FILE FILE
	python3 - "$@" <<-'END'
		import array, sys
		files = [open(path, "rb").read() for path in sys.argv[1:]]
		one, two = (array.array("f", data[8 + int.from_bytes(data[:8], "little"):]) for data in files)
		error = max(abs(a - b) for a, b in zip(one, two))
		assert len(one) == len(two) and error < 1e-4, error
	END
}

assert_undisturbed() { # STEPS
	user run run/recipe.yaml --hosts local:3 --run-dir whole --quiet --set fault.compute=0s --set train.steps="$1"
	assert_same_weights {run,whole}/checkpoints/step-"$1"/model.safetensors
	assert_equal "$(sed -n 's/^{"kind":"step","step":\([0-9]*\).*/\1/p' run/metrics.jsonl)" "$(seq "$1")"
	assert_idle
}

@test "a built-in run loses a host and regains it while the starting machine is offline" {
	begin run 5 --unattended --ranks 1..3 --set train.steps=100000 --set fault.compute=100ms --set model=softmax
	lose_and_regain h2 'h1 h3'
	lab run -- ip link set eth0 up
	until_true user stop run
	assert_undisturbed "$(json 'it["step"]' <run/result.json)"
}

# bats test_tags=extended
@test "a built-in run loses a host, regains it and finishes while the starting machine is offline" {
	begin run 5 --unattended --ranks 1..3 --set train.steps=900 --set fault.compute=100ms --set model=softmax
	lose_and_regain h2 'h1 h3'
	wait_for 300 has_ended
	lab run -- ip link set eth0 up
	wait "$pid"
	assert_undisturbed 900
}

# The script trains until /root/go exists, or for the given number of steps.
train_script() { # FLAG...
	[ -d "$(home_of h1)/lean" ] || { lean_torch_on_hosts && cp hosts.yaml "$BATS_FILE_TMPDIR/lean.yaml"; }
	mkdir project
	cat >project/train.py <<-'END'
		import itertools, os, sys, time, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		torch.manual_seed(0)
		data, net, first = torch.randn(7, 12, 20), torch.nn.Linear(20, 2), 0
		optimizer = torch.optim.SGD(net.parameters(), 0.02, 0.5)
		if os.path.exists("last.pt"):
		    first, weights, state = torch.load("last.pt")
		    net.load_state_dict(weights)
		    optimizer.load_state_dict(state)
		print("first", first)
		model = torch.nn.parallel.DistributedDataParallel(net)
		for step in itertools.count(first + 1):
		    x = data[step % 7, dist.get_rank()::dist.get_world_size()]
		    optimizer.zero_grad()
		    torch.nn.functional.cross_entropy(model(x), (x.sum(1) > 0).long()).backward()
		    optimizer.step()
		    if step % 10 == 0 and dist.get_rank() == 0:
		        torch.save([step, net.state_dict(), optimizer.state_dict()], "last.pt")
		    ends = torch.tensor(step == int(sys.argv[1]) if sys.argv[1:] else os.path.exists("/root/go"))
		    dist.broadcast(ends, 0)
		    if ends:
		        break
		    time.sleep(0 if sys.argv[1:] else 0.1)
		if dist.get_rank() == 0:
		    with open("weights.bin", "wb") as file:
		        file.write(bytes(8) + net.weight.detach().numpy().tobytes())
		    print("last", step)
	END
	(cd project && user run --hosts "$BATS_FILE_TMPDIR/lean.yaml" --run-dir ../run --unattended --detach --ranks 1..3 \
		--set outputs_every=1s "$@" -- /usr/bin/python3 train.py)
	until_true test -e run/outputs/last.pt
	end_follower
	lose_and_regain h3 'h1 h2'
	touch "$(home_of h1)/go"
	until_true has_ended
	lab run -- ip link set eth0 up
	user resume run
	assert_idle
}

@test "a script loses a host, regains it and finishes while the starting machine is off" {
	train_script
	assert_equal "$(grep -c '^first [1-9]' run/logs/rank-0.log)" 2
	(cd project && user run --hosts h1 --run-dir ../whole -- /usr/bin/python3 train.py "$(sed -n 's/^last //p' ../run/logs/rank-0.log)")
	assert_same_weights {run,whole}/outputs/weights.bin
}

# bats test_tags=extended
@test "on_failure: continue restarts a script only for the host's return" {
	train_script --set on_failure=continue --auto
	assert_equal "$(grep -c '^first [1-9]' run/logs/rank-0.log)" 1
}

# Starts a script that shows its input and the length of its secret. It ignores SIGTERM where ~/slow exists.
begin_reader() {
	mkdir project
	echo first >input
	echo '[ ! -e ~/slow ] || trap "" TERM; echo "read $(cat "$1") ${#TOKEN} of $WORLD_SIZE"; sleep 999' >project/read.sh
	(cd project && TOKEN=secret-value user run --hosts ../hosts.yaml --run-dir ../run --unattended --detach --ranks 1..3 \
		--env TOKEN --set "inputs=$BATS_TEST_TMPDIR/input" "$@" -- sh read.sh "$BATS_TEST_TMPDIR/input")
}

has_read() { # RANK COUNT WORLD
	[ "$(grep -c "^read first 12 of $3" "run/logs/rank-$1.log")" -ge "$2" ]
}

@test "a rebooted host returns with the original inputs and secrets" {
	begin_reader
	until_true has_read 1 1 3
	until_true has_read 2 1 3
	echo second >input
	reboot_host h2
	until_true has_read 2 2 3
	until_true has_read 1 2 3
	run -1 grep -rlI secret-value run "$LAB_DIR/$LAB_NAME"/hosts/*/home/.cache
	user stop run
	assert_idle
}

# bats test_tags=extended
@test "a later follower takes a rebooted host back, unless the inputs have changed" {
	begin_reader
	until_true has_read 2 1 3
	end_follower
	reboot_host h3
	TOKEN=secret-value user status run
	until_true has_read 2 2 3
	end_follower
	echo second >input
	reboot_host h3
	TOKEN=secret-value user status run
	until_true grep -q 'hosts cannot join until' run/logs/orchestrator.log
	until_true has_members 'h1 h2'
	user stop run
}

@test "owners take turns without using up a script's restarts, even if it is too slow to leave" {
	echo 'hosts: {h1: {}, h2: {owner: {}}, h3: {owner: {}}}' >hosts.yaml
	keep_priority h2 h3
	touch "$(home_of h2)/slow" "$(home_of h3)/.dstrain-busy"
	begin_reader --set model.max_restarts=0
	until_true has_read 1 1 2
	end_follower
	until_true has_members 'h1 h2'
	touch "$(home_of h2)/.dstrain-busy"
	until_true has_logged "'h2' is reserved.*stopping"
	rm "$(home_of h3)/.dstrain-busy"
	until_true has_members 'h1 h3'
	user stop run
	assert_idle
}

@test "resize adds and removes hosts, and the coordinator plans for them without the data's path" {
	seq 200 | awk 'BEGIN { print "x,y" } { print $1 "," $1 % 2 }' >rows.csv
	user run recipe.yaml --hosts h1,h2 --run-dir run --unattended --detach --ranks 1..3 --set data=csv \
		--set data.train=rows.csv --set data.label=y --set train.steps=1000000 --set train.eval_every=0 \
		--set fault.compute=50ms --set plan.links=probe --set plan.probe_seconds=1s
	end_follower
	run -1 user resize run --ranks 3..4
	assert_output --partial 'the hosts have only 2'
	run -1 user resize run --hosts h1,local
	assert_equal "$(user status run --json | json 'it["started"]')" "$(json 'it["result"]["started"]' <run/unattended.json)"
	lab link h3 down
	user resize run --hosts h1,h2,h3
	until_true status_has 'last retry: h3: '
	status_has '^resize +pending'
	grep -q 'warning: h3: ' run/logs/orchestrator.log
	lab link h3 up
	until_true has_members 'h1 h2 h3'
	rm rows.csv
	user resize run --hosts h2,h3 --ranks 2
	until_true has_members 'h2 h3'
	user stop run
	assert_equal "$(json 'it["ranks"]' <run/elastic.json) $(json 'it["hosts"]' <run/result.json)" '2 2'
	assert_idle
}

@test "resize takes new SSH settings, keeps those of removed hosts, and refuses to lose the coordinator" {
	sed '/^  h3:/d; s/^  h2:/  second:/' hosts.yaml >two.yaml
	echo 'hosts: {h1: {port: 2222}}' >wrong.yaml
	echo 'hosts: {h1: {}}' >hosts.yaml
	begin_reader
	run -1 user resize run --hosts wrong.yaml
	user resize run --hosts two.yaml
	cp wrong.yaml run/hosts.yaml # as if the original settings no longer worked
	user resize run --hosts h1
	user resize run --hosts h1,second
	until_true has_read 1 1 2
	user stop run
	assert_idle
}

# bats test_tags=extended
@test "a coordinator that is cut off stops training, and leads to the run that has moved" {
	echo '{hosts: {h1: {}, h2: {}, h3: {}}, connect_timeout: 3s}' >hosts.yaml
	begin run 30 --unattended --ranks 1..3 --set checkpoint.every=10 --set fault.compute=50ms
	lab link h1 down
	wait_for 180 has_members 'h2 h3' h2
	until_true status_has ' - +resume$'
	has_logged 'the coordinator is cut off.*waiting'
	lab link h1 up
	until_true has_members 'h1 h2 h3' h2
	end_follower
	rm -r run
	run -0 user resume --from h1 run --run-dir run --detach
	assert_output --partial 'the run has moved'
	assert_equal "$(user status run --json | json 'it["coordinator"]')" h2
	user stop run
	assert_idle
}
