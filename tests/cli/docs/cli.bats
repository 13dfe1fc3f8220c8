#!/usr/bin/env bats
# The command line: help, flags, colour, what goes to which stream, completion.
# bats file_tags=long,quick

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
	PATH=$(dirname "$DSTRAIN"):$PATH
	printf 'data: synthetic\nmodel: softmax\n' >r.yaml
}

# The commands as the overview has them.
commands() {
	"$DSTRAIN" --help | awk '/^  [a-z]/ { print $1 }'
}

# The flags of a command as its help has them, without dashes.
flags_of() {
	"$DSTRAIN" "$1" --help | grep -oE '^ +(-.  )? *--[a-z-]+' | grep -oE '[a-z-]+$' | sed 's/^--//'
}

on_a_terminal() {
	script -qec "$1" /dev/null </dev/null
}

@test "the overview names all commands but the internal one" {
	run -0 commands
	assert_equal "$(xargs <<<"$output")" "init check run resume sweep queue ps status logs attach resize stop \
report compare ckpt eval predict sample export hosts probe plan bench clean list simulate completion"
}

@test "help is asked for in three ways, and goes to standard output" {
	for word in --help -h help; do
		run --separate-stderr "$DSTRAIN" "$word"
		assert_success
		assert_line "Usage: dstrain COMMAND [FLAGS]"
		# shellcheck disable=SC2154 # set by run
		assert_equal "$stderr" ""
	done
}

@test "every command has help with a summary and the flags that all have" {
	for command in $(commands); do
		run --separate-stderr "$DSTRAIN" "$command" --help
		assert_success
		assert_line --index 0 --regexp "^Usage: dstrain $command .*\[FLAGS\]$"
		for flag in quiet verbose color help version; do
			assert_line --regexp "^ .*--$flag( |$)"
		done
		assert_equal "$stderr" ""
		assert_equal "$("$DSTRAIN" "$command" -h)" "$output"
	done
}

@test "every flag in the help of a command is known to it" {
	for command in $(commands); do
		[ -n "$(flags_of "$command")" ]
		for flag in $(flags_of "$command"); do
			run "$DSTRAIN" "$command" "--$flag" --help
			assert [ "$status" -le 2 ] # a flag may take --help for its value
			refute_output --partial "unknown flag"
		done
	done
}

@test "the overview has groups and one line for each command, within 45 lines" {
	run -0 --keep-empty-lines "$DSTRAIN" --help
	assert [ "${#lines[@]}" -le 45 ]
	assert_line "Train:"
	assert_line "  run         Train a model from a recipe or a PyTorch script"
	refute_line --regexp '^   '
}

@test "every help page fits into 80 columns, or into the terminal" {
	local pages page width

	pages=$(for command in "" $(commands); do echo "$DSTRAIN $command --help;"; done)
	while read -r page; do
		width=$(eval "$page" | wc -L)
		[ "$width" -le 80 ] || fail "$page $width columns"
	done <<<"$pages"
	for width in 60 100; do
		run on_a_terminal "stty cols $width; $pages"
		assert_success
		assert_equal "$(tr -d '\r' <<<"$output" | grep -E "^.{$width}.")" ""
	done
}

# Prints the examples of a command, one per line, without "dstrain COMMAND" and redirections.
examples_of() {
	"$DSTRAIN" "$1" --help | sed -n '/^Examples:/,/^$/p' | sed -e :a -e '/\\$/N; s/\\\n *//; ta' |
		sed -n "s/ >.*//; s/^  dstrain $1//p"
}

# The parser reports all errors at once, so an unknown flag lets it check an example without
# running it.
@test "every command has examples, and they parse" {
	local examples words

	for command in $(commands); do
		mapfile -t examples < <(examples_of "$command")
		[ "${#examples[@]}" -gt 0 ] || fail "$command has no example"
		for example in "${examples[@]}"; do
			eval "words=($example)"
			run -2 "$DSTRAIN" "$command" --xyzzy "${words[@]}"
			assert_output "dstrain: error: unknown flag '--xyzzy'
dstrain: see \`dstrain $command --help\`"
		done
	done
}

@test "every subcommand has an example" {
	for command in queue hosts ckpt; do
		words=$(complete_words dstrain "$command" "")
		assert [ -n "$words" ]
		for word in $words; do
			assert grep -qE "^ $word( |$)" <(examples_of "$command")
		done
	done
}

@test "the recipe keys in examples exist" {
	keys=$(for command in $(commands); do examples_of "$command"; done |
		grep -oP -e "--set '?\K[^=]+=")
	assert [ -n "$keys" ]
	assert_equal "$(grep -vxFf <(complete_words dstrain run --set "") <<<"$keys")" ""
}

@test "dstrain help COMMAND shows the help of that command" {
	assert_equal "$("$DSTRAIN" help plan)" "$("$DSTRAIN" plan --help)"
}

@test "common first mistakes get a specific hint" {
	echo 'import torch' >train.py
	run "$DSTRAIN" run train.py
	assert_failure 2
	assert_output --partial "'train.py' is a script, not a recipe; to run it unchanged: dstrain run -- python3 train.py"
	run "$DSTRAIN" check r.yaml --hosts 3
	assert_failure 2
	assert_output --partial "'3' is not a host name; for that many workers on this machine, use local:3"
	run -2 "$DSTRAIN" check r.yaml --hosts a b
	assert_output --partial "unexpected argument 'b'; separate several hosts with commas"
	run -2 "$DSTRAIN" check r.yaml --set train.batch_samples=8
	assert_output --partial "unknown key 'train.batch_samples'; did you mean 'train.batch'?"
}

@test "a data file given as a recipe is an error that suggests init" {
	printf 'a,b\n1,2\n' >'my data.csv'
	seq 300000 >large.csv
	for command in run check; do
		run "$DSTRAIN" "$command" 'my data.csv'
		assert_failure 2
		assert_output "dstrain: error: 'my data.csv' is a data file, not a recipe; create a recipe \
for it with \`dstrain init 'my data.csv'\`"
	done
	run -2 "$DSTRAIN" run large.csv
	assert_output --partial "dstrain init large.csv"
	run -2 "$DSTRAIN" run missing.csv
	assert_output --partial "No such file"
	cp r.yaml recipe.data
	"$DSTRAIN" check recipe.data
}

@test "a mistyped recipe name suggests the nearest file" {
	cp r.yaml digits.yaml
	for name in digit.yaml digits.yml "$PWD/digti.yaml"; do
		run -2 "$DSTRAIN" run "$name"
		assert_output "dstrain: error: '$name' does not exist; did you mean '${name%dig*}digits.yaml'?"
	done
	for name in cat.yml x.yaml nowhere/digit.yaml; do
		run -2 "$DSTRAIN" run "$name"
		assert_output "dstrain: error: cannot open '$name': No such file or directory"
	done
}

@test "a second operand of plan suggests --links, unless that is given" {
	run -2 "$DSTRAIN" plan r.yaml links.json
	assert_line "dstrain: error: unexpected argument 'links.json'; use --links links.json"
	run -2 "$DSTRAIN" plan r.yaml extra --links links.json
	assert_line "dstrain: error: unexpected argument 'extra'"
}

@test "several values for one key of a run suggest a sweep" {
	for values in train.optimizer.lr=0.1,0.01 sync.strategy=bsp,asp; do
		run -2 "$DSTRAIN" run r.yaml --set "$values"
		assert_line --partial "to train once with each value, use \`dstrain sweep\`"
	done
	run -2 "$DSTRAIN" run r.yaml --set model=mlp --set 'model.hidden=[8,4]' --set train.batch=x
	refute_output --partial sweep
}

@test "queue logs says how to see the log of a job" {
	run -2 "$DSTRAIN" queue logs 1
	assert_output --partial "use \`dstrain logs RUN\` for a training job"
	assert_output --partial "log file with \`dstrain queue --json\`"
}

@test "a mistyped flag and its value are one error" {
	for words in "r.yaml --host a" "--host a r.yaml" "--host=a r.yaml" "r.yaml --host" "--quite r.yaml"; do
		# shellcheck disable=SC2086 # several words
		run -2 "$DSTRAIN" check $words
		assert_line --index 0 --partial "did you mean"
		assert_line --index 1 "dstrain: see \`dstrain check --help\`"
	done
}

@test "--version" {
	run --separate-stderr "$DSTRAIN" --version
	assert_success
	assert_line --index 0 --regexp '^dstrain [0-9]+\.[0-9]+\.[0-9]+$'
	assert_line --index 1 --regexp '^build [0-9a-f]{16,}$'
	assert_equal "$("$DSTRAIN" list --version)" "$output"
}

@test "no command is a usage error that lists the commands" {
	run --separate-stderr "$DSTRAIN"
	assert_equal "$status" 2
	assert_output "$("$DSTRAIN" --help)"
}

@test "an unknown command is a usage error, with the nearest one" {
	run --separate-stderr "$DSTRAIN" chekc
	assert_equal "$status" 2
	assert_equal "$stderr" "dstrain: error: unknown command 'chekc'; did you mean 'check'?"
	run --separate-stderr "$DSTRAIN" xyzzy
	assert_equal "$status" 2
	assert_equal "$stderr" "dstrain: error: unknown command 'xyzzy'; see \`dstrain --help\`"
}

@test "every command reports all unknown flags as a usage error, with suggestions" {
	for command in $(commands); do
		run --separate-stderr "$DSTRAIN" "$command" --colour=never -Z --xyzzy
		assert_equal "$status" 2
		assert_output ""
		assert_equal "$(head -3 <<<"$stderr")" \
			"dstrain: error: unknown flag '--colour'; did you mean '--color'?
dstrain: error: unknown flag '-Z'
dstrain: error: unknown flag '--xyzzy'"
		assert_equal "$(tail -1 <<<"$stderr")" "dstrain: see \`dstrain $command --help\`"
	done
}

@test "operands that are missing or too many" {
	run "$DSTRAIN" check
	assert_failure 2
	assert_line "dstrain: error: 'dstrain check' needs RECIPE, or a command line after '--'"
	run "$DSTRAIN" check a b c
	assert_failure 2
	assert_line "dstrain: error: unexpected argument 'b'"
}

@test "flags stand before and behind operands, with blank or '=', '_' or '-'" {
	expected=$("$DSTRAIN" check r.yaml --print --set train.epochs=3)
	assert_equal "$("$DSTRAIN" check --set=train.epochs=3 r.yaml --print)" "$expected"
	assert_equal "$("$DSTRAIN" check --print --set train.epochs=3 -- r.yaml)" "$expected"
	run "$DSTRAIN" run r.yaml --dry_run --run_dir=x --fanout 0
	assert_failure 2
	assert_line "dstrain: error: --fanout: '0' is out of range; expected 1 to 1024"
	refute_output --partial unknown
}

@test "short flags take their value behind them or next, and switches go together" {
	for flags in "-H nope.yaml" "-Hnope.yaml" "-vHnope.yaml" "--hosts=nope.yaml"; do
		# shellcheck disable=SC2086 # two words
		run "$DSTRAIN" check r.yaml $flags
		assert_failure 2
		assert_output "--hosts: cannot open 'nope.yaml': No such file or directory"
	done
}

@test "behind -- nothing is a flag" {
	run "$DSTRAIN" check -- --json
	assert_failure 2
	assert_output "dstrain: error: cannot open '--json': No such file or directory"
}

@test "values that are missing or wrong" {
	run "$DSTRAIN" check r.yaml --hosts
	assert_failure 2
	assert_line "dstrain: error: '--hosts' needs a value (HOSTS)"
	run "$DSTRAIN" check r.yaml --color sometimes --json=perhaps
	assert_failure 2
	assert_line "dstrain: error: --color: unknown value 'sometimes'; expected one of auto, always, never"
	assert_line "dstrain: error: --json: 'perhaps' is not a boolean; use yes or no"
}

@test "problems go to standard error and results to standard output" {
	"$DSTRAIN" check r.yaml --set foo=1 >out 2>err || true
	assert [ ! -s out ]
	assert [ -s err ]
	"$DSTRAIN" check r.yaml --print >out 2>err
	assert [ -s out ]
	assert [ ! -s err ]
}

@test "a full disk is an error" {
	run bash -c "'$DSTRAIN' list >/dev/full"
	assert_failure 1
	assert_output "dstrain: error: cannot write to standard output"
}

@test "a reader that goes away ends it without a word" {
	run bash -c "'$DSTRAIN' list --json | head -1"
	assert_success
	assert_output "{"
}

@test "colour on a terminal only, unless asked for or forbidden" {
	local escape=$'\e['

	run -0 "$DSTRAIN" list
	refute_output --partial "$escape"
	run -0 "$DSTRAIN" list --color always
	assert_output --partial "$escape"
	export TERM=xterm
	run -0 on_a_terminal "$DSTRAIN list"
	assert_output --partial "$escape"
	run -0 on_a_terminal "$DSTRAIN list --color never"
	refute_output --partial "$escape"
	NO_COLOR='' run -0 on_a_terminal "$DSTRAIN list"
	assert_output --partial "$escape"
	NO_COLOR=1 run -0 on_a_terminal "$DSTRAIN list"
	refute_output --partial "$escape"
	NO_COLOR=1 run -0 on_a_terminal "$DSTRAIN list --color always"
	assert_output --partial "$escape"
	TERM=dumb run -0 on_a_terminal "$DSTRAIN list"
	refute_output --partial "$escape"
}

# Prints bash's completions of the last of these words.
complete_words() {
	bash -c '. <(dstrain completion bash); COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1))
		_dstrain 2>/dev/null; printf "%s\n" "${COMPREPLY[@]}"' - "$@"
}

@test "bash completes commands, flags, categories, keys and files" {
	assert_equal "$(complete_words dstrain resu)" resume
	assert_equal "$(complete_words dstrain check --pr)" --print
	assert_equal "$(complete_words dstrain list tr)" transport
	assert_equal "$(complete_words dstrain run --sync ds_s)" ds_sync
	assert_equal "$(complete_words dstrain plan --compress dq)" dq_sgd
	assert_equal "$(complete_words dstrain check --color al)" always
	assert_equal "$(complete_words dstrain check --set train.optimizer.mo)" train.optimizer.momentum=
	assert_equal "$(complete_words dstrain check r.y)" r.yaml
	assert_equal "$(complete_words dstrain hosts sh)" show
	assert_equal "$(complete_words dstrain run -- python --q)" ""
	assert_equal "$(complete_words dstrain run -- python r.y)" r.yaml
}

@test "every flag of every command is in every completion script" {
	for command in $(commands); do
		flags_of "$command"
	done | sort -u >flags
	assert grep -qx run-dir flags
	for shell in bash zsh fish; do
		"$DSTRAIN" completion "$shell" >"script.$shell"
		for command in $(commands); do
			assert grep -qw -e "$command" "script.$shell"
		done
		grep -oP -e '(?<!\w)(--|-l )\K[a-z-]+' "script.$shell" | sort -u >completed
		assert_equal "$(comm -23 flags completed)" ""
	done
	bash -n script.bash
	for shell in zsh fish; do
		! command -v "$shell" >/dev/null || "$shell" -n "script.$shell"
	done
}

@test "whatever has --json prints JSON" {
	for command in "run r.yaml --dry-run" "check r.yaml" "hosts show" "hosts check"; do
		# shellcheck disable=SC2086 # words
		run --separate-stderr "$DSTRAIN" $command --hosts local:2 --json
		assert_success
		python3 -m json.tool >/dev/null <<<"$output"
	done
	run -0 "$DSTRAIN" hosts show --json --hosts 'a[1-2]:3'
	assert_equal "$(python3 -c 'import json, sys; print([(h["name"], h["port"], h["slots"]) for h in json.load(sys.stdin)])' <<<"$output")" \
		"[('a1', 22, 3), ('a2', 22, 3)]"
}

@test "completion for an unknown shell is a usage error" {
	run "$DSTRAIN" completion tcsh
	assert_failure 2
	assert_output "dstrain: error: unsupported shell 'tcsh'; use bash, zsh or fish"
}
