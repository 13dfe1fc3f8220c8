# Finds assertions in bats files that cannot fail. Bash's errexit ignores a negated command and every command of an
# `a && b` list but the last, so their status counts only at the end of a function or before `||`.

FNR == 1 { message = "" }

message && !/^[ \t]*(#|$)/ {
	if (!/^}/)
		print message
	message = ""
}

/\|\||[\\|&]$/ || continued { continued = /[\\|&]$/; next }

/^[ \t]*! / || /(; *|[ \t]do |[ \t]then )! [^'"]*$/ {
	message = FILENAME ":" FNR ": a negated command cannot fail here; use refute"
}

/^[ \t]*(\[|assert|refute|grep -q)[^'`]* && (\[|assert|refute|grep -q)/ {
	message = FILENAME ":" FNR ": only the last command of this list can fail; put each on its own line"
}
