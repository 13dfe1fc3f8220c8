# Checks the paths and Markdown links in documents. The first input, "-", lists the tracked files.

function problem(message) {
	printf "%s:%d: %s\n", FILENAME, FNR, message
}

# Checks a link target, which is relative to the directory of the document.
function check_link(target,    parts, stack, count, depth, path, i) {
	sub(/[# ].*/, "", target)
	if (target == "" || target ~ /^[a-z]+:/)
		return
	count = split(FILENAME "/../" target, parts, "/")
	for (i = 1; i <= count; i++) {
		if (parts[i] == ".." && --depth < 0)
			return problem("path is outside the repository")
		if (parts[i] !~ /^[.]?[.]?$/)
			stack[++depth] = parts[i]
	}
	for (i = 1; i <= depth; i++)
		path = path (i > 1 ? "/" : "") stack[i]
	if (depth && !(path in known))
		problem("broken link: " path " does not exist")
}

# Checks the links in a line of Markdown and returns the line without them.
function check_links(text,    before, rest, link) {
	if (match(text, /^\[[^]^]+\]: +/)) {
		check_link(substr(text, RLENGTH + 1))
		return ""
	}
	while (match(text, /(\[[^][]*)?\]\([^)]*\)/)) {
		before = rest substr(text, 1, RSTART - 1)
		link = substr(text, RSTART, RLENGTH - 1)
		text = substr(text, RSTART + RLENGTH)
		rest = before " "
		if (gsub(/`/, "", before) % 2 == 0) # not in a code span
			check_link(substr(link, index(link, "](") + 2))
	}
	return rest text
}

FILENAME == "-" {
	known[$0]
	while (sub(/\/[^\/]*$/, ""))
		known[$0]
	next
}

FNR == 1 { fenced = 0 }
/^ *```/ { fenced = !fenced }

{
	text = FILENAME ~ /[.]md$/ && !fenced ? check_links($0) : $0
	if (text ~ /\.\.\/|(^|[^A-Za-z0-9_.~-])\/(work|root)\//)
		problem("path is outside the repository")
	while (match(text, /(^|[^A-Za-z0-9_.\/~-])(cmd|lib|runtime|recipes|hosts|tests|man)\/[A-Za-z0-9_.\/*<-]+/)) {
		path = substr(text, RSTART, RLENGTH)
		text = substr(text, RSTART + RLENGTH)
		sub(/^[^a-z]/, "", path)
		sub(/[.\/]+$/, "", path)
		if (path !~ /[*<]|[A-Z][A-Z]/ && !(path in known))
			problem(path " does not exist")
	}
}
