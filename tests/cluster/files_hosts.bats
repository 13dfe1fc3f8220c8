#!/usr/bin/env bats
# Files that a script's ranks share, on hosts without a shared file system.
# bats file_tags=disk

load ../support/lab
load ../support/lean

setup_file() {
	lab_up pair
}

@test "ranks read what another host wrote before a collective" {
	lean_torch_on_hosts
	sed -i 's/h2: {/h2: {slots: 2, /' hosts.yaml
	cp "$REPO/tests/fixtures/scripts/shared_files.py" train.py
	touch obsolete
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_success
	assert_output --partial "version of 'rows.txt', which lacks the changes of other hosts"
	assert_equal "$(grep -h '^final' run/logs/rank-[12].log)" $'final 3\nfinal 3'
	assert_equal "$(find run/outputs/ -path '*/old/*')" ''
	assert [ -f run/outputs/new/2.pt ]
}

@test "a received link follows its original, and is not an output of its host" {
	lean_torch_on_hosts
	cat >train.py <<-'END'
		import pathlib, torch.distributed as dist
		dist.init_process_group("gloo")
		link = pathlib.Path("latest")
		for epoch in range(3):
		    dist.all_gather_object([0, 0], 0)
		    assert epoch == 0 or link.read_text() == str(epoch - 1)
		    dist.barrier()
		    if dist.get_rank() == 0:
		        pathlib.Path(f"ep{epoch}").write_text(str(epoch))
		        link.unlink(missing_ok=True)
		        link.symlink_to(f"ep{epoch}")
	END
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_success
	refute_output --partial 'also wrote'
	assert_equal "$(readlink run/outputs/latest)" ep2
}

@test "on this machine, the user's files and secrets stay, and an outside path is explained" {
	echo '  here: {local: yes}' >>hosts.yaml
	sed -i '/h2: {/d' hosts.yaml
	echo mine | tee model.txt >notes.txt
	echo ignored >.gitignore
	cat >train.py <<-'END'
		import os, pathlib, torch.distributed as dist
		dist.init_process_group("gloo")
		outside = "/root/dstrain-files-test"
		if dist.get_rank() == 0:
		    pathlib.Path("model.txt").write_text("trained")
		    pathlib.Path(outside).touch()
		    os.remove("notes.txt")
		else:
		    pathlib.Path("ignored").write_text("requested")
		    pathlib.Path("account.json").write_text("PRIVATE" + " KEY-----" + "A" * 64)
		paths = [os.path.abspath("model.txt")]
		dist.broadcast_object_list(paths)
		dist.barrier()
		if dist.get_rank() == 0:
		    assert "account.json" not in os.listdir() and os.system("test -L ignored") == 0
		    assert open("ignored").read() == "requested"
		dist.barrier()
		print("read", open(paths[0]).read(), pathlib.Path("model.txt").read_text())
		open(outside)
	END
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_failure 1
	assert_line --partial "not replacing your file 'model.txt' with the one that rank 0 wrote"
	assert_line --partial "not sharing 'account.json' with other hosts, because it is secret (private key)"
	assert_line --partial "'/root/dstrain-files-test' is outside the working directory"
	assert_equal "$(grep ^read run/logs/rank-1.log)" 'read trained trained'
	assert_equal "$(cat model.txt notes.txt)" $'mine\nmine'
}

@test "all ranks list the project and its inputs in this machine's order" {
	local expected

	echo '  here: {local: yes}' >>hosts.yaml
	mkdir project
	cd project
	mkdir -p {data,../input}/{dog,ant,eel,cat,fox,bee}
	touch {data,../input}/{dog,ant,eel,cat,fox,bee}/{3,1,2}
	cat >list.py <<-'END'
		import glob, os, pathlib
		for top in "data", "../input":
		    print("order", os.listdir(top.encode()), glob.glob(top + "/*/*"),
		          [path.name for path in pathlib.Path(top).iterdir()], [row[2] for row in os.walk(top)])
	END
	expected=$(/usr/bin/python3 list.py)
	run user run --hosts ../hosts.yaml --run-dir ../run --set inputs=../input --launch -- /usr/bin/python3 list.py
	assert_success
	for rank in 0 1 2; do
		assert_equal "$(grep ^order "../run/logs/rank-$rank.log")" "$expected"
	done
}
