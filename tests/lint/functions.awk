# Functions that have one home, or none, and searches of error messages.
# Input: C files, named from the repository root.
# Comments and strings are blanked first. A rule is: functions; files that may; what to use.

BEGIN {
	rule("malloc calloc realloc strdup strndup asprintf posix_memalign aligned_alloc",
	     "^(lib/base/memory|tests/extended/logins/security_key)\\.c$", "use lib/base/memory.h")
	rule("strtol strtoul strtoll strtoull strtod strtof atoi atol atoll atof",
	     "^(lib/base/units|tests/support/wall_clock)\\.c$", "use lib/base/units.h")
	rule("clock_gettime gettimeofday time clock sleep usleep nanosleep clock_nanosleep",
	     "^(lib/system/clock|tests/support/wall_clock|tests/bench/programs/gemm)\\.c$", "use lib/system/clock.h")
	rule("rand srand random srandom drand48", "^$", "use runtime/device/rng.h")
	rule("sprintf vsprintf strcpy strncpy strcat strncat gets strtok tmpnam mktemp alloca",
	     "^$", "use a bounded form")
	rule("nftw ftw fts_open", "^$", "remove trees with lib/system/owned.h")
	rule("system popen", "^tests/", "use lib/system/process.h")
	rule("printf vprintf puts putchar", "^(cmd|tests)/", "only cmd/ prints results")
	rule("exit", "^(cmd|tests)/|^lib/base/memory\\.c$", "return -1 and fill struct error")

	# These read another program's messages, which child_run returns as the error.
	may_search["cmd/internal/reach.c ask_python"]
	may_search["cmd/report/page.c run_eval"]
	# These only shorten a message, or add a hint to it.
	may_search["cmd/init.c names_key"]
	may_search["lib/queue/live.c take_lost"]
	may_search["lib/plan/choice.c reason_length"]
}

function rule(functions, home, instead,    list, i) {
	split(functions, list, " ")
	for (i in list) {
		allowed[list[i]] = home
		advice[list[i]] = instead
	}
}

# The line without comments, strings and character constants.
function code(line,    out, c, two) {
	out = ""
	while (line != "") {
		two = substr(line, 1, 2)
		c = substr(line, 1, 1)
		if (in_comment) {
			in_comment = two != "*/"
			line = substr(line, in_comment ? 2 : 3)
		} else if (two == "/*") {
			in_comment = 1
			line = substr(line, 3)
		} else if (two == "//") {
			return out
		} else if (c == "\"" || c == "'") {
			match(line, "^" c "(\\\\.|[^" c "\\\\])*" c)
			line = substr(line, RLENGTH > 0 ? RLENGTH + 1 : 2)
			out = out c c
		} else {
			out = out c
			line = substr(line, 2)
		}
	}
	return out
}

# Reports a search in the text of a struct error, in a string that is named like a message, or for
# strerror(). Comparing two whole messages, to log each once, is allowed.
function check_search(statement,    names, message) {
	if (match(statement, /struct error \*?[a-z_]+(, \*?[a-z_]+)*[,;) ]/)) {
		names = substr(statement, RSTART + 13, RLENGTH - 14)
		gsub(/\*/, "", names)
		gsub(/, /, "|", names)
		errors = errors "|" names
	}
	if (statement !~ /(str[a-z]*|memmem|memcmp|sscanf|_suffix)\(/ || (FILENAME " " current) in may_search)
		return
	message = "\\( *(([^(),]*[.>])?(" errors ")(\\.|->)text|message|problem|why)( \\+[^,]*)?, *"
	if (statement ~ "(str(case)?str|strr?chr|strn(case)?cmp|memmem|memcmp|sscanf|_suffix)" message ||
	    statement ~ "str(case)?cmp" message "[\"A-Z]" ||
	    statement ~ /str(case)?(str|n?cmp)\(([^()]|\([^()]*\))*strerror\(/)
		printf "%s:%d: an error message is searched; test the error's kind or location\n", FILENAME, FNR
}

FILENAME == "tests/lab/wire.c" { next } # built on its own, without the library
FNR == 1 { in_comment = 0 }
FNR == 1 || /^}/ { errors = "err|error|failure|problem|reason|why" }
/^[a-z]/ && match($0, /[a-z_0-9]+\(/) { current = substr($0, RSTART, RLENGTH - 1) }

{
	text = code($0)
	sub(/^[ \t]+/, "", text)
	pending = pending " " text
	if (text ~ /[;{}]/) {
		if (FILENAME !~ /^tests\//)
			check_search(pending)
		pending = ""
	}
	while (match(text, /[A-Za-z_][A-Za-z_0-9]*[ \t]*\(/)) {
		before = substr(text, 1, RSTART - 1)
		name = substr(text, RSTART, RLENGTH)
		text = substr(text, RSTART + RLENGTH)
		sub(/[ \t]*\($/, "", name)
		if (name in allowed && before !~ /(\.|->)$/ && FILENAME !~ allowed[name])
			printf "%s:%d: %s() is not for this file; %s\n", FILENAME, FNR, name, advice[name]
	}
}
