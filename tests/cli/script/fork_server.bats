#!/usr/bin/env bats
# Later starts of a script are forked from a process that has its imports, and see what the first one saw.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell; dstrain.bash sets variables

load ../../support/dstrain

# `einops` stands in for a package that takes long to import. A run with train.share=measured starts a script twice.
setup() {
	dstrain_setup
	mkdir packages
	echo 'open("imports", "a").write("x")' >packages/einops.py
	export PYTHONPATH=$PWD/packages
	cat >script.py <<-'END'
		"""Its docstring."""
		from __future__ import annotations
		import einops
		"no docstring"
		import os, sys
		import numpy as np
		import dstrain
		open("starts", "a").write("x")
		again = os.path.getsize("starts") > int(os.environ["DSTRAIN_WORLD"])
		exec(os.environ.get("PREPARE", ""))
		run = dstrain.attach_arrays([np.zeros(4)], samples=512)
		for samples in run.batches():
		    exec(os.environ.get("EACH", ""))
		    run.log(1.0)
		    run.update(run.sum([np.ones(4)]))
	END
	cat >recipe.yaml <<-'END'
		hosts: local:1
		model: {script: script.py, python: /usr/bin/python3, arguments: [one, "", "2 3"]}
		train: {steps: 20, batch: 64, share: measured}
		checkpoint: {every: 0}
	END
}

count() { # FILE: of imports or starts
	stat -c %s "$1"
}

@test "a restarted script repeats no imports, and sees the same environment" {
	cat >facts.py <<-'END'
		import json, multiprocessing, signal, subprocess, threading
		def answer(queue):
		    queue.put([__name__, os.getcwd()])
		def ask(way):
		    context = multiprocessing.get_context(way)
		    queue = context.SimpleQueue()
		    process = context.Process(target=answer, args=(queue,))
		    process.start()
		    process.join()
		    return queue.get() if process.exitcode == 0 else process.exitcode
		child = os.fork()
		if not child:
		    os._exit(5)
		link = lambda number: os.readlink(f"/proc/self/fd/{number}").partition(":")[0]
		facts = [__name__, __doc__, __file__, sys.argv, sys.path, sys.flags, os.getcwd(), dict(os.environ),
		         ask.__annotations__, os.getppid(), os.getsid(0) == os.getpgid(0) == os.getpid(),
		         open("/proc/self/cmdline").read(), open("/proc/self/comm").read(),
		         open("/proc/self/limits").read(), [link(number) for number in range(4)], sys.stdin.read(),
		         [str(signal.getsignal(number)) for number in range(1, 32)], os.nice(0), threading.active_count(),
		         os.waitpid(child, 0)[1], subprocess.call(["sh", "-c", "exit 6"]), ask("fork")]
		try:
		    facts.append(os.wait())
		except ChildProcessError:
		    facts.append("no other child")
		print(json.dumps(facts))
		print(np.random.random(), file=open("random", "a"))
	END
	PREPARE='exec(open("facts.py").read())' train
	assert_equal "$(count imports) $(count starts)" "1 2"
	grep '^\["__main__"' run/logs/rank-0.log >facts
	assert_equal "$(wc -l <facts)" 2
	assert_equal "$(head -n 1 facts)" "$(tail -n 1 facts)"
	assert_equal "$(sort -u random | wc -l)" 2
}

@test "a second start fails as the first would" {
	assert_fails() { # MESSAGE EACH
		rm -f starts
		EACH="if again: $2" run train --run-dir "run$((++runs))"
		assert_failure
		assert_output --partial "$1"
		refute [ -s imports ] || assert_equal "$(count imports)" "$runs"
	}
	runs=0
	assert_fails "the script failed: ValueError: no more pictures (script.py, line 13)" "raise ValueError('no more pictures')"
	run -0 grep -A 1 "^Traceback" run1/logs/rank-0.log
	assert_line --index 1 "  File \"$PWD/script.py\", line 13, in <module>"
	assert_fails "the script exited with status 3" "sys.exit(3)"
	assert_fails "the script was killed by SIGKILL" "os.kill(os.getpid(), 9)"
}

@test "a script has no future features but its own" {
	sed -i /__future__/d script.py
	PREPARE=$'def f(x: int): pass\nassert f.__annotations__ == {"x": int}' train
}

@test "where a fork would lose a thread, or the script has changed, each start is a new one" {
	PREPARE="open(__file__, 'a').write('# edited')" train --run-dir changed
	assert_equal "$(count imports)" 2
	echo 'import threading; threading.Thread(target=threading.Event().wait, daemon=True).start()' >>packages/einops.py
	train --run-dir threads
	assert_equal "$(count imports)" 4
	grep -q "will have to repeat its imports: the imported modules started threads (1 running)" threads/logs/rank-0.log
}

@test "survivors import nothing again, and no process outlives its worker" {
	begin 5 --ranks 1..2 --hosts local:2 --set train.share=equal --set train.steps=1000000
	kill -9 "$(pgrep -o -f "dstrain/__main__.py $PWD/script.py")"
	wait_for 60 has_views run 2
	assert_equal "$(count imports) $(count starts)" "2 4"
	kill -9 "$(pgrep -o -f "dstrain/__main__.py $PWD/script.py")"
	wait_for 60 has_views run 3
	assert_equal "$(count imports) $(count starts)" "2 6"
	kill -9 "$orchestrator" "$(worker_of 0)" "$(worker_of 1)"
	wait_for 20 no_script
}
