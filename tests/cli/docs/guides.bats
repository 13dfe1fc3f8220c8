#!/usr/bin/env bats
# The README and the guides: their commands work and print what they show. tests/guides/replay describes the markup.
# To refresh the output that they show, and the screenshot, run on an idle machine and review the diff:
#     UPDATE=1 bats tests/cli/docs/guides.bats tests/cluster/guides_hosts.bats && tests/guides/screenshot
# shellcheck disable=SC2016 # backquotes are Markdown
# bats file_tags=long

load ../../support/dstrain
load ../../support/guides
load ../../support/lean

@test "the README shows the recipe of the demo" {
	assert_equal "$(sed -n '/^name:/,/^sync:/p' "$REPO/README.md")" "$(grep -v '^#' "$REPO/recipes/demo.yaml")"
}

@test "the installation guide runs as shown" { replay man/guides/installation.md; }
@test "the upgrade guide runs as shown" { replay man/guides/upgrading.md; }
@test "the first-run guide runs as shown" { replay man/guides/first-run.md; }
@test "the GPU guide runs as shown" { replay man/guides/gpus.md; }
@test "the strategy guide runs as shown" { replay man/guides/choosing-a-strategy.md; }
@test "the federated guide runs as shown" { replay man/guides/federated.md; }
@test "the guide to vertical training runs as shown" { replay man/guides/vertical.md; }
@test "the queue guide runs as shown" { replay man/guides/job-queue.md; }
@test "the troubleshooting guide runs as shown" { replay man/guides/troubleshooting.md; }
@test "the architecture guide runs as shown" { replay man/guides/architecture.md; }
@test "the guide to large models runs as shown" { replay man/guides/large-models.md; }
@test "the methods guide runs as shown" { replay man/guides/methods.md; }

@test "the fine-tuning guide runs as shown" {
	ln -s "$REPO/tests" . # makes a tiny model in place of the download
	replay man/guides/fine-tuning.md
}

@test "the PyTorch guides run as shown" {
	lean_torch
	replay man/guides/pytorch-scripts.md
	rm recipes man # replay links them again
	replay man/guides/scripts-without-ddp.md
}

@test "every guide that is not listed as a reference has at most 1,200 words" {
	cd "$REPO/man"
	references=$(sed -n '/^## References/,/^## Manual/p' README.md)
	for guide in guides/*.md; do
		words=$(LC_ALL=C.UTF-8 wc -w <"$guide")
		[[ $references = *"]($guide)"* ]] || [ "$words" -le 1200 ] || fail "$guide has $words words"
	done
}

@test "every guide is tested and is listed in the index" {
	cd "$REPO/man"
	for guide in guides/*.md; do
		grep -qE "replay(_in_lab)? man/$guide" "$BATS_TEST_FILENAME" ../tests/cluster/guides_hosts.bats ||
			fail "no test runs $guide"
		grep -qF "]($guide)" README.md || fail "man/README.md does not list $guide"
	done
}

@test "relative links point to files that exist" {
	cd "$REPO"
	links=$(grep -oP '\]\(\K(?![a-z]+:)[^)#]+' README.md man/README.md man/*/*.md recipes/README.md)
	while IFS=: read -r document target; do
		[ -e "$(dirname "$document")/$target" ] || fail "$document links to the missing $target"
	done <<<"$links"
}

@test "the methods guide covers every strategy, aggregation rule, compression scheme and policy" {
	rules=$(./dstrain list sync --json |
		json '[o["type"] for s in it["sync"] for o in s["options"] if o["key"] == "rule"]' | tr '|' ' ')
	assert_regex "$rules" krum
	for name in $(registry sync) $rules $(registry compress | grep -vx none) $(registry policy); do
		grep -qE "^\|[^|]*\`$name\`" "$REPO/man/guides/methods.md" || fail "methods.md has no row for $name"
	done
}

@test "the recipe index links to every recipe" {
	cd "$REPO/recipes"
	for file in *.yaml */*.yaml */*.py; do
		grep -qF "]($file)" README.md || fail "recipes/README.md does not list $file"
	done
}

# Replays a guide that consists of one console block.
console() { # LINE...
	printf '%s\n' '```console' "$@" '```' >guide.md
	"$REPO/tests/guides/replay" guide.md
}

@test "replay ignores numbers and trimmed lines, but rejects other differences and failing commands" {
	unset UPDATE
	console '$ printf "a\nb\ntook 1m5s in /x\n"' ... 'took 0.3 ms in /y/z'
	run console '$ echo took 5s' 'lasted 5s'
	assert_failure
	assert_line '--- real'
	run console '$ printf "a\nb\n"' a
	assert_failure
	printf '%s\n' '<!-- varies: test -->' '```console' '$ echo a' b ... c '```' >guide.md
	run "$REPO/tests/guides/replay" guide.md
	assert_failure
	run console '$ false'
	assert_failure
	assert_line 'exited 1, not 0'
	printf '```sh\ntrue\n```\n' >guide.md
	run "$REPO/tests/guides/replay" guide.md
	assert_failure
	assert_output --partial 'not run: REASON'
}

@test "replay updates reworded output and keeps its trimming" {
	printf '%s\n' start noise 'final test loss 0.2' 'accuracy 90 %' 'more noise' end >real
	UPDATE=1 console '$ cat real' ... 'test loss 0.5' 'accuracy 80 %' ... end
	assert_equal "$(sed '1,2d;$d' guide.md)" "$(printf '%s\n' ... 'final test loss 0.2' 'accuracy 90 %' ... end)"
}
