#!/usr/bin/env bats
# Files that a script's ranks share at barriers, on hosts without a shared file system.

load ../support/lab
load ../support/lean

setup_file() {
	lab_up pair
}

@test "ranks read what another host wrote before a barrier" {
	lean_torch_on_hosts
	sed -i 's/h2: {/h2: {slots: 2, /' hosts.yaml
	cp "$REPO/tests/fixtures/scripts/shared_files.py" train.py
	touch obsolete
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_success
	assert_equal "$(grep -h '^final' run/logs/rank-[12].log)" $'final 3\nfinal 3'
}

@test "offered files are listed from the start, copied when opened, and removed from their holder" {
	lean_torch_on_hosts
	cat >train.py <<-'END'
		import glob, os, pathlib, shutil, time
		holds = os.environ["RANK"] == "1"
		names = ["step-1/state.bin", "step-2/state.bin", "best/state.bin", "both/state.bin"]
		for name in names if holds else names[3:]:
		    os.mkdir(os.path.dirname(name))
		    pathlib.Path(name).write_text(name * 9999)
		if holds:
		    pathlib.Path(".dstrain-offered").write_text("\n".join([*names, "absent", "../x", ""]))
		os.environ["DSTRAIN_STARTED"] = str(time.time())  # as if a restart had written them
		import torch.distributed as dist
		dist.init_process_group("gloo")
		if not holds:
		    assert sorted(glob.glob("*/*.bin")) == sorted(names)
		    assert open(names[1]).read() == names[1] * 9999
		    shutil.rmtree("step-1")
		    pathlib.Path(names[2]).write_text("better")
		    open(names[3]).close()
		    assert open(".dstrain-received").read().split()[1::2] == [names[1]]
		dist.barrier()
		assert glob.glob("step-*") == ["step-2"] and open(names[2]).read() == "better"
	END
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_success
}

@test "on this machine, the user's files stay, and a path outside the directory is explained" {
	echo '  here: {local: yes}' >>hosts.yaml
	sed -i '/h2: {/d' hosts.yaml
	echo mine | tee model.txt >notes.txt
	cat >train.py <<-'END'
		import os, pathlib, torch.distributed as dist
		dist.init_process_group("gloo")
		outside = "/root/dstrain-files-test"
		if dist.get_rank() == 0:
		    pathlib.Path("model.txt").write_text("trained")
		    pathlib.Path(outside).touch()
		    os.remove("notes.txt")
		paths = [os.path.abspath("model.txt")]
		dist.broadcast_object_list(paths)
		dist.barrier()
		print("read", open(paths[0]).read(), pathlib.Path("model.txt").read_text())
		open(outside)
	END
	run user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_failure 1
	assert_line --partial "not replacing your file 'model.txt' with the one that rank 0 wrote"
	assert_line --partial "'/root/dstrain-files-test' is outside the working directory"
	assert_equal "$(grep ^read run/logs/rank-1.log)" 'read trained trained'
	assert_equal "$(cat model.txt notes.txt)" $'mine\nmine'
}

@test "secrets are neither announced nor served" {
	echo '  here: {local: yes}' >>hosts.yaml
	sed -i '/h2: {/d' hosts.yaml
	cat >train.py <<-'END'
		import os, pathlib, torch.distributed as dist
		dist.init_process_group("gloo")
		key = "-----BEGIN PRIVATE" + " KEY-----" + "A" * 64
		files = {"known_hosts": "h1", "account.json": f'{{"key": "{key}"}}', ".netrc": "machine h1",
		         "more.yaml": "hosts: {a: {address: h1}}", "pip.conf": "https://me:word@index.invalid/",
		         "constraints.txt": "numpy", "later.yaml": "rate: 1"}
		is_here = dist.get_rank() == 1
		for _ in range(2):
		    if is_here:
		        for name, text in files.items():
		            pathlib.Path(name).write_text(text)
		    dist.barrier()
		if is_here:
		    pathlib.Path("later.yaml").write_text(key)
		dist.broadcast_object_list([None], src=1)
		print("found", *sorted(files.keys() & os.listdir()))
		try:
		    open("later.yaml")
		except RuntimeError as error:
		    print("refused", error)
	END
	run -0 user run --hosts hosts.yaml --run-dir run -- /usr/bin/python3 train.py
	assert_line 'found constraints.txt later.yaml'
	assert_line --regexp '^refused .*later.yaml.*it is secret \(private key\)'
	assert_line --partial "not sharing 'known_hosts' with other hosts, because it is secret (SSH file)"
	assert_equal "$(grep -c "not sharing 'account.json'" run/logs/rank-1.log)" 1
}
