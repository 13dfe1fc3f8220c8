# Shared by the tests of Python environments: uv, and a package index that needs no network.
# shellcheck shell=bash

index_up() { # ADDRESS [PREFIX...]: in setup_file; the prefix, such as `lab run --`, starts the server
	local address=$1 uv name

	shift
	uv=$(cd "$REPO" && tests/uv) || skip "uv is not installed; see tests/uv"
	for name in $(compgen -e | grep -iE '^(uv_|pip_|virtual_env|conda_prefix|netrc)|_proxy$'); do
		unset "$name"
	done
	mkdir "$BATS_FILE_TMPDIR/bin"
	ln -s "$uv" "$BATS_FILE_TMPDIR/bin/uv"
	(exec "$@" /usr/bin/python3 "$REPO/tests/support/package_index.py" "$address" \
		"$BATS_FILE_TMPDIR/port" >"$BATS_FILE_TMPDIR/index.log" 2>&1 3>&-) &
	export INDEX_PID=$!
	until [ -e "$BATS_FILE_TMPDIR/port" ]; do
		kill -0 "$INDEX_PID" && sleep 0.05 || return
	done
	INDEX_PORT=$(cat "$BATS_FILE_TMPDIR/port")
	export INDEX_PORT INDEX=127.0.0.1:$INDEX_PORT REAL_UV=$uv
	export PATH=$BATS_FILE_TMPDIR/bin:$REPO/tests/lab:/usr/sbin:/usr/bin:/sbin:/bin
	export PIP_CONFIG_FILE=/dev/null PIP_INDEX_URL=http://$INDEX/open UV_PYTHON_DOWNLOADS=never
	export UV_PYTHON_INSTALL_DIR=$BATS_FILE_TMPDIR/pythons XDG_CONFIG_HOME=$BATS_FILE_TMPDIR/config
}

index_down() {
	[ -z "${INDEX_PID:-}" ] || kill "$INDEX_PID"
}

# Writes a project that uv builds without downloading a backend. Its console script prints TEXT.
project() { # DIRECTORY NAME TEXT [DEPENDENCY]
	mkdir -p "$1/src/$2"
	echo "def main(): print('$3')" >"$1/src/$2/__init__.py"
	cat >"$1/pyproject.toml" <<-END
		[project]
		name = "$2"
		version = "1.0"
		requires-python = ">=3.9"
		dependencies = [${4:+\"$4\"}]
		scripts = { $2 = "$2:main" }
		[build-system]
		requires = ["uv_build"]
		build-backend = "uv_build"
	END
}

# Writes a uv that is too old for anything.
old_uv() { # DIRECTORY
	mkdir -p "$1"
	# shellcheck disable=SC2016 # the script expands it
	printf '#!/bin/sh\n[ "$1" = --version ] && echo uv 0.5.31\n' >"$1/uv"
	chmod +x "$1/uv"
}

# A host's GPU is $DRIVER, a version and a compute capability, or the architecture $AMD.
# With $OFFLINE, PyTorch's indexes are unreachable.
# shellcheck disable=SC2016 # the scripts expand them
mock_gpus() {
	mkdir mock
	cat >mock/uv <<-END
		#!/bin/bash
		words=()
		[[ ! \$OFFLINE || \$* != *--torch-backend* ]] || { echo 'error: Failed to fetch' >&2 && exit 2; }
		while [ \$# -gt 0 ]; do
			[ "\$1" != --torch-backend ] || { shift; set -- --index "http://$INDEX/\$1" "\${@:2}"; }
			words+=("\$1") && shift
		done
		exec "$REAL_UV" "\${words[@]}"
	END
	printf '#!/bin/sh\ncase $1 in *cap) echo "${DRIVER#* }" ;; *) echo "${DRIVER%% *}" ;; esac\n' >mock/nvidia-smi
	printf '#!/bin/sh\necho "$AMD"\n' >mock/rocm_agent_enumerator
	chmod +x mock/*
	[ ! -e /sys/module/nvidia/version ] || skip "the hardware has a real driver"
	PATH=$PWD/mock:$PATH
}

last_lines() { # [RUN]: of all ranks
	tail -qn 1 "${1:-run}"/logs/rank-*.log
}
