#!/usr/bin/env bats
# dstrain plan: what it chooses on made-up and on measured networks, how it says so, what it refuses.
# bats file_tags=address

bats_require_minimum_version 1.5.0

load ../../support/assertions

setup() {
	root=$(realpath "$REPO")
	DSTRAIN=$(realpath "${DSTRAIN:-$root/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
	topologies=$root/tests/lab/topologies
	wan=$root/../shared/data/wan
	cat >racks.yaml <<-'END'
		nic: 1gbit
		uplink: 200mbit
		racks:
		  a: h[1-2]
		  b: h[3-4]
	END
}

plan() { # [FLAGS]
	"$DSTRAIN" plan --search 0 --all "$@"
}

# Exit status 2 and this on standard error, nothing on the other.
refused() { # TEXT FLAGS...
	local text=$1

	shift
	run --separate-stderr plan "$@"
	assert_equal "$status" 2
	assert_equal "$output" ""
	# shellcheck disable=SC2154 # set by run
	[[ $stderr == *"$text"* ]] || fail "'$stderr' lacks '$text'"
}

@test "the table shows the chosen plan first, its groups by name, and each plan's bottleneck" {
	run plan --links racks.yaml --bytes 1MiB --compute 2ms
	assert_success
	assert_line --index 0 "4 ranks on 4 hosts, 1.0 MiB of parameters, 2 ms of compute per rank and step"
	assert_line --index 8 --regexp "^plan +step ms +comm ms +sent/step +sync steps +drift +step factor +bottleneck$"
	assert_line --index 9 --regexp "^ds_sync 2x2 \(7 local, 1 global\), rack order .* crossed by 1 flow$"
	assert_line --regexp "^ring, given order .* 1 +0\.0 +1\.00  a.up, 191 Mbit/s, crossed by 1 flow$"
	assert_line --regexp "^chosen: ds_sync 2x2 .* times as fast as a ring in the given order$"
	assert_line "  7 of 8 steps  h1 h2 | h3 h4 (avoids the bottleneck)"
	assert_line "  1 of 8 steps  h1 h2 h3 h4 (crosses the bottleneck)"
	refute_output --partial "note:"
}

@test "the legend explains every column and only the terms in use, unless --quiet" {
	run -0 plan --links racks.yaml --bytes 1MiB --compute 2ms
	for term in "step ms" "comm ms" sent/step "sync steps" drift bottleneck "rack order" local_sgd; do
		assert_line --regexp "^  $term  +[a-zA-Z]"
	done
	refute_output --partial codec
	run -0 plan --links racks.yaml --period 1
	refute_output --partial local_sgd
	run -0 compressing racks.yaml
	assert_line --regexp "^  codec ms  +[a-z]"
	run -0 plan --links racks.yaml --quiet
	assert_line --regexp "^chosen: "
	refute_line "Columns:"
}

@test "a recipe's plan ends with the command that trains with it" {
	printf '%s\n' 'data: {format: synthetic, samples: 640}' 'model: mlp' >"a b.yaml"
	set -- "a b.yaml" --links racks.yaml --compute 1ms
	next="next: dstrain run 'a b.yaml' --hosts"
	run -0 plan "$@" --period 4
	assert_equal "${lines[-1]}" "$next HOSTS --links racks.yaml --set plan.consensus_period=4 --sync ds_sync"
	run -0 plan "$@" --set sync=local_sgd
	assert_equal "${lines[-1]}" "$next HOSTS --links racks.yaml --set sync=local_sgd"
	run -0 plan "$@" -H h1,h3 --auto --set 'model.hidden=[8, 8]'
	assert_equal "${lines[-1]}" "$next h1,h3 --links racks.yaml --auto --set 'model.hidden=[8, 8]'"
	run -0 plan "$@" --quiet
	refute_output --partial next:
}

# The mean variance over 8 steps alone is 3.5 updates, less the part that 4 ranks have in common.
@test "averages now and then are there to compare with, and are never chosen" {
	plan --links racks.yaml --bytes 1MiB --compute 2ms --json >out
	run -0 json '[(p["name"], p["exact_after"], round(p["consensus_distance"], 1))
		for p in it["candidates"] if p["kind"] == "local_sgd"]' <out
	assert_output "('local_sgd, every 8 steps', 8, 1.6)"
	run -0 json 'it["chosen"]["kind"], 0 < it["chosen"]["consensus_distance"] < 1.6' <out
	assert_output "('ds_sync', True)"
}

@test "an order that crosses the uplink twice is corrected" {
	plan --links racks.yaml -H h1,h3,h2,h4 --bytes 16MiB --period 1 --json >out
	run -0 json '{c["exact_after"] for c in it["candidates"]}' <out
	assert_output "{1}"
	run -0 json '[p["name"] for p in it["candidates"] if p["kind"] == "ring"][0]' <out
	assert_output "ring, rack-major"
	run -0 json '[round(a["step_s"] / b["step_s"], 1) for a in it["candidates"] for b in it["candidates"]
		if a["name"] == "ring, given order" and b["name"] == "ring, rack-major"]' <out
	assert_output 2.0
}

@test "JSON has all of it, and schedules that cover every rank once" {
	plan --links "$topologies/sixteen.yaml" --json >out
	run -0 json 'sorted(it)' <out
	assert_output "bytes candidates chosen compute_s consensus_period gain note ranks world"
	run -0 json '[sorted(r for g in p for r in g) == list(range(16))
		for c in it["candidates"] for p in c["schedule"]].count(False)' <out
	assert_output 0
	run -0 json 'it["chosen"] == it["candidates"][0]' <out
	assert_output True
	run -0 json 'it["chosen"]["step_s"] <= 1.05 * min(c["step_s"] for c in it["candidates"]
		if c["kind"] != "local_sgd")' <out
	assert_output True
	run -0 json 'it["gain"] >= 1' <out
	assert_output True
}

@test "a recipe tells the bytes, and whether momentum is averaged, too" {
	cat >recipe.yaml <<-'END'
		data: {format: synthetic, samples: 100, features: 9, classes: 10}
		model: {preset: softmax}
		train: {batch: 8}
		sync: {strategy: ds_sync, momentum: no}
	END
	run -0 json '[it["bytes"], 0 < it["compute_s"] < 1]' < <(plan recipe.yaml --links racks.yaml --json)
	assert_output "400.0 True"
	run -0 plan recipe.yaml --links racks.yaml
	assert_line --index 0 --regexp "^4 ranks .* [0-9.e-]+ m?s of compute per rank and step \(measured on this machine\)$"
	run -0 json 'round(it["chosen"]["bytes_sent"], 6)' < <(plan recipe.yaml --links racks.yaml --json --compute 1us)
	assert_output 400.0
	run -0 json 'round(it["chosen"]["bytes_sent"], 6)' < <(plan recipe.yaml --links racks.yaml --json --compute 1us --set sync.momentum=yes)
	assert_output 800.0
	run -0 json 'it["bytes"]' < <(plan recipe.yaml --links racks.yaml --json --bytes 1KiB)
	assert_output 1024.0
}

# Plans for 20 MB with a compressor.
compressing() { # LINKS [FLAGS]
	cat >compress.yaml <<-'END'
		data: {format: synthetic, samples: 100, features: 100, classes: 10}
		model: {preset: mlp, hidden: [50000]}
		train: {batch: 8}
		sync: auto
		compress: qsgd
	END
	plan compress.yaml --links "$@" --compute 1ms
}

@test "a compressor is refused where the codec takes longer than the wire" {
	printf 'nic: 400gbit\nhosts: 4\n' >fast.yaml
	run compressing fast.yaml --period 1
	assert_success
	assert_line --regexp "^plan +step ms +comm ms +codec ms +sent/step +sync steps +drift +step factor +bottleneck$"
	assert_line --regexp "^ring, given order, compressed "
	refute_line --regexp "^chosen: .*compressed"
	assert_line --regexp "^note: compressing with qsgd would make a step [0-9.]+ ms longer here \(codec [0-9.]+ ms, .* on the wire\): not compressed$"
	compressing fast.yaml --period 1 --json >out
	run -0 json '[it["chosen"]["compressed"], it["chosen"]["codec_s"], it["codec"]["scheme"]]' <out
	assert_output "False 0.0 qsgd"
	run -0 json '0.12 < it["codec"]["ratio"] < 0.14 and it["codec"]["encode_bytes_per_s"] > 0' <out
	assert_output True
	run -0 json 'it["codec"]["verdict"].endswith("not compressed")' <out
	assert_output True
	run -0 json '{c["compressed"] for c in it["candidates"]}' <out
	assert_output "{False, True}"
}

@test "a compressor is chosen for a slow link, and its saving is reported" {
	printf 'nic: 1mbit\nhosts: 4\n' >slow.yaml
	run compressing slow.yaml
	assert_success
	assert_line --regexp "^chosen: .*, compressed, .* times as fast as a ring in the given order$"
	assert_line --regexp "^note: compressing with qsgd makes a step [0-9.]+ ms shorter here \(codec .* ms, saves .* ms on the wire\)$"
	run -0 json '[it["chosen"]["compressed"], it["chosen"]["codec_s"] > 0]' < <(compressing slow.yaml --json)
	assert_output "True True"
	run -0 compressing slow.yaml --set compress=none
	output=${output%next: *}
	refute_output --partial compress
	refute_output --partial codec
}

@test "only traffic that crosses a slow uplink is compressed" {
	printf 'nic: 100gbit\nuplink: 10mbit\nracks: {a: "h[1-4]", b: "h[5-8]"}\n' >thin.yaml
	run compressing thin.yaml --period 1
	assert_success
	assert_line --regexp "^chosen: hierarchical, 2 racks, compressed across groups, "
	assert_line "  every step  h1 h2 h3 h4 | h5 h6 h7 h8 (avoids the bottleneck)"
	assert_line "  every step  then between these groups (crosses the bottleneck)"
}

@test "hosts are chosen with their slots" {
	plan --links racks.yaml -H h4:2,h1:2 --json >out
	run -0 json 'it["ranks"]' <out
	assert_output "h4 h4 h1 h1"
	run -0 plan --links racks.yaml -H h4:2,h1:2
	assert_line --regexp "h1:0 h1:1 \| h4:0 h4:1"
}

@test "where groups do not help, it says so" {
	run plan --links "$topologies/slow-nic.yaml"
	assert_success
	assert_line --regexp "^note: h3 sends at most .* Mbit/s, compared with .* for other hosts, and slows down every group"
}

@test "computing that takes longer than all else leaves a ring" {
	run -0 plan --links racks.yaml --compute 100s
	assert_line "chosen: ring, given order"
	assert_line "  every step  h1 h2 h3 h4 (crosses the bottleneck)"
}

@test "without --all, the best plans and the baseline fit 80 columns" {
	cat "$root/recipes/auto.yaml" - <<<'sync: auto' >auto.yaml
	for flags in "" "--set compress=qsgd" "--auto"; do
		# shellcheck disable=SC2086 # several words
		run -0 "$DSTRAIN" plan auto.yaml --links racks.yaml --search 0 --compute 1ms $flags
		assert_line --regexp '^ +[0-9.]+ .* \(baseline\)$|^ +\(baseline\)$'
		assert_line --partial 'Add --all for every'
		assert_regex "$(grep -cE '^ +[0-9]+\.[0-9]+ ' <<<"$output")" '^[56]$'
		assert_equal "$(grep -vE '^(to repeat|next:)' <<<"$output" | awk 'length > 80')" ""
	done
}

@test "searches that give plans of one name have one row, and all of them are in the JSON" {
	printf '%s\n' Mbit/s,a,b,c,d a,,116,23,74 b,98,,182,141 c,30,85,,28 d,98,164,128, >rates.csv
	run -0 "$DSTRAIN" plan --links rates.csv --search 1m --json
	assert_equal "$(grep -c '"ds_sync 2x2, own order"' <<<"$output")" 2
	run -0 "$DSTRAIN" plan --links rates.csv --search 1m --all
	assert_equal "$(grep -c '^ds_sync 2x2, searched order' <<<"$output")" 1
}

@test "colour marks the choice where it is wanted, and nowhere else" {
	run -0 plan --links racks.yaml --color always
	assert_line --index 9 --regexp $'^\e\\[1mds_sync.*\e\\[0m$'
	run -0 plan --links racks.yaml
	refute_output --partial $'\e'
	NO_COLOR=1 run -0 script -qec "$DSTRAIN plan --links racks.yaml --search 0" /dev/null
	refute_output --partial $'\e'
}

@test "errors are reported with their position and exit status 2" {
	refused "\`dstrain probe --save links.json\`"
	refused "cannot open 'none.json'" --links none.json
	echo 'nic: fast' >bad.yaml
	refused "bad.yaml:1:" --links bad.yaml
	refused "for host 'h9'" --links racks.yaml -H h1,h9
	refused "--set needs a RECIPE" --links racks.yaml --set a=b
	echo 'modl: {}' >bad-recipe.yaml
	refused "bad-recipe.yaml:1:1: unknown key 'modl'" bad-recipe.yaml --links racks.yaml
	refused "'2000' is out of range; expected 0 to 1024" --links racks.yaml --period 2000
}

@test "a network of unknown rates cannot be planned for" {
	run --separate-stderr plan --links "$topologies/four.yaml"
	assert_equal "$status" 1
	assert_equal "$stderr" "dstrain: error: the bandwidth between two of the hosts is unknown; measure it with \`dstrain probe\`"
}

@test "measured clouds: 64 regions" {
	[ -d "$wan" ] || skip "no measured clouds here (../shared/data/wan)"
	"$DSTRAIN" plan --links "$wan"/matrix_gbps_*.csv --rtt "$wan"/matrix_rtt_ms_*.csv --json >out
	run -0 json 'it["world"]' <out
	assert_output 64
	run -0 json 'it["gain"] > 5' <out
	assert_output True
	run -0 json 'it["chosen"]["exact_after"] <= 8' <out
	assert_output True
}

@test "measured clouds: ten regions in pairs" {
	[ -d "$wan" ] || skip "no measured clouds here (../shared/data/wan)"
	plan --links "$wan/dtfm_region_pairs.csv" --json >out
	run -0 json '[it["world"], it["gain"] > 1]' <out
	assert_output "10 True"
}

@test "missing round-trip times are reported, like missing rates" {
	printf 'x,a,b\na,,1\nb,1,\n' >rates.csv
	printf 'x,A.,b\nA.,,20\nb,20,\n' >rtt.csv
	run "$DSTRAIN" plan --all --links rates.csv --rtt rtt.csv --bytes 1MiB --compute 2ms
	assert_success
	assert_output --partial "warning: rtt.csv: missing round-trip time from 'a' to 'b' (2 of 2 values are missing)"
}

@test "a topology may use YAML's flow style, and long compute times are shown in seconds" {
	printf '# three hosts\n{\n  hosts: 3, nic: 10mbit}\n' >flow.yaml
	printf '{hosts: 3, nic: 10mbit}\n' >line.yaml
	for file in flow.yaml line.yaml; do
		run -0 plan --links $file --bytes 1MiB --compute 2s
		assert_line --index 0 "3 ranks on 3 hosts, 1.0 MiB of parameters, 2 s of compute per rank and step"
	done
}

@test "--auto counts the partial batch of each epoch as a step, unless it is dropped" {
	printf 'hosts: 4\nnic: 10mbit\n' >slow.yaml
	printf 'data: {format: synthetic, samples: 1010}\nmodel: mlp\ntrain: {epochs: 100, batch: 100}\n' >r.yaml
	set -- r.yaml --links slow.yaml --bytes 1MiB --compute 300ms --auto --set plan.max_level=overlap
	run -0 plan "$@"
	assert_line --regexp '^quality: .* steps instead of 1100$'
	run -0 plan "$@" --set data.drop_last=yes
	assert_line --regexp '^quality: .* steps instead of 1000$'
}

@test "--auto shows its decision, the alternatives and the flags; without it, a note gives the gain" {
	printf 'hosts: 4\nnic: 10mbit\n' >slow.yaml
	printf 'data: synthetic\nmodel: mlp\ntrain: {steps: 1000, optimizer: adamw}\nplan: {max_level: overlap}\n' >r.yaml
	set -- r.yaml --links slow.yaml --bytes 1MiB
	run -0 plan "$@" --compute 300ms --auto
	assert_line --regexp '^step ms +step factor +time to loss +choice$'
	assert_regex "$(grep -A1 '^step ms' <<<"$output")" ' 1\.00  bsp, rank-16 factors'
	assert_line --regexp '^sync +bsp, rank-16 factors, chosen by --auto$'
	assert_line --regexp '^ +1200\.0 +1\.00 .* h1 alone$'
	assert_line --regexp '^reason: .* takes 1\.[0-9]+ s per step, compared with 300 ms of compute$'
	assert_line --regexp '^baseline bottleneck: '
	assert_line --regexp '^quality: expect about .* train for 1[0-9]{3} steps instead of 1000$'
	read -ra flags <<<"$(sed -n 's/^to repeat this choice: //p' <<<"$output")"
	run -0 "$DSTRAIN" check r.yaml "${flags[@]}" --print
	assert_line "  scheme: powersgd"
	printf 'hosts: 4\nnic: 100mbit\noverrides: {h4: {nic: 100kbit}}\n' >one.yaml
	run -0 plan r.yaml --links one.yaml --bytes 1MiB --compute 300ms --auto
	assert_line --regexp "^to repeat this choice:  --set sync=.* --set 'plan.hosts=\[h1, h2, h3\]'$"
	plan "$@" --compute 1ms --auto --json | python3 -c 'import json, sys
it = json.load(sys.stdin)
assert (it["decision"]["keeps"], it["decision"]["equivalent_steps"]) == ([0], 1000), it
assert it["alternatives"][0]["relative_time"] > 1, it'

	run -0 plan "$@" --compute 300ms
	assert_line --regexp '^note: --auto would be about [0-9.]+ times faster than this plan'
	run -0 plan "$@" --compute 1ms
	assert_line --regexp '^note: one host alone would be over 10 times faster'
	run -0 plan "$@" --compute 60s
	refute_output --partial 'times faster'
	refused "--auto needs a RECIPE" --links slow.yaml --auto
}

@test "--auto notes a rank order that makes uncompressed bsp much faster" {
	# The only fast ring is a, c, b, d.
	printf '%s\n' x,a,b,c,d a,,0.01,1,1 b,0.01,,1,1 c,1,1,,0.01 d,1,1,0.01, >crossed.csv
	printf 'data: synthetic\nmodel: mlp\n' >r.yaml
	set -- r.yaml --links crossed.csv --bytes 16MiB --compute 100ms --auto --search 60s
	run -0 plan "$@"
	assert_line --regexp "^note: uncompressed bsp needs only 30[0-9.]+ ms per step with the plan '[a-z_]+, searched order'"
	run -0 plan "$@" --hosts a,c,b,d
	refute_output --partial 'note: uncompressed bsp'
}

@test "plan accepts a topology with more hosts than a matrix, and refuses sizes beyond its limits" {
	printf 'nic: 1gbit\nracks: {a: 2100, b: 2100}\n' >large.yaml
	run -0 plan --links large.yaml --hosts h1,h2,h4199,h4200
	refused "too many ranks to plan an overlay graph: 4200; the limit is 4096" \
		"$root/recipes/overlay.yaml" --links large.yaml --set train.batch=4200
	echo 'hosts: 16385' >larger.yaml
	refused "more than 16384 hosts" --links larger.yaml
	refused "too many ranks: 65536; the limit is 65535" --links large.yaml --hosts 'h[1-16]:4096'
}

@test "long lists of groups and of their ranks are shortened" {
	printf 'nic: 1gbit\nuplink: 10mbit\nracks:\n  a: a[1-9]\n  b: b[1-9]\n' >many.yaml
	run -0 plan --links many.yaml --bytes 1MiB --compute 2ms --period 1
	assert_line --partial "a1 a2 a3 a4 a5 a6 a7 a8 a9 | b1 b2 b3 b4 b5 b6 b7 b8 b9"
	echo '  c: c[1-9]' >>many.yaml
	run -0 plan --links many.yaml --bytes 1MiB --compute 2ms
	assert_output --regexp 'steps  a1 a2 a3 \| [^(]* \| and 3 more groups'
	assert_line --partial 'a1 a2 a3 a4 a5 a6 a7 a8 a9 b1 and 17 more'
	run -0 plan --links many.yaml --bytes 1MiB --compute 2ms --verbose
	refute_output --regexp 'and [0-9]+ more'
}

@test "a list in place of a rate is refused with its place" {
	sed -i 's/^nic: .*/nic: [1gbit, 2gbit]/' racks.yaml
	refused "racks.yaml:1:6: expected a rate such as 100mbit" --links racks.yaml
}
