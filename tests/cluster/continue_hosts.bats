#!/usr/bin/env bats
# An unchanged script with unequal batches and on_failure: continue, on hosts that leave and return.
# Slow: three hosts start PyTorch twice.
# bats file_tags=long

load ../support/lab
load ../support/lean

setup_file() {
	lab_up four
}

has_ranks() { # COUNTS: of all memberships so far; the last one has taken steps
	[ "$(grep -o '"members","step":[0-9]*,"ranks":[0-9]*' run/metrics.jsonl | sed 's/.*://' | xargs)" = "$1" ] &&
		[ "$(tac run/metrics.jsonl | sed '/"members"/q' | grep -c '"kind":"step"')" -ge 5 ]
}

start_training() {
	sed -i 's/h1: {/&share: 2, /; /h4: {/d' hosts.yaml
	lab exec h1 rm -f /root/end
	lean_torch_on_hosts
	cat >train.py <<-'END'
		import contextlib, itertools, os, time
		# At the idle priority of an owned host, a busy machine would hardly run this script.
		os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
		os.setpriority(os.PRIO_PROCESS, 0, 0)
		with contextlib.suppress(OSError), open("/proc/self/autogroup", "w") as group:
		    group.write("0")
		import torch, torch.distributed as dist
		from torch.utils.data import DataLoader, DistributedSampler
		dist.init_process_group("gloo")
		torch.manual_seed(0)
		data, net = torch.randn(600, 20), torch.nn.Linear(20, 2)
		optimizer, first = torch.optim.AdamW(net.parameters(), 0.02), 0
		if os.path.exists("last.pt"):
		    first, weights, state = torch.load("last.pt")
		    net.load_state_dict(weights), optimizer.load_state_dict(state)
		print("first", first)
		model = torch.nn.parallel.DistributedDataParallel(net)
		loader = DataLoader(data, 8, sampler=DistributedSampler(data))
		for step, x in enumerate((x for _ in itertools.count() for x in loader), first + 1):
		    optimizer.zero_grad()
		    torch.nn.functional.cross_entropy(model(x), (x.sum(1) > 0).long()).backward()
		    optimizer.step()
		    if step % 20 == 0 and dist.get_rank() == 0:
		        torch.save([step, net.state_dict(), optimizer.state_dict()], "last.pt")
		    dist.broadcast(ends := torch.tensor(step >= 100 and os.path.exists("/root/end")), 0)
		    if ends:
		        break
		    time.sleep(0.05)
		print("accuracy", (net(data).argmax(1) == (data.sum(1) > 0)).float().mean().item())
	END
	user run --hosts hosts.yaml --run-dir run --auto --ranks 2..3 --set on_failure=continue \
		-- /usr/bin/python3 train.py >out 2>said 3>&- &
	wait_for 300 has_ranks 3 || { cat said && false; }
}

end_training() {
	lab exec h1 touch /root/end
	wait $! || { cat said && false; }
	assert_true "$(sed -n 's/^accuracy //p' out) > 0.9"
	grep -Eq '"skipped_samples": ?[1-9]' run/result.json
	test -s run/outputs/last.pt
	for host in h1 h2 h3; do until_true no_worker_on $host; done
}

@test "training goes on without a host whose cable is pulled, which returns at a checkpoint" {
	start_training
	lab link h3 down
	wait_for 300 has_ranks "3 2" || { cat said && false; }
	run -0 user status run
	refute_line --regexp '^network '
	lab link h3 up
	wait_for 300 has_ranks "3 2 3" || { cat said && false; }
	run -0 user status run
	assert_line --regexp '^network '
	end_training
	run -0 grep -c '^first [1-9][0-9]*0$' out
	assert_output 1
	grep -q "batch size per rank: 12 6 6" said
}

# bats test_tags=extended
@test "training goes on without a host that its owner needs" {
	sed -i 's/h2: {/&owner: {}, /' hosts.yaml
	keep_priority h2
	start_training
	lab exec h2 touch /root/.dstrain-busy
	wait_for 300 has_ranks "3 2" || { cat said && false; }
	until_true no_worker_on h2
	end_training
	assert_equal "$(grep '^first' out)" "first 0"
	grep -Eq '^ended with +2 of them' out
}
