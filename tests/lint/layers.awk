# Who may include whom. Input: C files, named from the repository root.

BEGIN {
	# A folder includes itself and what stands in lines above its own.
	order = "lib/base\n" \
		"lib/system\n" \
		"lib/stream\n" \
		"lib/config lib/checkpoint\n" \
		"lib/hosts lib/hub lib/links lib/metrics lib/quality\n" \
		"lib/plan lib/survey lib/ssh\n" \
		"lib/schedule lib/protocol\n" \
		"lib/rundir\n" \
		"lib/provision/connection\n" \
		"lib/provision/environment\n" \
		"lib/provision/upload\n" \
		"lib/provision/backup\n" \
		"lib/provision/outputs\n" \
		"lib/provision\n" \
		"lib/orchestrator\n" \
		"lib/elastic\n" \
		"lib/queue\n" \
		"runtime/device\n" \
		"runtime/gpu\n" \
		"runtime/device/simd runtime/compress/core runtime/model runtime/data/text\n" \
		"runtime/compress runtime/model/layers runtime/model/presets runtime/data/core\n" \
		"runtime/model/gpu runtime/data/schema\n" \
		"runtime/data/table/syntax\n" \
		"runtime/data/table\n" \
		"runtime/data/table/profile runtime/data/image runtime/data/conversation\n" \
		"runtime/data runtime/onnx runtime/optim runtime/transport\n" \
		"runtime/coll runtime/probe\n" \
		"runtime/exchange\n" \
		"runtime/sync/core\n" \
		"runtime/sync/server runtime/sync/gossip runtime/sync/rounds\n" \
		"runtime/sync\n" \
		"runtime/job\n" \
		"runtime/checkpoint runtime/infer\n" \
		"runtime/train\n" \
		"runtime/methods/*\n" \
		"runtime/script\n" \
		"runtime/backend\n" \
		"runtime/agent\n" \
		"runtime/worker\n" \
		"cmd/cli\n" \
		"cmd/recipe\n" \
		"cmd/planning\n" \
		"cmd/train/inputs\n" \
		"cmd/train/state\n" \
		"cmd/train/plan\n" \
		"cmd/train/attempt\n" \
		"cmd/train/elastic\n" \
		"cmd/train\n" \
		"cmd/train/auto cmd/unattended\n" \
		"cmd/check cmd/init cmd/internal cmd/plan cmd/queue cmd/report\n" \
		"cmd/trained\n" \
		"cmd/sweep cmd/simulate\n" \
		"cmd"
	count = split(order, lines, "\n")
	for (i = 1; i <= count; i++) {
		folders = split(lines[i], list, " ")
		for (k = 1; k <= folders; k++)
			layer[list[k]] = i
	}
	# A worker needs nothing of the user's side.
	orchestrator = "^lib/(hosts|ssh|rundir|provision|orchestrator)/|^lib/config/yaml"
	# Computed from their arguments alone. A search looks at the clock to end in time.
	pure = "^lib/(links/(links|flow)\\.|elastic/driver\\.|plan/|quality/|schedule/|survey/)"
	io = "^(unistd|fcntl|poll|sys/.*|netinet/.*)\\.h$|^lib/system/(child|file|log|process)\\.h$|^lib/(ssh|stream)/"
	standard = " assert complex ctype errno fenv float inttypes iso646 limits locale math setjmp " \
		"signal stdalign stdarg stdatomic stdbool stddef stdint stdio stdlib stdnoreturn " \
		"string tgmath threads time uchar wchar wctype aio cpio dirent dlfcn fcntl fnmatch " \
		"ftw glob grp iconv langinfo libgen malloc monetary mqueue ndbm netdb nl_types poll " \
		"pthread pwd regex sched search semaphore spawn strings syslog tar termios ucontext " \
		"unistd utime utmpx wordexp getopt endian byteswap elf ifaddrs link pty features "
}

function complain(message) {
	printf "%s:%d: %s\n", FILENAME, FNR, message
}

function folder(path) {
	return sub(/\/[^\/]*$/, "", path) ? path : "."
}

# Each method has a folder, and none includes another.
function place_method(name) {
	if (name ~ /^runtime\/methods\//)
		layer[name] = layer["runtime/methods/*"]
}

function project(target,    from, to) {
	from = folder(FILENAME)
	to = folder(target)
	place_method(from)
	place_method(to)
	if (target !~ /^(cmd|lib|runtime|tests)\//)
		complain("'" target "' is not written from the repository root")
	else if (FILENAME ~ /^tests\//)
		return
	else if (to ~ /^tests/)
		complain("only tests include '" target "'")
	else if (!(from in layer))
		complain("'" from "' has no layer in tests/lint/layers.awk")
	else if (from != to && !(layer[to] < layer[from]))
		complain("'" target "' is not below " from "; see tests/lint/layers.awk")
	else if (FILENAME ~ /^runtime\// && target ~ orchestrator)
		complain("runtime/ never includes '" target "'")
}

# A third-party header has one includer; lib/ssh/ shares libssh2.
function foreign(target,    stem, owner) {
	stem = target
	sub(/\.h$/, "", stem)
	if (FILENAME ~ /^tests\// || index(standard, " " stem " ") ||
	    target ~ /^(sys|arpa|net|netinet|linux)\//)
		return
	owner = target ~ /^libssh2/ && FILENAME ~ /^lib\/ssh\// ? "lib/ssh/" : FILENAME
	if (!(target in includer))
		includer[target] = owner
	else if (includer[target] != owner)
		complain("<" target "> is included by " includer[target] " already")
}

match($0, /^[ \t]*#[ \t]*include[ \t]*["<][^">]+[">]/) {
	target = substr($0, RSTART, RLENGTH)
	quoted = target ~ /"/
	gsub(/^[^"<]*["<]|[">]$/, "", target)
	if (FILENAME ~ pure && target ~ io)
		complain("a pure module does no input or output: '" target "'")
	if (quoted)
		project(target)
	else
		foreign(target)
}
