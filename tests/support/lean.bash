# PyTorch, for tests that start it often. Debian's loads 500 libraries of OpenCV and FFmpeg, and calls none of them:
# without these, and with fewer modules, it starts in half the time.
# shellcheck shell=bash

lean_torch() { # once in a file
	local library lean=$BATS_FILE_TMPDIR/lean

	mkdir "$lean"
	gcc -shared -x c /dev/null -o "$lean/empty.so"
	for library in /usr/lib/*/lib{opencv_,avcodec,avformat,avutil,swscale,swresample}*.so.[0-9]*; do
		ln -sf empty.so "$lean/${library##*/}"
	done
	cp "$REPO/tests/torch/lean/sitecustomize.py" "$lean"
	unset PYTHONDONTWRITEBYTECODE
	export OMP_NUM_THREADS=1 # more of them wait for each other by computing, for four times as long as training takes
	export LD_LIBRARY_PATH=$lean PYTHONPATH=$lean
}
