#!/usr/bin/env bats
# make install, uninstall, deb and wheel.
# bats file_tags=long

bats_require_minimum_version 1.5.0

load ../../support/dstrain

make_here() { # TARGET VARIABLE=VALUE...
	MAKEFLAGS='' make -s -C "$REPO" -o all "$@"
}

needed_glibc() {
	objdump -p "$REPO/dstrain" | grep -oP 'GLIBC_\K2[.0-9]+' | sort -V | tail -n 1
}

@test "the program needs only the C library, in the oldest version that the build allows" {
	run -0 "$REPO/tests/portable" dstrain
}

@test "the build warns if OpenBLAS lacks one of the functions that ARM programs use" {
	link() { # FUNCTION...
		printf 'void sgemm_%s_ARMV8(void) {}\n' "$@" | cc -x c -c -o blas.o -
		# shellcheck disable=SC2016 # expanded by make
		make_here MACHINE=aarch64 blas="$PWD/blas.o" --eval 'flags: ; @: $(openblas)' flags
	}
	run -0 link kernel itcopy incopy otcopy oncopy
	refute_output
	run -0 link kernel itcopy otcopy oncopy
	assert_output --partial "blas.o lacks sgemm_incopy_ARMV8; matrix multiplication will use"
}

@test "install and uninstall accept spaces and quotes, and keep the user's files" {
	local root="$PWD/stage/my  apps/it's \"here\", 100% *"

	mkdir -p stage/my "$root"/{lib/dstrain,share/{doc/dstrain,dstrain/recipes}}
	touch stage/my/thesis "$root"/{lib/dstrain/notes,share/{doc/dstrain/notes,dstrain/recipes/mine.yaml}}
	before=$(find stage ! -type d | sort)
	for _ in first again; do
		make_here install DESTDIR="$PWD/stage/my  apps" PREFIX="/${root##*/}"
	done
	"$root/bin/dstrain" check synthetic-mlp
	for page in "$REPO"/man/*.[1-8]; do
		assert cmp "$page" "$root/share/man/man${page##*.}/${page##*/}"
	done
	assert [ -s "$root/share/doc/dstrain/recipes/synthetic-mlp.yaml" ]
	assert [ -s "$root/share/zsh/site-functions/_dstrain" ]
	make_here uninstall PREFIX="$root"
	assert_equal "$(find stage ! -type d | sort)" "$before"
}

@test "the Debian package has the program's version, and documentation whose links work" {
	command -v dpkg-deb >/dev/null || skip "dpkg-deb is missing"
	DPKG_DEB_COMPRESSOR_LEVEL=0 make_here deb DEB="$PWD/a.deb"
	assert_equal "$(dpkg-deb -f a.deb Version)" "$(./dstrain --version | awk 'NR == 1 { print $2 }')"
	assert_equal "$(dpkg-deb -f a.deb Depends)" "libc6 (>= $(needed_glibc))"
	# shellcheck disable=SC2016 # expanded by dpkg-query
	assert_regex "$(dpkg-deb -f a.deb Built-Using)" "glibc \(= $(dpkg-query -W -f '${source:Version}\n' libc6-dev | sed 's/+/[+]/g;q')\), .*openssl \(= "
	dpkg-deb -x a.deb .
	cd usr/share/doc/dstrain
	assert grep -q LGPL-2.1 copyright
	assert_equal "$(find README.md man recipes -name '*.md' | sort)" "$(cd "$REPO" && find README.md man recipes -name '*.md' | sort)"
	# shellcheck disable=SC2046 # these names have no spaces
	find . -type f -printf '%P\n' | awk -f "$REPO/tests/lint/paths.awk" - $(find . -name '*.md' -printf '%P\n') >"$BATS_TEST_TMPDIR/problems"
	run grep -P 'broken link: (?!(cmd|lib|runtime|tests)[/ ])' "$BATS_TEST_TMPDIR/problems" # sources are not installed
	assert_failure 1
}

@test "uninstall leaves nothing of dstrain in a prefix below ~" {
	mkdir user
	# shellcheck disable=SC2088 # expanded by make
	local prefix='~/my apps'

	HOME=$PWD/user make_here install PREFIX="$prefix"
	assert [ -x "user/my apps/bin/dstrain" ]
	HOME=$PWD/user make_here uninstall PREFIX="$prefix"
	assert_equal "$(find user ! -type d -o -name '*dstrain*')" ""
}

# Installs the wheel in a virtual environment whose name has a space, and does not activate it.
install_wheel() {
	WHEEL_COMPRESSION_LEVEL=0 make_here wheel WHEEL_DIR="$PWD" >/dev/null
	/usr/bin/python3 -m venv --without-pip 'my env' # pip runs from its wheel
	'my env/bin/python' "$(echo /usr/share/python-wheels/pip-*.whl)/pip" install -q --no-index --no-compile ./dstrain-*.whl
	bin="$PWD/my env/bin" site=$(echo "$PWD/my env"/lib/python3*/site-packages)
}

# shellcheck disable=SC2016 # expanded by the rank
@test "the wheel has the command, reads data with its own Python, and leaves the user's Python to commands" {
	install_wheel
	assert [ -f dstrain-*-py3-none-manylinux_"$(needed_glibc | tr . _)_$(uname -m)".whl ]
	assert cmp "$REPO/build/hosts/$(uname -m)" "$site/dstrain_command/lib/dstrain/$(uname -m)"
	assert cmp "$REPO/man/dstrain.1" "$bin/../share/man/man1/dstrain.1"
	assert cmp /usr/share/doc/libssl-dev/copyright "$site"/dstrain-*.dist-info/licenses/libraries/libssl-dev
	assert cmp /usr/share/common-licenses/LGPL-2.1 "$site"/dstrain-*.dist-info/licenses/common-licenses/LGPL-2.1
	"$bin/python" -m dstrain check synthetic-mlp

	printf 'PAR1\25\0' >table.parquet
	DSTRAIN_PYTHON='' run -1 "$bin/dstrain" init table.parquet
	assert_output --regexp "my env/bin/python.* -m pip install pyarrow.* the extra \[pyarrow]"
	DSTRAIN_PYTHON=absent run -1 "$bin/dstrain" init table.parquet
	assert_output --partial "'absent' was not found"

	seen() { # VARIABLE=VALUE...
		env -i HOME="$PWD" DSTRAIN_SLOTS="$DSTRAIN_SLOTS" "$@" "$bin/dstrain" run --launch --hosts local -- \
			sh -c 'echo "$(command -v python3) ${LC_CTYPE:-unset}" >seen' >/dev/null
		cat seen
	}
	assert_equal "$(seen PATH="$bin:/usr/bin:/bin")" "$bin/python3 unset"
	assert_equal "$(seen PATH="$bin:/usr/bin:/bin" UV=uv)" "/usr/bin/python3 unset" # uvx
	assert_equal "$(seen PATH="$bin:/usr/bin:/bin" UV=uv VIRTUAL_ENV="$bin/..")" "$bin/python3 unset" # uv run
}

@test "the module alone explains how to install the command" {
	PYTHONPATH=$REPO/runtime/script run -1 /usr/bin/python3 -B -S -m dstrain --version
	assert_output --partial "only the Python module is installed"
}
