# Shared by the tests that bound what processes may use.
# shellcheck shell=bash

# A group of processes that may use so much memory together: $group, whichever version of cgroups.
limit_memory() { # BYTES
	local top file

	for top in /sys/fs/cgroup/memory /sys/fs/cgroup; do
		group=$top/dstrain-$BASHPID
		[ "$top" = /sys/fs/cgroup ] && file=memory.max || file=memory.limit_in_bytes
		mkdir "$group" 2>/dev/null || continue
		echo "$1" 2>/dev/null >"$group/$file" && grep -q '^oom_kill ' /proc/vmstat && return
		rmdir "$group"
	done
	skip 'needs root and cgroups that bound memory (missing hardware)'
}
