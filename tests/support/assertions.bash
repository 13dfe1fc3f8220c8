# Prefer Debian's Python to a version manager's wrapper, which starts ten times as slowly.
[ "$(type -P python3)" = /usr/bin/python3 ] || PATH=/usr/bin:$PATH

bats_require_minimum_version 1.5.0 # for `run -N`

# shellcheck disable=SC2034 # used by the tests
REPO=$(cd -P "${BASH_SOURCE[0]%/*}/../.." && pwd)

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

# Bats records the call stack before every command, which costs more than most commands. These two
# functions replace its own, and record the stack only on failure. `bats --trace` needs the originals.
if [ "${BATS_TRACE_LEVEL:-0}" = 0 ]; then
	bats_debug_trap() {
		trap - DEBUG
	}

	bats_error_trap() {
		bats_check_status_from_trap
		[ "${BATS_DEBUG_LAST_STACK_TRACE_IS_VALID:-}" ] || bats_capture_stack_trace
		BATS_DEBUG_LAST_STACK_TRACE_IS_VALID=1
	}
fi

# For functions whose output is compared: "$(f a)" and "$(f b)" must not be equal just because both failed.
missing() { # NAME
	echo "no result for $1"
	return 1
}

# Prints the first argument, or the second in `make check-extended`.
by_tier() { # QUICK THOROUGH
	if [ "${EXTENDED:-}" ]; then echo "$2"; else echo "$1"; fi
}

# Retries a command until it succeeds. Fails after SECONDS.
wait_for() { # SECONDS COMMAND...
	local start=${EPOCHREALTIME/./} limit=$(($1 * 1000000)) waited tries=0 pause=0.05

	shift
	until "$@"; do
		waited=$((${EPOCHREALTIME/./} - start))
		[ "$waited" -lt "$limit" ] || [ "$waited" -lt $((limit * $(slowdown))) ] || return 1
		[ $((++tries)) != 10 ] || pause=0.2
		sleep $pause
	done
}

# Prints the load per core, up to 5. The limits of wait_for grow by this factor.
slowdown() {
	local load

	load=$(($(cut -d. -f1 /proc/loadavg) / $(getconf _NPROCESSORS_ONLN)))
	echo $((load < 5 ? load : 5))
}

# Like wait_for, with a limit of one minute and without the command's output.
until_true() { # COMMAND...
	wait_for 60 "$@" >/dev/null 2>&1 || fail "never true: $*"
}

# Succeeds once an elastic run has had at least COUNT views, including its first.
has_views() { # DIR COUNT
	[ "$(grep -c '"kind":"members"' "$1/metrics.jsonl")" -ge "$2" ]
}

assert_true() { # AWK_EXPRESSION
	awk "BEGIN { exit !($1) }" || fail "not true: $1"
}

# Prints the value of a Python expression about `it`, the JSON on standard input.
json() {
	python3 -S -c 'import json, sys
it = json.load(sys.stdin)
got = eval(sys.argv[1])
print(*got) if isinstance(got, list) else print(got)' "$1"
}

# Prints the pid of a rank, given `dstrain status --json` on standard input; fails while it is unknown.
# Tests poll this, so it avoids Python.
rank_pid() { # RANK
	awk -v rank="$1," '$1 == "\"rank\":" { here = $2 == rank }
		here && $1 == "\"pid\":" && $2 + 0 { print $2 + 0; found = 1; exit }
		END { exit !found }'
}
