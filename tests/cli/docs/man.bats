#!/usr/bin/env bats
# The manual pages name every command, flag, key, implementation, variable and exit status.
# bats file_tags=long

load ../../support/assertions
load ../../support/recipes

setup_file() {
	for page in "$REPO"/man/*.[1-8]; do
		mandoc -T ascii "$page" | col -b >"$BATS_FILE_TMPDIR/${page##*/}"
	done
}

setup() {
	root=$REPO
	DSTRAIN=$(realpath "${DSTRAIN:-$root/dstrain}")
	cd "$root" || return
}

# Checks that one of the pages contains the whole word, not just part of a longer word.
has() { # 'PAGE...' WORD
	local word=${2//./\\.} pages

	read -ra pages <<<"$1"
	grep -qE -e "(^|[^A-Za-z0-9_.-])$word(\$|[^A-Za-z0-9_-])" "${pages[@]/#/$BATS_FILE_TMPDIR/}" ||
		fail "man/$1 does not name '$2'"
}

commands() {
	"$DSTRAIN" --help | awk '/^  [a-z]/ && $1 != "dstrain" { print $1 }'
}

# Prints the page whose synopsis includes the command.
command_page() { # COMMAND
	local page

	for page in "$BATS_FILE_TMPDIR"/*.1; do
		if sed -n '/^SYNOPSIS/,/^DESCRIPTION/p' "$page" | grep -E "dstrain $1( |\$)" >/dev/null; then
			echo "${page##*/}"
			return
		fi
	done
	fail "no synopsis includes 'dstrain $1'"
}

# Prints the main page and any further pages for a recipe key or a category of `dstrain list`.
recipe_page() { # KEY | CATEGORY
	case ${1%%.*} in
	data) echo dstrain-{data,tables,text}.5 ;;
	model | layer | loss) echo dstrain-models.5 ;;
	train | checkpoint | fault | optim | schedule | device) echo dstrain-training.5 ;;
	sync) echo dstrain-{sync,decentralised,solvers}.5 dstrain-federated.7 ;;
	compress | parallel | plan | transport) echo "dstrain-${1%%.*}.5" ;;
	*) echo dstrain-recipe.5 ;;
	esac
}

# Prints "SECTION.KEY" for every option of the registries, or "CATEGORY NAME" for every entry.
registry_words() { # names | keys
	"$DSTRAIN" list --json | python3 -c 'import json, sys
sections = {"sync": "sync", "compress": "compress", "transport": "transport", "model": "model",
            "optim": "train.optimizer", "schedule": "train.schedule", "data": "data"}
for category, entries in json.load(sys.stdin).items():
    for entry in entries if category != "policy" else []:
        if sys.argv[1] == "names":
            print(category, entry["name"])
        elif category in sections:
            for option in entry["options"]:
                print(sections[category] + "." + option["key"])' "$1"
}

@test "mandoc finds nothing wrong" {
	run mandoc -T lint -W warning man/*.[1-8]
	assert_success
	assert_output ""
}

@test "the word search is strict" {
	run has dstrain.1 resum
	assert_failure
	run has dstrain-training.5 train.batc
	assert_failure
}

@test "dstrain(1) refers to every page, and every reference to a page or section resolves" {
	run python3 - <<-'END'
	import pathlib, re
	pages = {path.name: path.read_text() for path in pathlib.Path("man").glob("*.[1-8]")}
	for name, text in pages.items():
	    if name != "dstrain.1" and ".Xr %s %s" % tuple(name.split(".")) not in pages["dstrain.1"]:
	        print(f"dstrain.1 does not refer to {name}")
	    for page in map(".".join, re.findall(r"^\.Xr (dstrain\S*) (\d)", text, re.M)):
	        if page not in pages:
	            print(f"{name}: there is no {page}")
	    for title, *page in re.findall(r"^\.Sx (.*?)(?: [.,;])?\n(?:in\n\.Xr (\S+) (\d))?", text, re.M):
	        if not re.search(rf"^\.S[hs] {title}$", pages[".".join(page)] if page[0] else text, re.M):
	            print(f"{name}: there is no section {title}")
	END
	assert_success
	assert_output ""
}

@test "every command is in a synopsis and in the index" {
	assert [ "$(commands | wc -l)" -gt 20 ]
	for command in $(commands); do
		command_page "$command"
		assert grep -qE "^\.It Cm ([a-z]+ , )*$command( |\$)" man/dstrain.1
	done
}

@test "every flag is on its command's page or is a common option" {
	local common=$BATS_FILE_TMPDIR/common page

	sed -n '/^OPTIONS/,/^SECURITY/p' "$BATS_FILE_TMPDIR/dstrain.1" >"$common"
	for command in $(commands); do
		page=$(command_page "$command")
		for flag in $("$DSTRAIN" "$command" --help | grep -oE '^ +(-[a-zA-Z],? +)?--[a-z-]+' | tr -d ,); do
			has common "$flag" 2>/dev/null || has "$page" "$flag"
		done
	done
	assert [ -n "$flag" ]
}

@test "every scheduling policy" {
	assert [ "$("$DSTRAIN" list policy | wc -l)" -gt 3 ]
	for policy in $("$DSTRAIN" list policy | awk '/^[a-z]/ { print $1 }'); do
		has dstrain-network.1 "$policy"
	done
}

@test "every category, shell and subcommand" {
	for category in $("$DSTRAIN" list | grep -E '^[a-z]+$'); do
		has dstrain.1 "$category"
	done
	for word in bash zsh fish; do
		has dstrain.1 "$word"
	done
	has dstrain-network.1 "hosts check"
	has dstrain-network.1 "hosts show"
	has dstrain-control.1 "ckpt list"
	has dstrain-control.1 "ckpt verify"
}

@test "every exit status" {
	sed -n '/^\.Sh EXIT STATUS/,/^\.El/p' man/dstrain.1 | grep '^\.It' >"$BATS_TEST_TMPDIR/items"
	for status in 0 1 2 3 129 130 138 143; do
		assert grep -qw "$status" "$BATS_TEST_TMPDIR/items"
	done
}

@test "every environment variable that the sources read" {
	while read -r name; do
		case $name in
		DSTRAIN_ALERT | DSTRAIN_NAME | DSTRAIN_NOTIFY) ;; # from a run to its watchdog
		DSTRAIN_QUEUE_*) has dstrain-queue.1 "$name" ;;
		*) has dstrain.1 "$name" ;;
		esac
	done < <(grep -rhoE 'getenv\("[A-Z_]+"\)' lib cmd | grep -oE '[A-Z_]{3,}' | sort -u)
}

@test "every field of a metrics record" {
	local names

	names=$({
		sed -n '/^static int write_step/,/^}/p;/^static int write_eval/,/^}/p' lib/rundir/progress.c
		cat lib/rundir/step_row.c
		sed -n '/^void traffic_add_json/,/^}/p' lib/protocol/traffic.c
	} | grep -oE '(json|to), "[a-z0-9_]+"' | grep -oE '"[a-z0-9_]+"' | tr -d '"' | sort -u)
	assert [ "$(wc -l <<<"$names")" -gt 15 ]
	assert grep -qx compression_ratio <<<"$names"
	for name in $names; do
		has dstrain-rundir.5 "$name"
	done
}

@test "every key of a recipe" {
	local recipe keys

	cd "$BATS_TEST_TMPDIR"
	recipe_files
	keys=$(for recipe in "$root"/recipes/*.yaml; do
		"$DSTRAIN" check "$recipe" --json
	done | python3 -c 'import json, sys
def walk(value, path):
    if isinstance(value, dict):
        return [key for name in value for key in walk(value[name], path + [name])]
    return [".".join(path)]
recipes = json.loads("[" + sys.stdin.read().replace("\n}\n{", "\n},{") + "]")
recipes = [walk(recipe["recipe"], []) for recipe in recipes]
assert min(map(len, recipes)) > 20
print(*sorted({key for keys in recipes for key in keys}))')
	for key in $keys; do
		# {dirichlet: ALPHA} is described under data.shard
		has "$(recipe_page "$key")" "${key%.dirichlet}"
	done
	[[ " $keys " = *" train.batch "* ]]
}

@test "every option of every implementation" {
	assert [ "$(registry_words keys | wc -l)" -gt 20 ]
	for key in $(registry_words keys); do
		has "$(recipe_page "$key")" "$key"
	done
}

# The items of the list below a key: "NAME" of each `.It Cm NAME`.
items() { # KEY
	awk -v key="$1" '$1 == ".It" && $3 == key { on = 1 }
		on && $1 == ".El" { exit }
		on && list && $1 == ".It" { for (i = 3; i <= NF; i++) if ($i != ",") print $i }
		on && $1 == ".Bl" { list = 1 }' "man/$(recipe_page "$1" | cut -d' ' -f1)" | sort
}

@test "strategies, schemes and models have an item each, and nothing else has" {
	while read -r category key; do
		assert_equal "$(items "$key")" "$("$DSTRAIN" list "$category" --json | python3 -c 'import json, sys
for entries in json.load(sys.stdin).values():
    print(*sorted(entry["name"] for entry in entries), sep="\n")')"
	done <<-END
		sync sync.strategy
		compress compress.scheme
		model model.preset
	END
}

@test "the item or heading of an option names every strategy, scheme and model that has it" {
	run python3 - <("$DSTRAIN" list --json) <<-'END'
	import json, re, sys
	names = "sync.5", "decentralised.5", "solvers.5", "federated.7", "compress.5", "models.5"
	page = "".join(open(f"man/dstrain-{name}").read() for name in names)
	for category, entries in json.load(open(sys.argv[1])).items():
	    for entry in entries if category in ("sync", "compress", "model") else []:
	        for key in (option["key"] for option in entry["options"]):
	            item = rf"^\.It Cm (?:[^\n]* )?{category}\.{re.escape(key)} .*?(?=^\.It Cm {category}\.|^\.S[hs])"
	            text = "".join(re.findall(item, page, re.M | re.S))
	            own = re.findall(rf"^\.Ss Options of [^\n]*\b{entry['name']}\b.*?^(?=\.S[hs])", page, re.M | re.S)
	            if any(re.search(item, section + ".Ss", re.M | re.S) for section in own):
	                continue
	            if not re.search(rf"(?<![\w-]){entry['name']}(?![\w-])", text):
	                print(f"{category}.{key} does not name {entry['name']}")
	END
	assert_success
	assert_output ""
}

@test "every implementation" {
	assert [ "$(registry_words names | wc -l)" -gt 20 ]
	while read -r category name; do
		has "$(recipe_page "$category")" "$name"
	done < <(registry_words names)
}

@test "the recipe page has the recipe that comes with dstrain" {
	sed -n '/^\.Bd -literal/,/^\.Ed/p' man/dstrain-recipe.5 |
		sed -n '/^name: fashion-mnist-mlp/,/^\.Ed/p' | grep -v '^\.Ed' >"$BATS_TEST_TMPDIR/r.yaml"
	run diff <("$DSTRAIN" check --print "$BATS_TEST_TMPDIR/r.yaml") \
		<("$DSTRAIN" check --print recipes/fashion-mnist-mlp.yaml)
	assert_success
}

@test "check accepts the example of the models page" {
	sed -n '/^data: {format: synthetic, features: 16/,/^\.Ed/p' man/dstrain-models.5 |
		grep -v '^\.Ed' >"$BATS_TEST_TMPDIR/r.yaml"
	run "$DSTRAIN" check "$BATS_TEST_TMPDIR/r.yaml"
	assert_success
}

@test "every option of every layer" {
	for key in $("$DSTRAIN" list layer --json | python3 -c 'import json, sys
print(*(o["key"] for e in json.load(sys.stdin)["layer"] for o in e["options"]))'); do
		has dstrain-models.5 "$key"
	done
}

@test "every key of a host, as hosts show prints them and the sources know them" {
	for key in $(grep -oE '\{ "[a-z_]+", OPT_' lib/hosts/hosts_options.c | grep -oE '[a-z_]{3,}') \
		identity known_hosts env groups hosts; do
		has dstrain-hosts.5 "$key"
	done
}

@test "every field of a links file" {
	for key in $(grep -ohE '(json_add_[a-z]+\(json|json_add\(json|^	\{) "[a-z_]+"|json, "[a-z_]+"' lib/links/links_json.c |
		grep -oE '"[a-z_]+"' | tr -d '"' | sort -u) incomplete spent changes; do
		has dstrain-links.5 "$key"
	done
}

@test "all that scripts call, with its arguments, and their variables" {
	words=$(/usr/bin/python3 -B - <<-'END'
	import inspect, sys
	sys.path.insert(0, "runtime/script")
	import dstrain
	for name in dstrain.__all__:
	    print("dstrain." + name, *inspect.signature(getattr(dstrain, name)).parameters)
	for kind in dstrain.Run, dstrain.Script, dstrain.Arrays:
	    print(*("run." + name for name in [*vars(kind), *kind.__annotations__] if name[0] != "_"))
	END
	)
	assert [ "$(wc -w <<<"$words")" -gt 20 ]
	for word in $words $(grep -ohE 'DSTRAIN_(RANK|WORLD|LOCAL_RANK|SEED|BATCH|EPOCHS|STEPS)|[A-Z_]+=%' \
		runtime/script/start.c runtime/script/dstrain/{,*/}*.py | tr -d =%); do
		[ "$word" = DSTRAIN_FORKS ] || has dstrain-script.7 "$word" # removed before the script starts
	done
}

@test "the page on scripts shows a script that ships with dstrain" {
	for file in recipes/scripts/fashion-mnist.{py,yaml}; do
		sed -n '/^def score\|^name:/,$p' "$file" | sed '/^#/d' >"$BATS_TEST_TMPDIR/file"
		assert [ -s "$BATS_TEST_TMPDIR/file" ]
		run python3 -c 'import sys
assert open(sys.argv[1]).read() in open("man/dstrain-script.7").read()' "$BATS_TEST_TMPDIR/file"
		assert_success
	done
}

@test "every keyword of ssh_config" {
	local words

	words=$(sed -n '/^static const struct keyword/,/^};/p' lib/hosts/ssh_config.c | grep -oE '"[A-Z][A-Za-z]+"')
	assert [ "$(wc -w <<<"$words")" -gt 5 ]
	for word in $words Include Host Match ProxyCommand; do
		has dstrain-hosts.5 "${word//\"/}"
	done
}
