# Makes PyTorch start and exit faster, for tests that start it often. Debian's build loads 500 libraries of OpenCV
# and FFmpeg that it never calls; empty ones replace them. tests/support/lean/sitecustomize.py does the rest.
# shellcheck shell=bash

empty_libraries() { # NEW_DIR
	local library

	mkdir "$1"
	gcc -shared -x c /dev/null -o "$1/empty"
	for library in /usr/lib/*/lib{opencv_,avcodec,avformat,avutil,swscale,swresample}*.so.[0-9]*; do
		[ ! -L "$library" ] || ln -sf empty "$1/${library##*/}"
	done
}

lean_torch_on_hosts() { # once per lab; changes hosts.yaml
	local home

	empty_libraries lean
	cp "$REPO/tests/support/lean/sitecustomize.py" lean
	for home in "$LAB_DIR/$LAB_NAME"/hosts/*/home; do
		cp -a lean "$home"
	done
	rm -r lean
	echo 'env: {LD_LIBRARY_PATH: /root/lean, PYTHONPATH: /root/lean, OMP_NUM_THREADS: 1}' >>hosts.yaml
}

lean_torch() { # once per file; leaves the PyTorch that PYTHON selects as it is
	local lean=$BATS_FILE_TMPDIR/lean

	unset PYTHONDONTWRITEBYTECODE
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache # keeps the bytecode of dstrain's package between tests
	export OMP_NUM_THREADS=1 # idle threads spin for longer than training takes
	[ ! "${PYTHON:-}" ] || return 0
	export USE_LIBUV=0 # Debian 13 builds PyTorch without it
	empty_libraries "$lean"
	cp "$REPO/tests/support/lean/sitecustomize.py" "$lean"
	export LD_LIBRARY_PATH=$lean PYTHONPATH=$lean
}
