# Debian's Python. A version manager may have put a script of its own before it, which starts ten times as slowly.
[ "$(type -P python3)" = /usr/bin/python3 ] || PATH=/usr/bin:$PATH

# shellcheck disable=SC2034 # used by the tests
REPO=$(realpath "${BASH_SOURCE[0]%/*}/../..")

# bats-support and bats-assert. bats_load_library starts thirty processes for them, before each test.
# shellcheck shell=bash

if [ -d "$BATS_LIB_PATH/bats-assert" ]; then
	for file in "$BATS_LIB_PATH"/bats-{support,assert}/src/*.bash; do
		# shellcheck disable=SC1090 # not ours
		source "$file"
	done
else # several directories
	bats_load_library bats-support
	bats_load_library bats-assert
fi

# For functions whose output is compared: "$(f a)" and "$(f b)" must not be equal just because both failed.
missing() { # NAME
	echo "no result for $1"
	return 1
}

# Prints the value of a Python expression about `it`, the JSON on standard input.
json() {
	python3 -c 'import json, sys
it = json.load(sys.stdin)
got = eval(sys.argv[1])
print(*got) if isinstance(got, list) else print(got)' "$1"
}

# Prints the pid of a rank, of what `dstrain status --json` says on standard input; fails while it is not known. Tests
# ask again and again, and Python takes ten times as long.
rank_pid() { # RANK
	awk -v rank="$1," '$1 == "\"rank\":" { here = $2 == rank }
		here && $1 == "\"pid\":" && $2 + 0 { print $2 + 0; found = 1; exit }
		END { exit !found }'
}
