# Makes PyTorch start and exit faster, for tests that start it often. Debian's build loads 500 libraries of OpenCV
# and FFmpeg that it never calls; empty ones replace them. tests/support/lean/sitecustomize.py does the rest.
# shellcheck shell=bash

lean_torch() { # once per file; leaves the PyTorch that PYTHON selects as it is
	local library lean=$BATS_FILE_TMPDIR/lean

	unset PYTHONDONTWRITEBYTECODE
	export XDG_CACHE_HOME=$BATS_FILE_TMPDIR/cache # keeps the bytecode of dstrain's package between tests
	export OMP_NUM_THREADS=1 # idle threads spin for longer than training takes
	[ ! "${PYTHON:-}" ] || return 0
	export USE_LIBUV=0 # Debian 13 builds PyTorch without it
	mkdir "$lean"
	gcc -shared -x c /dev/null -o "$lean/empty"
	for library in /usr/lib/*/lib{opencv_,avcodec,avformat,avutil,swscale,swresample}*.so.[0-9]*; do
		[ ! -L "$library" ] || ln -sf empty "$lean/${library##*/}"
	done
	cp "$REPO/tests/support/lean/sitecustomize.py" "$lean"
	export LD_LIBRARY_PATH=$lean PYTHONPATH=$lean
}
