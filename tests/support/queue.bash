# Shared by the tests of a queue on this machine.
# shellcheck shell=bash

load "${BASH_SOURCE[0]%/*}/dstrain"

queue() {
	DSTRAIN_SLOTS=$PWD/slots ./dstrain queue "$@" 3>&- # others may use this machine
}

# Succeeds if the jobs have these states, by number. Any such command starts the queue again.
are() { # STATES...
	local states

	sleep 0.1
	states=$(queue --json | sed -n 's/.*"state": "\(.*\)",/\1/p' | xargs)
	[ "$states" = "$*" ]
}

job_field() { # JOB KEY
	queue --json | python3 -c 'import json, sys
print(*(job[sys.argv[2]] for job in json.load(sys.stdin)["jobs"] if job["job"] == int(sys.argv[1])))' "$@"
}

# Adds a command that runs until the file `go` exists.
add_gate() { # [FLAGS]
	queue add --quiet "$@" -- sh -c 'until [ -e go ]; do sleep 0.1; done'
}

# The pid of the process that holds a lock in the queue's directory.
holder_of() { # LOCK
	cut -d ' ' -f 1 "$XDG_STATE_HOME/dstrain/queue/$1.holder" | grep .
}
