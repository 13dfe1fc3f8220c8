# Shared by the tests of the README and the guides.
# shellcheck shell=bash

# Runs a document's commands in the current directory, which holds a copy of dstrain and stands in for the source directory.
replay() { # DOCUMENT [WRAPPER...]
	ln -s "$REPO/recipes" "$REPO/man" .
	PATH=$PWD:$PATH LC_ALL=C.UTF-8 XDG_STATE_HOME=$PWD/.state DSTRAIN_SLOTS=$PWD/.slots \
		"${@:2}" "$REPO/tests/guides/replay" "$REPO/$1" 3>&-
}
