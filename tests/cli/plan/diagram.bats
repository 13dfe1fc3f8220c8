#!/usr/bin/env bats
# What plan, run and status show of a network whose hosts are listed alternately from two racks.
# bats file_tags=address

load ../../support/dstrain

# Ranks run on fast emulated links, and plan with the slow ones.
prepare() {
	echo 'hosts: [ant, dog, bee, elk, cow, fox]' >listed.yaml
	cp "$REPO/recipes/networks/demo.yaml" racks.yaml
	cat >r.yaml <<-'END'
		data: {format: synthetic, samples: 600, features: 256, classes: 4}
		model: {preset: mlp, hidden: [128]}
		train: {steps: 16, batch: 60}
		sync: ds_sync
	END
	network=(--emulate listed.yaml --links racks.yaml)
}

diagram() { sed -n 's/^dstrain: //; /^network /,/crosses the bottleneck/p'; }

@test "plan, run, resume and status show the same racks, bottleneck and groups" {
	prepare
	./dstrain plan r.yaml --links racks.yaml --compute 0.01ms | diagram >planned
	run -0 cat planned
	assert_line '  east          ant bee cow (191 Mbit/s inside)'
	assert_line 'bottleneck      28.7 Mbit/s between the racks'
	assert_line '  7 of 8 steps  ant bee cow | dog elk fox (avoids the bottleneck)'
	run -0 ./dstrain run r.yaml "${network[@]}" --run-dir run
	assert_line --partial '6 ranks on 6 emulated hosts'
	diagram <<<"$output" | diff planned -
	./dstrain status run | diagram | diff planned -
	./dstrain resume run --set train.steps=24 2>&1 | diagram | diff planned -
}

@test "gossip shows its graph instead of a ring, and its waits count as step time" {
	prepare
	run -0 ./dstrain plan r.yaml --links racks.yaml --compute 1ms --sync dsgd_aau
	assert_line 'the recipe runs: dsgd_aau, whose step time is not predicted'
	refute_output --partial chosen:
	run -0 ./dstrain run r.yaml --emulate racks.yaml --links racks.yaml --sync dsgd_aau --run-dir run
	assert_line --partial 'neighbours in the exponential graph'
	assert_line --regexp '  ant +bee cow elk fox$'
	assert_line --regexp '^plan +dsgd_aau$'
	refute_output --partial 'ring,'
	jq -es 'map(select(.kind == "step")) | any(.waited_s > 0) and all(.step_s >= .waited_s)' run/metrics.jsonl
}

shows() { # REGEXP FLAGS...
	run -0 ./dstrain run r.yaml "${network[@]}" --dry-run "${@:2}"
	assert_line --regexp "$1"
}

@test "each family of strategies shows who synchronises, and how often" {
	prepare
	shows 'every step +ant dog bee elk cow fox ' --sync ring
	assert_line --regexp '^  note .* add --set sync.order=planned$'
	shows 'every step +ant bee cow dog elk fox ' --sync ring --set sync.order=planned
	shows 'every 16 steps +ant bee cow dog elk fox ' --sync local_sgd
	shows 'every 4 steps +a random sample of 2 ' --sync fedavg --set sync.clients=2 --set data.shard=by_label
	shows 'every step +ant bee cow \| dog elk fox \(avoids' --sync diloco --set sync.islands=planned
	shows 'no fixed steps +random groups of 3 ranks' --sync prague
	shows 'no fixed steps +each rank at its own pace' --sync asp
	shows 'every step +one peer' --sync sgp
	shows 'every 20 steps +ant ' --sync ist
	shows '1 of 2 steps +ant dog \| bee elk \| cow fox \(crosses' --set 'sync.radix=[2, 3]'
}

@test "sync.group sets the size of the groups, unless the recipe names another schedule" {
	prepare
	shows 'steps +[a-z]+ [a-z]+ \| [a-z]+ [a-z]+ \| [a-z]+ [a-z]+ \(' --set sync.group=2
	refute_output --partial 'ant bee cow |'
	run -0 ./dstrain run r.yaml "${network[@]}" --set sync.group=2 --set sync.schedule=planned
	assert_output --partial 'ant bee cow |'
	assert_equal "$(grep -c 'warning: sync.group: not used by planned or radix groups' <<<"$output")" 1
	./dstrain check r.yaml --print >complete.yaml
	run -0 ./dstrain check complete.yaml
	refute_output --partial sync.group
}

@test "--auto exchanges in rack order, and resumes with the result of bsp" {
	prepare
	sed -i 's/^uplink: .*/uplink: 200mbit/' racks.yaml
	sed -i 's/ds_sync/bsp/; s/\[128\]/[1024]/' r.yaml
	run -0 ./dstrain run r.yaml "${network[@]}" --auto --run-dir auto --set train.steps=8 \
		--set plan.max_level=exact --set plan.drop_hosts=no
	assert_line --regexp 'every step +ant bee cow dog elk fox '
	jq -e '.decisions[0].plan | .kind == "ring" and .schedule == [[[0, 2, 4, 1, 3, 5]]]' auto/plan.json
	./dstrain resume auto --set train.steps=16
	./dstrain run r.yaml --run-dir bsp
	jq -es '.[0].model.loss - .[1].model.loss | fabs < 1e-4' auto/result.json bsp/result.json
}

prepare_islands() {
	prepare
	cat >r.yaml <<-'END'
		data: {format: synthetic, samples: 12000, features: 7, classes: 3}
		model: {preset: mlp, hidden: [64]}
		train: {steps: 200, batch: 60, optimizer: adamw}
	END
	printf '%s\n' 'nic: 200mbit' 'uplink: 8mbit' 'racks: {a: [ant, bee, cow], b: [dog, elk, fox]}' >racks.yaml
}

@test "plan explains the recipe's algorithm, and how to select an exact plan" {
	prepare_islands
	set -- ./dstrain plan r.yaml --links racks.yaml --compute 0.05ms
	run -0 "$@" --set sync.allreduce=direct
	assert_line --regexp '^  direct +allreduce '
	assert_line --regexp '^  islands '
	refute_output --partial grid
	local flags=(--set sync.allreduce=hierarchical --set sync.order=planned)
	assert_line "for an exact plan: ${flags[*]}"
	run -0 "$@" "${flags[@]}"
	assert_line --partial 'the recipe runs: hierarchical, 2 racks'
}

# Each rank sends four thirds of its gradient. Once per period, a leader sends three more copies.
@test "the predicted traffic of islands is that of their leaders" {
	prepare_islands
	./dstrain run r.yaml "${network[@]}" --sync ds_sync --run-dir run
	jq -e '.islands and (.bytes_sent - 4 * .parameters * (4 / 3 + 3 / .exact_after) | fabs < 1)' run/plan.json
	jq -es '.[0].payload_sent / 200 / (2 * .[1].bytes_sent + 4 * 16 / 3 * .[1].parameters) - 1 | fabs < 0.05' \
		run/result.json run/plan.json
}

@test "status explains why --auto dropped hosts" {
	prepare
	./dstrain run r.yaml --auto --run-dir run
	echo '{"decisions": [{"keeps": [true], "why": "measured quality; bottleneck: a.up"}]}' >run/plan.json
	run -0 ./dstrain status run
	assert_line --partial 'before dropping hosts: extra steps re-estimated; bottleneck: a.up'
	./dstrain report run -o page.html
	grep -q 'extra steps re-estimated' page.html
}

@test "a host behind a slow link is an island of its own, at any depth" {
	echo '{nic: 40mbit, hosts: 6, overrides: {h4: {nic: 4mbit}}}' >flat.yaml
	run -0 ./dstrain plan --links flat.yaml --bytes 1MB
	assert_line '  7 of 8 steps  h1 h2 h3 h5 h6 | h4 (avoids the bottleneck)'
	echo '{nic: 40mbit, uplink: 1gbit, racks: {a: 3, b: 3}, overrides: {h4: {nic: 1mbit}}}' >racks.yaml
	run -0 ./dstrain plan --links racks.yaml --bytes 1MB
	assert_line '  7 of 8 steps  h1 h2 h3 h5 h6 | h4 (avoids the bottleneck)'
}

@test "the pairs of a table share the uplinks of their racks" {
	printf '%s\n' from,to,bandwidth_mbps a,c,40 b,d,40 a,b,4 a,d,4 b,c,4 c,d,4 >pairs.csv
	run -0 ./dstrain plan --links pairs.csv --bytes 1MB -v
	assert_output --partial 'assuming that they share the links of their hosts and racks'
	run -0 --separate-stderr ./dstrain plan --links pairs.csv --bytes 1MB --json
	# Four pairs send two quarters of the model each.
	run -0 python3 -c 'import json, sys
print(*{round(plan["step_s"]) for plan in json.loads(sys.argv[1])["candidates"] if plan["kind"] == "direct"})' "$output"
	assert_output 4
}
