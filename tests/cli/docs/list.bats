#!/usr/bin/env bats
# dstrain list: what a recipe can name, as text, JSON and Markdown.

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	root=$REPO
	DSTRAIN=$(realpath "${DSTRAIN:-$root/dstrain}")
	categories=(sync compress transport model layer loss optim schedule data device metrics policy)
}

# "category name" of every entry, from the JSON.
entries() {
	"$DSTRAIN" list --json | python3 -c 'import json, sys
for category, entries in json.load(sys.stdin).items():
    for entry in entries:
        print(category, entry["name"])'
}

@test "the overview has every category and every entry" {
	run --separate-stderr "$DSTRAIN" list
	assert_success
	for category in "${categories[@]}"; do
		assert_line "$category"
	done
	while read -r category name; do
		assert_line --regexp "^  $name  +[A-Za-z0-9]"
	done < <(entries)
	# shellcheck disable=SC2154 # set by run
	assert_equal "$stderr" ""
}

@test "recommended entries come first" {
	for category in sync compress optim policy; do
		marked=$("$DSTRAIN" list "$category" --json |
			json '" ".join(sorted(e["name"] for e in [*it.values()][0] if e["recommended"]))')
		count=$(wc -w <<<"$marked")
		assert [ "$count" -gt 0 ]
		run -0 "$DSTRAIN" list "$category"
		assert_equal "$(grep -o '(recommended)' <<<"$output" | wc -l)" "$count"
		assert_equal "$(awk '/^[a-z]/ { print $1 }' <<<"$output" | head -n "$count" | LC_ALL=C sort | xargs)" "$marked"
	done
}

@test "there is something in every category" {
	for category in "${categories[@]}"; do
		assert [ "$(entries | grep -c "^$category ")" -gt 0 ]
	done
	assert_equal "$(entries | cut -d' ' -f1 | uniq | tr '\n' ' ')" "${categories[*]} "
}

@test "a category shows its entries with options, defaults and ranges" {
	run "$DSTRAIN" list optim
	assert_success
	assert_line --regexp '^sgd  [a-z]'
	assert_line --regexp '^    momentum +[a-z]'
	assert_line --regexp '^ +\[number from 0 to 0.9999; default: 0\]$'
	assert_line "In a recipe: \`train.optimizer: {name: sgd}\`"
}

@test "a category shows the options that all its entries have in common" {
	run -0 "$DSTRAIN" list sync
	assert_line "Options for every sync strategy:"
	assert_regex "$(tr -s ' \n' ' ' <<<"$output")" \
		' allreduce [a-z][^[]*\[auto, ring, halving_doubling, tree, direct, flat, hierarchical, spanning_tree; default: auto\]'
}

@test "required options are marked" {
	run -0 "$DSTRAIN" list data
	assert_regex "$(tr -s ' \n' ' ' <<<"$output")" ' train.images [^[]*\[file; required\]'
}

@test "the overview and every category fit into 80 columns" {
	for category in "" "${categories[@]}"; do
		run "$DSTRAIN" list ${category:+"$category"}
		assert_success
		assert_equal "$(grep -E '^.{81}' <<<"$output")" ""
	done
}

@test "an entry given as a category is an error that names its category" {
	run "$DSTRAIN" list diloco
	assert_failure 2
	assert_output --partial "\`dstrain list sync diloco\`"
}

on_a_terminal() { # COLUMNS ARGUMENT...
	set -o pipefail
	script -qec "stty cols $1; $DSTRAIN list --color never ${*:2}" /dev/null </dev/null | tr -d '\r'
}

@test "a terminal gets one line per entry, and the options on request" {
	for columns in 80 50; do
		run -0 on_a_terminal "$columns"
		assert_equal "$(grep -cE '^[* ] .* ' <<<"$output")" "$(entries | wc -l)"
		assert_equal "$(grep -E "^.{$columns}." <<<"$output")" ""
	done
	run -0 on_a_terminal 80 sync
	assert_line --index 2 --regexp '^\* ds_sync +DS-Sync'
	refute_output --partial "default:"
	run -0 on_a_terminal 80 sync --options
	assert_output "$("$DSTRAIN" list sync)"
}

@test "a name selects one entry with its options" {
	run -0 on_a_terminal 80 compress DQ-SGD
	assert_equal "$(awk '/^[a-z]/ { print $1 }' <<<"$output")" dq_sgd
	assert_line --regexp '^    mode +[a-z]'
	assert_line "In a recipe: \`compress: {scheme: dq_sgd}\`"
	assert_equal "$("$DSTRAIN" list policy Aryl --json | json '[e["name"] for e in it["policy"]]')" aryl
	run -2 "$DSTRAIN" list sync cat
	assert_output --partial "unknown sync strategy 'cat'"
}

@test "the JSON of a category equals that part of the full list" {
	for category in "${categories[@]}"; do
		"$DSTRAIN" list --json >"$BATS_TEST_TMPDIR/all.json"
		"$DSTRAIN" list "$category" --json >"$BATS_TEST_TMPDIR/one.json"
		run python3 - "$category" "$BATS_TEST_TMPDIR" <<-'END'
		import json, sys
		category, place = sys.argv[1:]
		one, all = (json.load(open(f"{place}/{name}.json")) for name in ("one", "all"))
		assert list(one) == [category] and one[category] == all[category]
		entry_keys = [set(e) == {"name", "summary", "recommended", "options"} for e in one[category]]
		assert all and False not in entry_keys
		END
		assert_success
	done
}

@test "every option has a summary and a type" {
	run bash -c "'$DSTRAIN' list --json | python3 -c '
import json, sys
for category, entries in json.load(sys.stdin).items():
    for e in entries:
        assert e[\"summary\"], e
        for o in e[\"options\"]:
            assert o[\"summary\"] and o[\"type\"] and not o[\"summary\"].endswith(\".\"), o'"
	assert_success
	assert_output ""
}

@test "an unknown category is a usage error, with the nearest one" {
	run "$DSTRAIN" list snyc
	assert_failure 2
	assert_output "dstrain: error: unknown category 'snyc'; did you mean 'sync'?"
	run "$DSTRAIN" list xyzzy
	assert_failure 2
	assert_output "dstrain: error: unknown category 'xyzzy'; see \`dstrain list\`"
}

@test "--markdown is a table with a row for each entry" {
	for category in "${categories[@]}"; do
		run "$DSTRAIN" list "$category" --markdown
		assert_success
		assert_line --index 0 "| Name | What it does | Options |"
		assert_line --index 1 "|---|---|---|"
		assert_equal "${#lines[@]}" $(($(entries | grep -c "^$category ") + 2))
		refute_output --regexp '[^|]$'
	done
	run "$DSTRAIN" list --markdown
	assert_failure 2
	assert_output --partial "needs a category"
}
