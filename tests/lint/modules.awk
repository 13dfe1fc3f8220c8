# Rejects include cycles between modules, and structs that two headers define. NAME.c and NAME.h are one module.
# Input: C files of the product, named from the repository root.

BEGIN {
	# Modules that are known to be in a cycle. Never add one: separate the types from the functions that use them.
	while ((getline line < "tests/lint/cycles.txt") > 0)
		if (line !~ /^#/)
			for (i = split(line, names, " "); i > 1; i--)
				known[names[1] "/" names[i]] = 1
}

function module(path) {
	return substr(path, 1, length(path) - 2)
}

# Returns the modules that lead from `from` to `to`, or "".
function route(from, to,    targets, i, rest) {
	visited[from] = to
	for (i = split(includes[from], targets, " "); i > 0; i--) {
		if (targets[i] == to)
			return " -> " to
		if (visited[targets[i]] != to && (rest = route(targets[i], to)))
			return " -> " targets[i] rest
	}
	return ""
}

FNR == 1 {
	file[module(FILENAME)] = FILENAME
	directory = FILENAME
	sub(/[^\/]*$/, "", directory)
}

# layers.awk rules out cycles between folders.
/^#include "/ {
	split($0, quoted, "\"")
	if (index(quoted[2], directory) == 1 && module(quoted[2]) != module(FILENAME))
		includes[module(FILENAME)] = includes[module(FILENAME)] " " module(quoted[2])
}

FILENAME ~ /\.h$/ && /^struct [a-z0-9_]+ \{/ {
	if ($2 in header)
		printf "%s:%d: struct %s is also defined in %s\n", FILENAME, FNR, $2, header[$2]
	header[$2] = FILENAME
}

END {
	for (name in file) {
		cycle = route(name, name)
		if (cycle && !(name in known))
			printf "%s:1: include cycle: %s%s\n", file[name], name, cycle
		if (!cycle && name in known)
			printf "tests/lint/cycles.txt:1: %s is no longer in a cycle; remove it\n", name
	}
}
