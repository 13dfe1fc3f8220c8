#!/usr/bin/env bats
# The recipe key `outputs` on this machine; tests/cluster/outputs_hosts.bats has remote hosts.
# shellcheck disable=SC2016,SC2154 # programs in single quotes; names of dstrain.bash
# bats file_tags=address

load ../../support/dstrain

launch() { # OUTPUTS PROGRAM [FLAGS]
	./dstrain run --launch --run-dir run --set "outputs=$1" "${@:3}" -- sh -c "$2"
}

files_in() { # DIR
	(cd "$1" && find . ! -type d | cut -c 3- | LC_ALL=C sort | paste -sd ' ')
}

@test "the program's outputs are copied, except links, older files and unlisted files" {
	mkdir out private
	echo mine | tee out/older >private/key
	run launch '[./out/, "*.pt", missing]' 'mkdir out/a; echo 1 >out/a/b; echo 2 >model.pt; echo 3 >other
		printf "echo ran" >"out/x y$(printf "\377")"; chmod +x out/x*; ln -s ../private out/link'
	assert_success
	assert_equal "$(files_in run/outputs)" $'model.pt out/a/b out/x y\377'
	[ -x run/outputs/out/x\ y$'\377' ]
	assert_line 'saved files  3 in run/outputs'
	assert_line "dstrain: warning: outputs: the program wrote no file that matches 'missing'"
	assert_line --partial "not copying 1 symbolic link among the outputs, such as 'out/link'"
	assert_equal "$(cat out/older out/a/b)" $'mine\n1'
}

@test "the command and the outputs are named once, whether the run finishes or fails" {
	run -0 launch model.pt 'echo weights >model.pt'
	assert_equal "$(grep -c 'echo weights' <<<"$output") $(grep -c run/outputs <<<"$output")" '1 1'
	rm -r run model.pt
	run ! launch model.pt 'echo weights >model.pt; false'
	assert_line "dstrain: outputs: 1 file (8 B) in 'run/outputs'"
}

@test "the summary names what torch.save has written tensors into, under any name" {
	cat >save.py <<-'END'
		import torch
		torch.save(torch.nn.Linear(99, 99), "out/tiny.model")
		for name in "params.00002", "optimizer_best.pkl":
		    torch.save({"w": torch.ones(1)}, f"out/{name}")
		torch.save({"rate": 0.1}, "out/training_args.bin")
	END
	launch out 'mkdir out; /usr/bin/python3 save.py; echo text | tee out/tokenizer.model >out/params.json'
	assert_equal "$(json '" ".join(sorted(it["outputs"]["models"]))' <run/result.json)" \
		'out/params.00002 out/tiny.model'
}

@test "outputs must be inside the program's directory" {
	for path in /tmp/out ../out out/../.. . \~/out; do
		run launch "$path" true
		assert_failure 2
		assert_output --partial "outputs: '$path' is not inside the program's directory"
	done
	[ ! -e run ]
}

@test "run directories are not outputs" {
	./dstrain run --launch --quiet --set outputs=runs -- sh -c 'echo 1 >runs/events'
	assert_equal "$(files_in runs/*/outputs)" runs/events
}

@test "files that a failure has cut short do not replace good copies" {
	cat >save.py <<-'END'
		import json, os, sys, zipfile
		def save(directory):
		    os.makedirs(directory, exist_ok=True)
		    with zipfile.ZipFile(f"{directory}/model.pt", "w") as file:
		        file.writestr("data", bytes(1000))
		    header = json.dumps({"w": {"data_offsets": [0, 64]}}).encode()
		    open(f"{directory}/w.safetensors", "wb").write(len(header).to_bytes(8, "little") + header + bytes(64))
		    open(f"{directory}/state.pkl", "wb").write(bytes(5000))
		again = os.path.exists("out")
		save("out")
		open("out/log", "a").write("line\n")
		if again:
		    save("out/step-2")
		    for name, cut in ("model.pt", 30), ("w.safetensors", 1), ("state.pkl", 2000), ("step-2/model.pt", 30):
		        os.truncate(f"out/{name}", os.path.getsize(f"out/{name}") - cut)
		    sys.exit(1)
	END
	launch out 'python3 save.py' --quiet
	cp -r out good
	run ./dstrain resume run
	assert_failure 1
	assert_line --partial "6 output files, such as 'out/model.pt', may be half-written; saved in 'run/outputs.partial'"
	assert_equal "$(files_in run/outputs)" 'out/log out/model.pt out/state.pkl out/w.safetensors'
	diff -r -x log good run/outputs/out
	assert_equal "$(cat run/outputs/out/log)" $'line\nline'
	cmp out/model.pt run/outputs.partial/out/model.pt
	./dstrain resume run --quiet --set launch.command='[diff, -r, -x, log, -x, step-2, good, out]'
}

@test "while the program runs, closed files are copied and removed ones are removed" {
	launch out 'mkdir -p out/1; echo good | tee out/1/a >out/b; until [ -e run/outputs/out/b ]; do sleep 0.05; done
		exec 4>out/b; echo half-written >&4; mkdir out/2; echo 2 >out/2/a; rm -r out/1
		until [ ! -e run/outputs/out/1 ] && [ -e run/outputs/out/2/a ]; do sleep 0.05; done
		cp run/outputs/out/b seen' --quiet --set outputs_every=0.1s
	assert_equal "$(cat seen run/outputs/out/b)" $'good\nhalf-written'
}

@test "a resume restores missing files, and keeps a file of the user's that is in the way" {
	launch out 'mkdir -p out; echo run | tee -a out/a >>out/b' --quiet
	rm out/a
	echo mine >out/b
	run ./dstrain resume run
	assert_success
	assert_line --regexp "warning: moving 1 file, such as 'out/b', to '.*/.dstrain-old/[0-9.]+' to restore"
	assert_equal "$(cat .dstrain-old/*/out/b out/a run/outputs/out/b)" $'mine\nrun\nrun\nrun\nrun'
}

@test "runs that share a directory resume from their own files" {
	local save='cat out/* >found; echo $0 | tee -a out/last >out/step-$0'

	printf 'nic: 1gbit\ndelay: 1ms\nracks: {r1: "h[1-3]"}\n' >network.yaml
	mkdir out
	echo mine >out/older
	for name in a b; do
		rm -f out/last out/step-*
		./dstrain run --quiet --emulate network.yaml --run-dir $name --set outputs=out \
			-- sh -c "[ \$RANK != 0 ] || { $save; }" $name
	done
	for name in a b; do
		run ./dstrain resume $name
		assert_success
		assert_line --partial "warning: moving 2 files, such as 'out/last', to"
		assert_equal "$(xargs <found)" "$name mine $name"
		assert_equal "$(files_in $name/outputs)" "out/last out/step-$name"
		assert_equal "$(xargs <$name/outputs/out/last)" "$name $name"
	done
}

@test "after a crash, files on this machine neither replace nor remove the run's copies" {
	launch out '[ ! -e out ] || exec cp -r out found; mkdir out; echo run | tee out/a >out/b
		until [ -e run/outputs/out/a ] && [ -e run/outputs/out/b ]; do sleep 0.05; done
		echo $$ >pid; exec sleep 600' --set outputs_every=0.1s --detach 3>&-
	wait_for 60 test -s pid
	orchestrator=$(./dstrain status run --json | json 'it["pid"]')
	kill -9 "$orchestrator"
	wait_for 60 sh -c "! ls /proc/$orchestrator/task/*/fd/*" # a thread in fsync still holds the run's lock
	wait_for 60 test ! -e "/proc/$(cat pid)/cwd"
	echo other | tee out/a >out/new
	rm out/b
	run ./dstrain resume run
	assert_success
	assert_line --partial "warning: moving 1 file, such as 'out/a', to"
	assert_line --regexp "warning: assuming that this run wrote 1 file in .* such as 'out/new'"
	assert_equal "$(cat {found,run/outputs/out}/{a,b,new} .dstrain-old/*/out/a | xargs)" \
		'run run other run run other other'
}
