#!/usr/bin/env bats
# make install and make uninstall.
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
