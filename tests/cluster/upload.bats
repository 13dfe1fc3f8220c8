#!/usr/bin/env bats
# shellcheck disable=SC2016 # expanded on the hosts
# Uploads cross the user's uplink once, resume, and leave no old copies. Bytes are counted at the interfaces.
# Slow: eight hosts receive the program, and files of several megabytes.
# bats file_tags=long

load ../support/lab

all=h1,h2,h3,h4,h5,h6,h7,h8

setup_file() {
	cat >"$BATS_FILE_TMPDIR/eight.yaml" <<-'END'
		racks: {r1: "h[1-4]", r2: "h[5-8]"}
		overrides: {h3: {nat: outbound}, h6: {nat: forward}}
	END
	lab_up "$BATS_FILE_TMPDIR/eight.yaml"
	export DSTRAIN_SSH_CONFIG=$LAB_DIR/eight/ssh_config
}

bytes_sent() { # by the user's machine
	lab run -- ip -s link show eth0 | awk '/TX:/ { getline; print $1 }'
}

# Runs a program that prints the digest of its copy of proj/file. $sent: bytes on the user's uplink.
upload() { # HOSTS [FLAGS]
	local before digest

	before=$(bytes_sent)
	rm -rf run
	run -0 env -C proj lab run -- "$DSTRAIN" run --launch --set inputs=file --run-dir ../run -H "$@" -- sha256sum file
	sent=$(($(bytes_sent) - before))
	digest=$(cd proj && sha256sum file)
	for log in run/logs/rank-*.log; do
		assert_equal "$(cat "$log")" "$digest"
	done
	echo "sent $sent bytes"
}

# Incompressible, and different in each test.
make_file() { # BYTES [SEED]
	mkdir -p proj
	head -c "$1" /dev/zero | openssl enc -aes-128-ctr -nosalt -pbkdf2 -k "$BATS_TEST_NUMBER ${2:-}" >proj/file
}

use_table() {
	awk -v seed="$BATS_TEST_NUMBER" 'BEGIN { srand(seed); while (n++ < 100000) printf "%.9f,%d\n", rand(), n % 2 }' >table.csv
	printf 'data: {format: csv, train: table.csv}\nmodel: softmax\ntrain: {steps: 1}\n' >table.yaml
}

cached() { # HOST: sizes of its data files and partial files, without the tiny archives of directories
	lab exec "$1" find /root/.cache/dstrain/data -type f ! -size 1 -printf '%s\n' | sort -n | xargs
}

forget_data() { # HOST...
	for host; do lab exec "$host" sh -c 'rm -f /root/.cache/dstrain/data/*'; done
}

# Cuts h1's link when 3 MB have arrived, and kills the run.
interrupt() {
	lab exec h1 nft 'add table ip cut { chain input { type filter hook input priority 0; quota over 3 mbytes drop; }; }'
	(cd proj && exec lab run -- "$DSTRAIN" run --launch --set inputs=file --run-dir ../broken -H h1 -- true >../broken.out 2>&1 3>&-) &
	until_true lab exec h1 sh -c 'find /root/.cache/dstrain/data -name "*.part" -size +2500k | grep .'
	kill -9 $!
	wait $! || true
	lab exec h1 nft delete table ip cut
	until_true no_worker_on h1
	rm -r broken
}

# For tests that run without the first one.
send_program() {
	lab exec h8 test -d /root/.cache/dstrain || user run --launch -H $all --run-dir first -q -- true
}

@test "the program and a file cross the uplink once for eight hosts, also behind NAT" {
	make_file 8000000
	lab run -- tc qdisc add dev eth0 root tbf rate 100mbit burst 64k latency 50ms
	upload $all
	lab run -- tc qdisc del dev eth0 root
	program=$(lab exec h1 sh -c 'gzip -1c /root/.cache/dstrain/bin/*/dstrain | wc -c')
	[ "$sent" -lt $(((8000000 + program) * 12 / 10)) ]
	make_file 8000000 other
	upload $all
	[ "$sent" -lt $((8000000 * 12 / 10)) ]
	assert_equal "$(cached h8)" 8000000
}

@test "each host serves the program at most twice, and it enters a group once" {
	send_program
	for host in h2 h4 h5 h7 h8; do lab exec $host rm -r /root/.cache/dstrain/bin; done
	echo 'hosts: {h1: {group: a}, h2: {group: b}, h4: {group: b}, h5: {group: b}, h7: {group: b}, h8: {group: b}}' >groups.yaml
	run -0 user run --launch -H groups.yaml --run-dir run -- true
	assert_equal "$(sed -n 's/.* MiB received from //p' <<<"$output" | sort | xargs)" 'h1 h2 h2 h5 h5'
}

@test "a host that has a file passes it on, and text is compressed" {
	send_program
	make_file 0
	yes 1,2,3 | head -c 1200000 >proj/file
	upload h2
	[ "$sent" -lt 600000 ]
	make_file 2000000
	upload h2
	upload h1,h2,h4
	[ "$sent" -lt 200000 ]
}

@test "with known links or groups, a file crosses the link between racks once" {
	send_program
	make_file 4000000
	echo 'hosts: {h1: {group: a}, h5: {group: b}, h2: {group: a}, h7: {group: b}}' >groups.yaml
	upload ../groups.yaml
	assert_output --partial 'h2: 3.8 MiB of 3.8 MiB received from h1'
	assert_output --partial 'h7: 3.8 MiB of 3.8 MiB received from h5'
	printf 'nic: 1gbit\nuplink: 10mbit\nracks: {r1: [h1, h2], r2: [h5, h7]}\n' >links.yaml
	use_table
	run -0 user run table.yaml -H h1,h5,h2,h7 --run-dir linked --set plan.links=links.yaml
	assert_output --regexp 'h2: [^:]* received from h1'
	assert_output --regexp 'h7: [^:]* received from h5'
}

@test "spare hosts of an elastic run receive the files from its other hosts" {
	send_program
	use_table
	before=$(bytes_sent)
	(exec lab run -- "$DSTRAIN" run table.yaml -H h1,h2,h4,h5 --ranks 1..2 --run-dir run \
		--set train.steps=1000000 --set fault.compute=100ms >out 2>&1 3>&-) &
	until_true grep 'h4: .* received from h' out
	until_true grep 'h5: .* received from h' out
	kill -INT $!
	wait $! || true
	[ $(($(bytes_sent) - before)) -lt $(($(wc -c <table.csv) * 12 / 10)) ]
}

@test "a host that a resize has removed no longer passes files on" {
	send_program
	use_table
	(exec lab run -- "$DSTRAIN" run table.yaml -H h1 --ranks 1..3 --run-dir run --set plan.links=none \
		--set train.steps=1000000 --set fault.compute=100ms >out 2>&1 3>&-) &
	until_true grep members run/metrics.jsonl
	user resize run -H h2
	until_true grep 'members.*"h2"' run/metrics.jsonl
	user resize run -H h2,h4,h5
	until_true grep 'members.*"h4".*"h5"' run/metrics.jsonl
	kill -INT $!
	wait $! || true
	assert_equal "$(grep 'received from h1' out | grep -o 'h.:' | sort -u)" h2:
}

@test "a host that reaches no other gets the file from the user's machine" {
	send_program
	make_file 2000000
	for host in 1 4; do lab exec h2 ip route add blackhole 10.77.0.$host; done
	upload h1,h2,h4
	for host in 1 4; do lab exec h2 ip route del blackhole 10.77.0.$host; done
	refute_output --partial 'cannot receive files'
	assert_output --partial 'h2: 1.9 MiB of 1.9 MiB sent'
	assert_output --partial 'h4: 1.9 MiB of 1.9 MiB received from h1'
	[ "$sent" -lt $((2 * 2000000 * 12 / 10)) ]
}

@test "hosts that share a home directory receive a file once" {
	send_program
	make_file 4000000
	shared=$(mktemp -d -p /var/tmp)
	lab exec h1 cp -a /root/.cache/dstrain "$shared"
	for host in h1 h2 h4; do lab exec $host mount --bind "$shared" /root/.cache; done
	upload h1,h2,h4,h5
	for host in h1 h2 h4; do lab exec $host umount /root/.cache; done
	partial=$(find "$shared" -name '*.part')
	rm -r "$shared"
	[ "$sent" -lt $((4000000 * 12 / 10)) ]
	assert_equal "$(grep -cE ' (sent|received from h.)$' <<<"$(grep '3.8 MiB of' <<<"$output")")" 2
	assert_equal "$partial" ''
}

@test "a broken upload resumes, and a damaged partial file is replaced" {
	send_program
	forget_data h1
	make_file 6000000
	interrupt
	upload h1,h2
	[ "$sent" -lt 4000000 ]
	make_file 6000000 other
	interrupt
	lab exec h1 sh -c 'printf damage | dd of="$(find /root/.cache/dstrain/data -name "*.part" -size +1M)" conv=notrunc status=none'
	upload h1,h2
	assert_equal "$(cached h1)" 6000000
}

@test "a damaged copy on one host does not reach the others" {
	send_program
	forget_data h1 h2
	make_file 2000000
	upload h1
	lab exec h1 sh -c 'f=$(echo /root/.cache/dstrain/data/*); touch -r "$f" /tmp/time
		printf damage | dd of="$f" conv=notrunc status=none; touch -r /tmp/time "$f"'
	run -0 env -C proj lab run -- "$DSTRAIN" run --launch --set inputs=file --run-dir ../again -H h1,h2 -- true
	assert_equal "$(lab exec h2 sh -c 'cat /root/.cache/dstrain/data/* | sha256sum')" "$(sha256sum <proj/file)"
}

@test "only the appended row is sent, and old copies go unless a run uses them" {
	send_program
	forget_data h1 h2
	lab exec h1 sh -c 'cd /root/.cache/dstrain/data && touch -d "8 days ago" notes $(printf %064d 0).part'
	make_file 4000000
	(cd proj && exec lab run -- "$DSTRAIN" run --launch --set inputs=file --run-dir ../long -H h1,h2 -- sh -c 'echo up; sleep 600' >../long.out 2>&1 3>&-) &
	long=$!
	until_true grep -q up long/logs/rank-1.log
	echo 1,2,3 >>proj/file
	upload h1,h2
	kill -INT $long
	wait $long || true
	[ "$sent" -lt 200000 ]
	assert_equal "$(cached h1)" '0 4000000 4000006'
	echo 4,5,6 >>proj/file
	upload h1,h2
	assert_equal "$(cached h1)" '0 4000012'
	lab exec h1 rm /root/.cache/dstrain/data/notes
}

@test "the hosts file moves the cache for run, hosts check and clean" {
	send_program
	make_file 2000000
	echo 'hosts: {h1: {env: {XDG_CACHE_HOME: /tmp/my scratch}}}' >moved.yaml
	lab exec h1 mount -t tmpfs -o size=1m quota /root/.cache
	run env -C proj lab run -- "$DSTRAIN" run --launch --run-dir ../full -H h1 -- true
	assert_failure 1
	assert_output --partial 'move the cache with env: {XDG_CACHE_HOME: /PATH} in the hosts file'
	upload ../moved.yaml
	run -0 user hosts check -H moved.yaml
	lab exec h1 umount /root/.cache
	lab exec h1 test -d '/tmp/my scratch/dstrain/data'
	run -0 user clean -H moved.yaml -y
	lab exec h1 test ! -e '/tmp/my scratch/dstrain'
	lab exec h1 test -d /root/.cache/dstrain
}
