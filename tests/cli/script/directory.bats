#!/usr/bin/env bats
# The files of a program's directory that are copied to hosts. A dry run connects to no host.

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Enters a repository with a script and a hosts file.
project() {
	program=$PWD/dstrain
	git init -q project
	cd project || return
	echo 'print(1)' >train.py
	echo 'hosts: {h1: {address: 127.0.0.1, ssh_config: no}}' >hosts.yaml
}

dry() { # [FLAGS]
	"$program" run --dry-run -H hosts.yaml "$@" -- python3 train.py
}

listed() { # True|False [FLAGS]: the names of the files that are copied, or of the others
	dry --json "${@:2}" 2>/dev/null | python3 -c 'import json, sys
print(*(f["name"] for f in json.load(sys.stdin)["directory_files"] if str(f["copied"]) == sys.argv[1]))' "$1"
}

pem() { # LABEL [HEADER]: the form of a key, with other contents
	printf -- '-----BEGIN %s-----\n%b%064d\n-----END %s-----\n' "$1" "${2:-}" 0 "$1"
}

@test "a dry run lists the files, and warnings name keys and probable secrets" {
	project
	pem 'OPENSSH PRIVATE KEY' >cluster.pem
	echo TOKEN=made-up | tee .env >.env.example
	git add .
	run -0 dry
	assert_output --partial "files copied from $PWD:
  .env (may hold secrets)
  .env.example
  train.py
files not copied from $PWD:
  cluster.pem (private key)
  hosts.yaml (hosts file)"
	assert_line --partial "warning: private keys are not copied to the hosts: 'cluster.pem';"
	assert_line --partial "warning: files that may hold secrets are copied to every host: '.env';"
	run -0 dry -H local:2
	refute_output --partial copied
}

@test "private keys are recognised by their contents" {
	project
	pem 'RSA PRIVATE KEY' 'Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n' >a
	{ pem CERTIFICATE && pem 'PRIVATE KEY'; } | sed 's/$/\r/' >b.txt
	printf '{"private_key": "%s"}\n' "$(pem 'PRIVATE KEY' | sed -z 's/\n/\\n/g')" >c.json
	printf 'PuTTY-User-Key-File-3: ssh-ed25519\nPrivate-Lines: 1\n%048d\n' 0 >d.ppk
	pem 'PGP PRIVATE KEY BLOCK' '\n' >e.asc
	pem CERTIFICATE >ca.pem
	echo 'A key starts with -----BEGIN PRIVATE KEY-----.' >notes.md
	assert_equal "$(listed False)" "a b.txt c.json d.ppk e.asc hosts.yaml"
	assert_equal "$(listed True)" "ca.pem notes.md train.py"
}

@test "a source file with a key is copied with a warning" {
	project
	printf 'KEY = """%s"""\n' "$(pem 'PRIVATE KEY')" >train.py
	run -0 dry
	assert_line "  train.py (may hold secrets)"
}

@test "files that the hosts name are left out under any name, even for hosts that do not train" {
	project
	echo opaque | tee login >seen
	head -c 2000000 /dev/zero >large
	ln -s login link
	ln login hard
	cat >hosts.yaml <<-'END'
		ssh_config: no
		address: 127.0.0.1
		hosts: {h1: {}, h2: {identity: [login, large], known_hosts: seen}}
	END
	assert_equal "$(listed True)" train.py
	assert_equal "$(listed True --ranks 1..1)" train.py
}

@test "hosts files and SSH files are left out, and other configuration is copied" {
	project
	echo 'h1 address=127.0.0.1 ssh_config=no' >machines
	echo 'groups: {a: {hosts: [h1], env: {TOKEN: made-up}}}' >other.yml
	echo '{hosts: [a, b], rate: 0.1}' >config.yaml
	echo 'hosts: machines' >recipe.yaml
	mkdir -p deploy/.ssh ../.ssh
	touch deploy/.ssh/config deploy/known_hosts ../.ssh/config
	ln -s ../.ssh/config link
	assert_equal "$(listed True -H machines)" "config.yaml recipe.yaml train.py"
	rm -rf .git
	assert_equal "$(listed True -H machines)" "config.yaml recipe.yaml train.py"
}

@test "inputs are summarised, and a key is sent only if they name the file itself" {
	project
	mkdir data ../far
	echo data >.gitignore
	echo '*.tmp' >.dstrainignore
	echo 1 | tee data/a data/.b data/c.tmp ../far/d.bin >../far/e.txt
	pem 'PRIVATE KEY' >data/key
	ln -s . data/loop
	run -0 dry --set 'inputs=[data, ../far/*.bin]'
	assert_line '  data (2 files, 4 B)'
	assert_line "  '../far/*.bin' (1 file, 2 B)"
	assert_line '  data/key (private key)'
	assert_equal "$(listed False --set 'inputs=[., data/k*]')" 'data/key hosts.yaml'
	assert_equal "$(listed False --set 'inputs=[data, data/key, hosts.yaml]')" ''
}

@test "inputs that are named like requirements are sent, or reported if they have credentials" {
	project
	mkdir -p data ../far/requirements
	echo data >.gitignore
	echo 1 | tee data/constraints.txt ../far/setup.cfg >../far/requirements/a.txt
	echo 'index-url = https://user:made-up@127.0.0.1/simple' | tee pip.conf data/pip.conf >../far/pip.conf
	run -0 dry --set 'inputs=[data, ../far]'
	assert_line '  data (1 file, 2 B)'
	assert_line '  ../far (2 files, 4 B)'
	assert_line '  data/pip.conf (credentials)'
	assert_line --regexp "warning: files with credentials are not copied .*'data/pip.conf'"
	assert_line --regexp '/far/pip.conf \(credentials\)$'
	assert_equal "$(listed False --set inputs=.)" 'hosts.yaml data/pip.conf'
}

@test "bad inputs are refused, and paths in the command that are not sent get a hint" {
	project
	mkdir ../far
	run ! dry --set inputs=dta
	assert_output --partial "inputs: no file matches 'dta'"
	run ! dry --set inputs=..
	assert_output --partial "contains the program's directory"
	run -0 "$program" run --dry-run -H hosts.yaml -- python3 train.py data.dir=../far /dev/null .
	assert_equal "$(grep -c 'exists on this machine' <<<"$output")" 1
	assert_output --partial 'pass --set inputs=../far'
}
