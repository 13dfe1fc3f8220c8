# Finds assertions in bats files that cannot fail. Bash's errexit ignores a negated command and every command of an
# `a && b` list but the last, so their status counts only at the end of a function or before `||`.
# `run` always succeeds, so a crash passes unless the status is checked before the next `run`.

function report_unchecked() {
	if (unchecked)
		print FILENAME ":" unchecked ": the status is not checked; use run -0, assert_success or assert_failure"
	unchecked = 0
}

FNR == 1 { message = ""; unchecked = 0; runners = "run"; checkers = "assert_success|assert_failure" }

/^[a-z_]+\(\) / { name = substr($1, 1, length($1) - 2); runs = 0 }
/^@test / { name = "" }

# A function that ends with `run` leaves the check to its callers.
/^}/ {
	if (name && unchecked && unchecked == FNR - 1)
		runners = runners "|" name
	else
		report_unchecked()
	unchecked = 0
}

# The third alternative is the last line of a quoted variable.
$0 ~ "(^\t+|&& |^[^\t@#].*\" )([A-Za-z_]+=(\"[^\"]*\"|'[^']*'|[^ (]*) )*(" runners ")( [^=]|$)" && !argument {
	report_unchecked()
	runs++
	if (!/run (--[a-z-]+ )*(-[0-9"]|"-|!)/)
		unchecked = FNR
}

{ argument = /\\$/ && !/^\t+[A-Z_]+=/ } # the next line continues a command

# A function that starts by checking the status does so for its callers.
/\$\{?status/ || $0 ~ "(^|[\t ])(" checkers ")( |$)" {
	if (name && !runs && /^\tassert_(success|failure)/)
		checkers = checkers "|" name
	unchecked = 0
}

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
