# Shared by .ci/run and .ci/full, which consist of phases and end with the total.
# shellcheck shell=bash

export CI=true
scratch=$(mktemp -d) || exit 1
trap 'rm -rf "$scratch"' EXIT

# Runs a command for at most two hours. A command that reports no test results counts as one test.
# The subshell keeps the CPU time of background phases out of this one's.
phase() ( # NAME COMMAND...
	results=$(mktemp "$scratch/results.XXXXXX") || exit 1
	echo "== $1"
	TIMEFORMAT="== $1: %0R s (CPU %0U s user, %0S s system)"
	{
		time RESULTS=$results timeout -k 10 7200 "${@:2}" </dev/null
		status=$?
	} 2>&1
	if [ "$status" != 0 ] && ! awk '{ f += $2 } END { exit !f }' "$results"; then
		echo "$1 failed"
		echo "0 1 0" >>"$results"
	fi
	[ -s "$results" ] || echo "1 0 0" >>"$results"
)

# Prints "N passed, N failed". Like tests/run, it also appends the counts to the file that RESULTS names.
total() {
	[ -z "${RESULTS:-}" ] || cat "$scratch"/results.* >>"$RESULTS"
	awk '{ p += $1; f += $2; s += $3 }
		END {
			printf "%d passed, %d failed%s\n", p, f, s ? ", " s " skipped" : ""
			exit f > 0
		}' "$scratch"/results.*
}
