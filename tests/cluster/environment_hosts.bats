#!/usr/bin/env bats
# Python environments on hosts over SSH, which have neither uv nor any of the packages.
# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # the hosts expand single quotes; names of lab.bash
# Slow: the hosts build about twenty virtual environments.
# bats file_tags=long

load ../support/lab
load ../support/environment

# The index listens on the user's side. Hosts reach it at $SHARED, but not at $INDEX.
setup_file() {
	lab_up pair
	index_up 0.0.0.0 lab run --
	SHARED=$(lab run -- ip -4 -o address show eth0 | sed 's,.* inet \([^/]*\)/.*,\1,'):$INDEX_PORT
	export SHARED
}

teardown_file() {
	index_down
	[ -z "${LAB_NAME:-}" ] || lab down
}

setup() {
	lab_setup
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache XDG_STATE_HOME=$BATS_TEST_TMPDIR/state
	sed -i 's/^  h\([12]\): {/&env: {UV_PYTHON_DOWNLOADS: never}, /' hosts.yaml
	mkdir program
}

launch() { # [FLAGS] -- COMMAND...
	rm -rf run
	user run --launch --hosts hosts.yaml --run-dir run --set launch.directory=program --set environment=auto "$@"
}

installs() { # HOST
	lab exec "$1" sh -c 'grep -qsz "pylock[.]toml$" /proc/[0-9]*/cmdline'
}

is_idle() { # HOST
	lab exec "$1" sh -c '! grep -qsz -e "pylock[.]toml$" -e "^-IS[c]" /proc/[0-9]*/cmdline'
}

assert_no_password() { # in the output, the stored lock, the logs, or on a host
	refute_output --partial s3cret
	run grep -rl s3cret run/environment run/logs run/result.json
	assert_failure 1
	for host in h1 h2; do
		run lab exec "$host" grep -rl s3cret /root
		assert_failure 1
	done
}

@test "hosts without an index get wheels and uv from this machine, and a second run sends no packages" {
	printf 'alpha\nslow; sys_platform == "win32"\n' >program/requirements.txt
	printf 'launch: {command: [alpha], directory: program}\nenvironment: auto\n' >check.yaml
	run -0 user hosts check --hosts hosts.yaml --recipe check.yaml
	assert_line --regexp '^ok +h2: would install 2 packages for Python 3.*would be sent from this machine'
	run launch -- sh -c 'echo "$(alpha) $(beta-script) $(cat "$VIRTUAL_ENV/share/beta.txt")"'
	assert_success
	assert_equal "$(grep -c 'fetched alpha 2.0' <<<"$output")" 1
	assert_equal "$(last_lines)" $'alpha 2.0 beta 1.0 data\nalpha 2.0 beta 1.0 data'
	run launch -- alpha
	assert_success
	refute_output --regexp 'iB (sent|received)|fetched|building' # only the program's few bytes
	run -0 user hosts check --hosts hosts.yaml --recipe check.yaml
	assert_line --regexp '^ok +h2: the environment is ready'
}

@test "all hosts get the newest version of PyTorch that has a build for each of them" {
	mock_gpus
	export PIP_INDEX_URL=http://$INDEX/newer
	sed -i '/^  h1/s/env: {/&UV_TORCH_BACKEND: cpu, /; /^  h2/s/env: {/&UV_TORCH_BACKEND: cu126, /' hosts.yaml
	echo torch==2.2 >program/requirements.txt
	run -0 launch -- torch
	assert_output --partial "require 'torch==2.0'"
	echo torch >program/requirements.txt
	rm -r run
	run -0 user run --hosts hosts.yaml --run-dir run --set model.directory=program --ranks 1..2 -- \
		python -I -c 'import torch; torch.main()'
	assert_equal "$(grep -h ^torch run/logs/rank-*.log)" $'torch 2.0+cpu\ntorch 2.0+cu126'
	assert grep -q '"torch 2.0"' run/environment/environment.json
}

@test "hosts download what they can, and the password of an index stays on this machine" {
	printf -- '--index-url http://%s/open\n-r more\nalpha==1.0\n' "$SHARED" >program/requirements.txt
	printf -- '--extra-index-url http://user:s3cret@%s/private\ninhouse\n' "$INDEX" >program/more
	echo "machine example login user password s3cret" >program/.netrc
	git init -q program
	run launch --verbose -- sh -c 'echo "$(inhouse) $(head -n 1 more)"'
	assert_success
	assert_equal "$(last_lines | uniq)" "inhouse 1.0 --extra-index-url http://$INDEX/private"
	assert_no_password
	echo missing >>program/more
	run launch -- true
	assert_failure 1
	refute_output --partial s3cret
	rm program/more
	printf -- '--index-url http://%s/open\nbeta\n' "$SHARED" >program/requirements.txt
	run launch -- beta
	assert_success
	refute_output --partial fetched
}

@test "credentials from variables and netrc are used only on this machine" {
	project program mine text inhouse
	printf '[[tool.uv.index]]\nname = "ours"\nurl = "http://%s/private"\ndefault = true\n' "$SHARED" >>program/pyproject.toml
	UV_INDEX_OURS_USERNAME=user UV_INDEX_OURS_PASSWORD=s3cret run launch -- sh -c 'env; echo "$(mine) $(inhouse)"'
	assert_success
	assert_equal "$(last_lines | uniq)" "text inhouse 1.0"
	assert_no_password
	echo alpha==1.0 >program/requirements.txt
	PIP_INDEX_URL=http://user:s3cret@$SHARED/private run launch --set environment=requirements.txt -- env
	assert_success
	assert_output --partial "fetched alpha 1.0"
	assert_no_password
	echo beta >program/requirements.txt
	echo "machine ${SHARED%:*} login user password s3cret" >netrc
	NETRC=$PWD/netrc PIP_INDEX_URL=http://$SHARED/private run launch --set environment=requirements.txt -- env
	assert_success
	assert_output --partial "fetched beta 1.0"
	assert_no_password
}

@test "path and git dependencies reach the hosts, and a host that joins later gets the same code" {
	project outside near old
	project repository far committed
	git -C repository init -q
	git -C repository add .
	git -C repository -c user.name=a -c user.email=a@example.org commit -qm first
	printf -- '-e ../outside\nfar @ git+file://%s/repository\n' "$PWD" >program/requirements.txt
	grep -v 'h2:' hosts.yaml >first.yaml
	run launch --hosts first.yaml -- sh -c 'echo "$(near) $(far)"; [ "$WORLD_SIZE" = 2 ]'
	assert_failure 1
	project outside near new
	user resume run --hosts hosts.yaml
	assert_equal "$(last_lines)" $'old committed\nold committed'
}

@test "a workspace's build settings apply on a host, or here if their index needs a password" {
	project program mine text kernels
	project near near sibling alpha==1.0
	sed -i 's/"kernels"/&, "near"/' program/pyproject.toml
	cat >pyproject.toml <<-END
		[tool.uv]
		workspace.members = ["program", "near"]
		sources.near.workspace = true
		config-settings-package.kernels.mode = 'a"b'
		extra-build-variables = { kernels = { ARCH = "8.0" } }
		extra-build-dependencies.kernels = ["alpha"]
		[[tool.uv.index]]
		url = "http://$SHARED/open"
		default = true
	END
	lab run -- uv lock -q
	grep -v 'h2:' hosts.yaml >first.yaml
	run -0 launch --hosts first.yaml -- sh -c 'echo "$(near) $(kernels)"'
	refute_output --partial fetched
	assert_equal "$(last_lines)" 'sibling 2.0 8.0 a"b'
	sed -i "s,$SHARED/open,user:s3cret@$SHARED/private," pyproject.toml
	run -0 launch --hosts first.yaml -- kernels
	assert_output --partial "fetched kernels 1.0"
	assert_equal "$(last_lines)" '2.0 8.0 a"b'
	assert_no_password
}

@test "a build, here or on a host, sees the locked packages that its settings ask for" {
	printf 'alpha==1.0\nkernels\n' >program/requirements.txt
	grep -v 'h2:' hosts.yaml >first.yaml
	for setting in 'no-build-isolation-package = ["Kernels"]' \
		'extra-build-dependencies.kernels = [{ requirement = "alpha", match-runtime = true }]'; do
		echo "$setting" >program/uv.toml
		run -0 launch --hosts first.yaml -- kernels
		assert_output --partial "fetched kernels 1.0"
		assert_equal "$(last_lines)" "1.0 - -"
	done
	echo "--index-url http://$SHARED/open" >>program/requirements.txt
	PIP_INDEX_URL='' run -0 launch --hosts first.yaml -- kernels
	refute_output --partial fetched
	assert_equal "$(last_lines)" "1.0 - -"
	echo 'extra-build-dependencies.kernels = ["alpha"]' >program/uv.toml
	mkdir folder
	UV_INDEX=file://$PWD/folder run -0 launch --hosts first.yaml -- kernels
	assert_output --partial "fetched kernels 1.0" # the host lacks this index
}

@test "a host with an old uv receives the executable behind this machine's shim" {
	old_uv old
	lab exec h1 sh -c 'mkdir -p /root/old && echo "$1" >/root/old/uv && chmod +x /root/old/uv' sh "$(cat old/uv)"
	grep -v 'h2:' hosts.yaml | sed 's,env: {,&PATH: "/root/old:/usr/bin:/bin"\, ,' >first.yaml
	printf '#!/bin/sh\nexec "%s" "$@"\n' "$BATS_FILE_TMPDIR/bin/uv" >old/uv # hosts have their own /tmp
	printf 'beta\nslow\n' >program/requirements.txt
	PATH=$PWD/old:$PATH launch --hosts first.yaml -- sh -c 'cat "$VIRTUAL_ENV"/lib/*/*/slow-*/INSTALLER'
	assert_equal "$(last_lines)" uv
}

@test "an interrupt ends the build on the hosts" {
	printf -- '--index-url http://%s/open\nalpha\nslow\n' "$SHARED" >program/requirements.txt
	touch "$BATS_FILE_TMPDIR/port.hold"
	(exec lab run -- "$DSTRAIN" run --launch --hosts hosts.yaml --run-dir run --set launch.directory=program \
		--set environment=auto -- true >out 2>&1 3>&-) &
	pid=$!
	until_true installs h1
	kill -TERM "$pid"
	wait "$pid" || assert_equal $? 143
	until_true is_idle h1
	rm "$BATS_FILE_TMPDIR/port.hold"
}

@test "a host that cannot run the user's uv falls back on pip, and one without the Python is named" {
	mkdir local
	printf '#!/bin/sh\nexec "%s" "$@"\n' "$BATS_FILE_TMPDIR/bin/uv" >local/uv
	sed -i '1a [ "$1" != run ] || exec echo /bin/false' local/uv # the executable to upload
	chmod +x local/uv
	echo slow >program/requirements.txt
	grep -v 'h2:' hosts.yaml >first.yaml
	PATH=$PWD/local:$PATH launch --hosts first.yaml -- sh -c 'echo "$(slow-script) $(cat "$VIRTUAL_ENV"/lib/*/*/slow-*/INSTALLER)"'
	assert_equal "$(last_lines)" "slow 1.0 pip"
	echo 3.8 >program/.python-version
	run launch --hosts first.yaml -- true
	assert_failure 1
	assert_output --partial "error: h1: the environment needs Python 3.8, which this host neither has nor can download"
}
