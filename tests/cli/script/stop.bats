#!/usr/bin/env bats
# Stopping a script: which of its processes gets which signal. Its streams and its umask.
# shellcheck disable=SC2016,SC2154 # programs in single quotes; names of dstrain.bash

load ../../support/dstrain
load ../../support/lean

setup_file() {
	lean_torch
}

setup() {
	dstrain_setup
	cat >save.py <<-'END'
		import multiprocessing, signal, sys, time
		def save(cause, *_):
		    time.sleep(0.3)
		    print(signal.Signals(cause).name, loader.is_alive(), file=open("saved", "a"))
		    loader.kill()
		    raise KeyboardInterrupt
		loader = multiprocessing.get_context("fork").Process(target=time.sleep, args=(600,), daemon=True)
		loader.start()
		for name in sys.argv[1:]:
		    signal.signal(getattr(signal, name), save)
		try:
		    open("ready", "w").close()
		    while True:
		        time.sleep(0.05)
		except KeyboardInterrupt:
		    if not sys.argv[1:]:
		        save(signal.SIGINT)
	END
}

stops() { # EXPECTED [FLAGS] -- COMMAND...
	rm -rf run ready saved
	./dstrain run --run-dir run --grace 60 "${@:2}" >out 2>said 3>&- &
	wait_for 60 test -e ready
	kill -INT $!
	wait $! || assert_equal $? 130
	is_state run stopped
	assert_equal "$(xargs <saved)" "$1"
}

@test "a script gets KeyboardInterrupt unless it handles SIGTERM, and keeps its children" {
	stops "SIGINT True" -- python3 save.py
	assert_equal "$(grep -c '^KeyboardInterrupt$' said) $(grep -c File said)" "2 0"
	assert grep -q 'save.py", line' run/logs/rank-0.log
	stops "SIGTERM True" -- python3 save.py SIGTERM SIGINT
	stops "SIGINT True" --launch -- python3 save.py
}

@test "wrappers wait for the script, and do not start their next command" {
	echo 'python3 save.py "$@" | cat; echo next >>saved' >inner.sh
	echo 'import subprocess; subprocess.run(["timeout", "600", "sh", "inner.sh"])' >outer.py
	stops "SIGTERM True" -- sh -c 'bash inner.sh SIGTERM; echo next >>saved'
	stops "SIGINT True" -- python3 outer.py
	stops "SIGINT True" -- sh -c 'trap "" TERM; python3 save.py & wait; echo next >>saved'
	refute grep suspended said
}

@test "the traps of a wrapper run after the script has saved, unless they make it save" {
	stops "SIGINT True trap" -- bash -c 'trap "echo trap >>saved" EXIT; python3 save.py; echo next >>saved'
	stops "SIGTERM True trap" -- sh -c \
		'trap "kill \$!; wait; echo trap >>saved; exit" TERM; python3 save.py SIGTERM & wait'
	stops "SIGUSR1 True" -- sh -c 'trap "kill -USR1 \$!; wait" TERM; python3 save.py SIGUSR1 & wait'
}

@test "a rank that waits for an interrupted one in its backward pass saves too" {
	cat >train.py <<-'END'
		import time, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(3, 2))
		optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
		try:
		    for step in range(4):
		        while step == 3 and dist.get_rank() == 1:
		            time.sleep(0.1)
		        loss = model(torch.randn(8, 3)).sum()
		        if step == 3:
		            model.module.bias.register_hook(lambda _: open("ready", "w").close())
		        loss.backward()
		        optimizer.step()
		except KeyboardInterrupt:
		    print(len(model.state_dict()), file=open("saved", "a"))
	END
	echo 'import subprocess, sys; subprocess.run([sys.executable, "train.py"], capture_output=True)' >outer.py
	stops "2 2" -H local:2 -- "${PYTHON:-/usr/bin/python3}" outer.py
	stops "2 2" -H local:2 --set compress=int8 -- "${PYTHON:-/usr/bin/python3}" train.py
}

# Ranks take local steps until a handler sets a flag. Rank 1 waits for the flag in step $1, and rank 0
# is ready in step $2. Each saves its step, its own weight, and the weight in its state_dict().
stop_with_flag() {
	cat >flag.py <<-'END'
		import itertools, signal, sys, time, torch, torch.distributed as dist
		dist.init_process_group("gloo")
		rank, flag = dist.get_rank(), []
		signal.signal(signal.SIGTERM, lambda *_: flag.append(1))
		net = torch.nn.Linear(1, 1, bias=False)
		net.weight.data.zero_()
		model = torch.nn.parallel.DistributedDataParallel(net)
		optimizer = torch.optim.SGD(model.parameters(), lr=1)
		for step in itertools.count(1):
		    optimizer.zero_grad()
		    model(torch.tensor([-2.0 - 2 * rank])).backward()
		    if step == int(sys.argv[2 - rank]):
		        open(f"ready{rank}", "w").close()
		    while step == int(sys.argv[1]) and (rank or sys.argv[1] == sys.argv[2]) and not flag:
		        time.sleep(0.05)
		    time.sleep(0.3 * rank * len(flag))
		    optimizer.step()
		    if flag:
		        break
		with open(f"saved{rank}", "w") as file:
		    print(step, int(net.weight), int(net.state_dict()["weight"]), file=file)
		dist.barrier()
	END
	./dstrain run --run-dir run --grace 120 -H local:2 --sync local_sgd --set sync.period=8 -- \
		"${PYTHON:-/usr/bin/python3}" flag.py "$@" >out 2>said 3>&- &
	wait_for 120 test -e ready0 -a -e ready1
	kill -INT $!
	wait $! || assert_equal $? 130
	is_state run stopped
}

@test "ranks that finish their step after the signal save the exact average" {
	stop_with_flag 3 3
	assert_equal "$(cat saved0 saved1 | xargs)" "3 6 9 3 12 9"
}

@test "a rank that waits for an exchange finishes its step, although the other stops earlier" {
	stop_with_flag 2 8
	assert_equal "$(cat saved0)" "8 16 12"
}

@test "a stop shows a save that is under way, and interrupts the program only afterwards" {
	cat >slow.py <<-'END'
		import os, time
		with open("model.bin", "wb") as file:
		    while not os.path.exists("go"):
		        file.write(bytes(1 << 20))
		        time.sleep(0.3)
		        if file.tell() == 10 << 20:
		            open("ready", "w").close()
		    open("saved", "w").close()
		time.sleep(600)
	END
	./dstrain run --run-dir run --launch -- python3 slow.py >out 2>said 3>&- &
	wait_for 60 test -e ready
	./dstrain stop run 2>shown 3>&- &
	wait_for 60 grep -q 'saving: .* MiB so far' shown
	wait_for 60 grep -q 'saving: .* MiB so far' said
	touch go
	wait $!
	is_state run stopped
	assert test -e saved
}

@test "the streams of rank 0 stay apart, also in an attached terminal, and the log has both" {
	local say='echo "out $RANK"; printf "\n\r1 %%\033[A\n\r2 %%\033[A\r3 %%\rerr\n" >&2'

	./dstrain run --run-dir run -H local:2 -- sh -c "$say" >out 2>said
	assert_equal "$(grep -E '^(out |err)' out)" "out 0"
	assert_equal "$(grep -v '^dstrain: ' said)" $'\nerr'
	assert_equal "$(grep -c 'out 0\|err' run/logs/rank-0.log)" 2
	./dstrain run --run-dir detached --detach -- sh -c "$say; until [ -e go ]; do sleep 0.1; done" 3>&-
	rm said # it still has the line of the first run
	./dstrain attach detached >out 2>said 3>&- &
	wait_for 60 grep -qx err said
	touch go
	wait $!
	assert_equal "$(grep -E '^(out |err)' out)" "out 0"
}

@test "a run outlives the reader of its output" {
	./dstrain run --run-dir run -- seq 200000 | head -n 1 >out
	assert_equal "${PIPESTATUS[0]} $(cat out) $(tail -n 1 run/logs/rank-0.log)" "1 1 200000"
	is_state run 'done'
}

@test "the files of a program and their copies follow the user's umask" {
	umask 027
	./dstrain run --run-dir run --set outputs=made --notify 'touch notified' -- sh -c \
		'mkdir made; touch made/model made/secret; chmod 600 made/secret'
	assert_equal "$(stat -c %a {.,run/outputs}/made/{.,model,secret} | xargs)" "750 640 600 750 640 600"
	assert_equal "$(stat -c %a run run/logs/rank-0.log | xargs)" "700 600"
	assert_equal "$(stat -c %a notified)" 640
}

@test "a slow start gives one line" {
	run ./dstrain run -H local:2 --set train.stall_timeout=8s -- sleep 600
	assert_failure 1
	assert_line --regexp '^dstrain: still waiting for the first step after [0-9]+ s$'
}
