#!/usr/bin/env bats
# The page that `dstrain report` makes of runs.
# shellcheck disable=SC2030,SC2031,SC2154 # each test is a subshell

load ../../support/dstrain

# Print the texts of a page by their elements, and check what holds for all pages: it loads nothing, and has no script
# but its own.
read_page() { # FILE
	python3 - "$1" <<-'END'
		import base64, hashlib, html.parser, json, sys

		class Page(html.parser.HTMLParser):
		    texts, inside, policy = [], "", ""
		    def handle_starttag(self, tag, attributes):
		        given = dict(attributes)
		        assert not {"src", "href", "style"} & set(given) and not any(a.startswith("on") for a in given), given
		        assert tag in """html head meta title style body header h1 h2 p b dl div dt dd section table thead tbody tr
		            th td noscript main details summary pre footer script""".split(), tag
		        self.policy = given["content"] if given.get("http-equiv") else self.policy
		        self.inside = given.get("type", tag)
		        self.texts.append((self.inside, ""))
		    def handle_endtag(self, tag):
		        self.texts.append(("", ""))
		    def handle_data(self, text):
		        if self.texts:
		            self.texts[-1] = (self.texts[-1][0], self.texts[-1][1] + text)

		page = Page()
		page.feed(open(sys.argv[1], encoding="utf-8").read())
		for kind in "script", "style":
		    texts = [text for tag, text in page.texts if tag == kind]
		    digests = [base64.b64encode(hashlib.sha256(text.encode()).digest()).decode() for text in texts]
		    assert f"{kind}-src " + " ".join(f"'sha256-{digest}'" for digest in digests) + ";" in page.policy, page.policy
		assert page.policy.startswith("default-src 'none'; ")
		for tag, text in page.texts:
		    if tag in "h1 dt dd th td pre p".split() and text.strip():
		        print(tag, text.strip().replace("\n", " "))
		    if tag == "application/json":
		        for run in json.loads(text)["runs"]:
		            print("points", run["name"], len(run["steps"].get("loss", [])), run["steps"].get("step", [0])[-1])
		            print("ranks", *run.get("ranks", {}).get("hosts", []))
		            print("network", *run.get("network", {}).get("hosts", []))
	END
}

@test "the page shows the measurements of each rank and link, and escapes user text" {
	printf 'nic: 100mbit\nhosts: 3\n' >net.yaml
	evil='</script><script>alert(1)</script><img src=x onerror="alert(2)">&amp;'
	train --run-dir "<b>a'\"&" --emulate net.yaml
	echo "# $evil" >>"<b>a'\"&/recipe.yaml"
	run ./dstrain report "<b>a'\"&"
	assert_success
	assert_output "<b>a'\"&.html"
	run read_page "<b>a'\"&.html"
	assert_success
	assert_line "h1 <b>a'\"&"
	assert_line --partial "$evil"
	assert_line "dt Accuracy"
	assert_line "dd done"
	assert_line "points <b>a'\"& 64 64"
	assert_line "ranks h1 h2 h3"
	assert_line "network h1 h2 h3"
	run render "<b>a'\"&.html"
	assert_success
	assert_line "Test accuracy"
	assert_line "Loss"
	assert_line "Mean step time by rank"
	assert_equal "$(grep -m 1 -E 'confusion|step time' <<<"$output")" "Test confusion matrix"
	assert_line "host: h3 95.6 Mbit/s"
}

# Opens a page in a browser, and prints the titles of its figures, the texts of its topology and its groups. Fails if the
# browser logs anything, as it does for a JavaScript error.
render() { # FILE
	local browser url

	browser=$(command -v chromium-headless-shell || command -v chromium || command -v google-chrome)
	url=$(python3 -c 'import pathlib, sys; print(pathlib.Path(sys.argv[1]).resolve().as_uri())' "$1")
	"$browser" --headless --no-sandbox --disable-gpu --user-data-dir="$PWD/browser" --enable-logging=stderr \
		--virtual-time-budget=2000 --dump-dom "$url" >dom 2>console 3>&- || return
	if grep CONSOLE console; then
		return 1
	fi
	sed -n '/<main/,/<\/main>/p' dom | grep -oP '<h3>\K[^<]*|<g class="\K[^"]*"><title>[^<]*|<tspan.*?(?=</tspan></text>)' |
		sed 's/"><title>/: /; s/<[^>]*>//g'
}

@test "the topology shows nested racks, their uplinks and the groups of each step" {
	cat >net.yaml <<-'END'
		nic: 1gbit
		uplink: 500mbit
		racks: {site: {r1: [a, b], r2: [c]}, r3: [d]}
		overrides: {site: {uplink: {up: 100mbit}}}
	END
	train --emulate net.yaml --set sync.strategy=ds_sync --set 'sync.radix=[2,2]'
	./dstrain report run
	run render run.html
	assert_success
	assert_line 'rack: site ↑95.6 Mbit/s ↓478 Mbit/s'
	assert_line 'rack: r1 478 Mbit/s'
	assert_line 'rack: r2 478 Mbit/s'
	assert_line 'host: d 956 Mbit/s'
	assert_line 'Step 1 of every 2: 2 groups of 2, 1 of them across racks'
	assert_line 'group: ranks 0, 1'
	assert_line 'group across: ranks 2, 3'
	assert_line 'group across: ranks 0, 2'
	assert_line 'Bandwidth between hosts (Mbit/s)'

	train --run-dir planned --emulate "$REPO/recipes/networks/two-racks.yaml" --set sync.strategy=ds_sync --set train.steps=4
	rm planned/ranks.jsonl # as in early releases
	./dstrain report planned
	run render planned.html
	assert_success
	assert_equal "$(sed -n 's/^group.*: ranks //p' <<<"$output" | sort -u)" "$(python3 -c '
import json
print("\n".join(", ".join(map(str, group)) for phase in json.load(open("planned/plan.json"))["schedule"] for group in phase))' | sort -u)"
	refute_line --partial 'Bandwidth between hosts' # all pairs are equally fast
}

@test "a regression on one rank renders without a topology, and a JavaScript error is detected" {
	./dstrain run "$REPO/recipes/synthetic-regression.yaml" --run-dir run --hosts local:1 --set data.samples=1000 \
		--set checkpoint.best=loss
	./dstrain report run
	run -0 read_page run.html
	assert_line --regexp '^dd best, step [0-9]+$'
	cp -r run large
	sed -Ei 's/"rmse": *[0-9.e+-]+/"rmse": 51812.3018/; s/"baseline_rmse": *[0-9.e+-]+/"baseline_rmse": 5286000.4/' \
		large/result.json
	./dstrain report large -o large.html
	run -0 read_page large.html
	assert_line 'dd 51812.3'
	assert_line 'dd 5286000'
	run render run.html
	assert_success
	assert_line 'Validation R²'
	assert_line 'Validation RMSE'
	assert_line 'Validation predictions against actual values'
	refute_line --regexp 'Topology|Data sent'
	refute grep -q '<figcaption>Not shown' dom
	sed -i '/Content-Security-Policy/d; s|</body>|<script>missing()</script>&|' run.html
	run render run.html
	assert_failure
	assert_output --partial 'missing is not defined'
}

@test "an extreme value in the band does not set the axis of the loss" {
	train --hosts local:1 --set train.steps=1000
	./dstrain report run
	sed -Ei '/Content-Security-Policy/d; s/("loss_max": ?\[)[^,]*/\15000/
		s|</body>|<script>figure(charts, "top " + Chart.getChart(charts.querySelector("[aria-label=Loss]")).scales.y.max)</script>&|' run.html
	grep -q '"loss_max": *.5000,' run.html
	run -0 render run.html
	assert_line --regexp '^top [0-9](\.[0-9]+)?$'
}

# Prints a Python expression of the page's data, `page`.
page_data() { # FILE EXPRESSION
	python3 -c 'import json, re, sys
page = json.loads(re.search("id=\"report\">(.*?)</script>", open(sys.argv[1]).read(), re.S)[1])
print(eval(sys.argv[2]))' "$@"
}

@test "a sweep's page has its name, its winner and the winner's confusion matrix, also for many classes" {
	awk 'BEGIN { print "x,label"; for (i = 0; i < 480; i++) print i % 120 ",<i>" i % 120 }' >train.csv
	cp train.csv test.csv
	cat >many.yaml <<-'END'
		hosts: local:1
		data: {format: csv, train: train.csv, test: test.csv, label: label}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 3, batch: 32}
	END
	best=$(./dstrain sweep many.yaml --run-dir trial --set train.optimizer.lr=0.001,0.5 --json |
		python3 -c 'import json, sys; print(json.load(sys.stdin)["best"])')
	./dstrain report trial/
	run -0 read_page report.html
	assert_line 'h1 trial'
	assert grep -qE "<tr class=\"best\"><th scope=\"row\">${best##*/}</th>" report.html
	run -0 render report.html
	refute_line --partial 'Data sent'
	refute grep -q '<td[^>]*><i>\|<span[^>]*"><i>' dom
	./dstrain predict "$best" test.csv --raw | tail -n +2 | paste -d , <(tail -n +2 test.csv) - >pairs
	python3 - <<-'END' # every cell equals the count of those predictions
		import collections, html, re

		counts = collections.Counter(tuple(line.split(",")[1:3]) for line in open("pairs").read().split())
		cells = re.findall(r'<td title="([^"]*) predicted as ([^"]*): (\d+) ', html.unescape(open("dom").read()))
		assert len(cells) == 20 * 21 and sum(int(cell[2]) for cell in cells) == 20 * 4, cells
		assert all(counts[a, b] == int(n) for a, b, n in cells if b != "(all others)"), cells
	END
}

@test "the page has the values that predict prints, or the reason why they are missing" {
	awk 'BEGIN { print "x,y"; for (i = 0; i < 60; i++) print i "," 5000 + 30 * i }' >train.csv
	head -n 21 train.csv >test.csv
	cat >line.yaml <<-'END'
		hosts: local:1
		data: {format: csv, train: train.csv, test: test.csv, label: y, task: regress}
		model: {preset: mlp, hidden: [8]}
		train: {epochs: 2, batch: 10}
	END
	./dstrain run line.yaml --run-dir run
	./dstrain report run
	values='page["runs"][0]["evaluation"]["predictions"]'
	assert_equal "$(page_data run.html "[round(y) for y in ${values}['actual']]")" "[$(seq -s ', ' 5000 30 5570)]"
	predicted=$(./dstrain predict run test.csv | tail -n +2 | paste -sd ,)
	assert_equal "$(page_data run.html "max(abs(a - b) for a, b in zip([$predicted], ${values}['predicted'])) < 0.01")" True

	missing() {
		./dstrain report run >/dev/null && page_data run.html 'page["runs"][0]["evaluation"]["missing"]'
	}
	sed -i 's/,5030$/,9000/' test.csv
	run -0 missing
	assert_output --regexp "test.csv' .*has changed$"
	rm run/inputs.json # as in early releases
	run -0 missing
	assert_output --partial "scores differ from those of the run"
	rm test.csv
	run -0 missing
	assert_output --partial "test.csv': No such file"
	run -0 render run.html
	assert grep -q '<figcaption>Not shown: cannot evaluate the model again' dom
}

@test "the traffic chart of a resumed run has the data that its earlier attempts sent" {
	train --set train.steps=20
	./dstrain resume run --set train.steps=21
	./dstrain report run
	assert_equal "$(page_data run.html '[run["total_sent"] > run["bytes_sent"] > 0 for run in page["runs"]]')" '[True]'
}

@test "runs with the same name get labels that differ" {
	train --run-dir a/runs/same --set train.steps=1
	mkdir b
	cp -r a/runs b
	cp -r a/runs/same b
	./dstrain report a/runs/same b/runs/same b/same
	run -0 read_page report.html
	assert_line 'h1 a/runs/same, b/runs/same, b/same'
}

@test "several runs share a page, long and old ones too, which replaces no other file" {
	train --run-dir a
	train --run-dir sub/a --set train.epochs=20 --set train.optimizer.lr=0.05
	rm a/ranks.jsonl
	echo mine >report.html
	run -0 ./dstrain report a sub/a
	assert_output "report-2.html"
	run -0 ./dstrain report a sub/a
	assert_output "report-2.html"
	assert_equal "$(cat report.html)" mine
	run read_page report-2.html
	assert_success
	assert_line "th sub/a"
	assert_line "th train.optimizer.lr"
	assert_line "td 0.05"
	refute_line "th train.batch"
	assert_line --regexp '^points sub/a (2..|3..|400) 640$'
	python3 - report-2.html sub/a/metrics.jsonl <<-'END' # the least and the greatest loss are there
		import json, re, sys

		page = json.loads(re.search('id="report">(.*?)</script>', open(sys.argv[1]).read(), re.S)[1])
		steps = [run for run in page["runs"] if run["name"] == "sub/a"][0]["steps"]
		losses = [line["loss"] for line in map(json.loads, open(sys.argv[2])) if line["kind"] == "step"]
		assert abs(min(steps["loss_min"]) / min(losses) - 1) < 1e-4 and abs(max(steps["loss_max"]) / max(losses) - 1) < 1e-4
	END
	run render report-2.html
	assert_success
	assert_line --regexp '^Time to reach [0-9.]+ % accuracy$'
	run ./dstrain report a a
	assert_failure 2
	run ./dstrain report a --serve -o a.html
	assert_failure 2
	run ./dstrain report nowhere
	assert_failure 2
	./dstrain report a -o - | grep -q "</html>"
}

@test "a server shows it to those who know its address" {
	train
	./dstrain report run --serve >address 2>said 3>&- &
	server=$!
	wait_for 20 grep -q / address
	python3 - "$(cat address)" <<-'END'
		import json, sys, urllib.error, urllib.parse, urllib.request

		def status(url, **headers):
		    try:
		        return urllib.request.urlopen(urllib.request.Request(url, headers=headers)).status
		    except urllib.error.HTTPError as error:
		        return error.code

		url = sys.argv[1]
		token = urllib.parse.urlsplit(url).path.strip("/")
		assert urllib.parse.urlsplit(url).hostname == "127.0.0.1" and len(token) == 32, url
		assert b"connect-src 'self'" in urllib.request.urlopen(url).read()
		assert json.load(urllib.request.urlopen(url + "figures"))["runs"][0]["name"] == "run"
		assert status(url, Host="localhost:1234") == 200
		assert status(url, Host="example.org") == 404
		assert status(url.replace(token, token[::-1])) == 404
		assert status(url.replace(token, "")) == 404
		assert status(url + "recipe.yaml") == 404
	END
	kill -INT "$server"
	wait "$server"
	grep -q 'ssh -L' said
}

@test "the report and status list the decisions of --auto with their measured step times, and advice, as text" {
	train --auto --set train.steps=4
	cat >run/plan.json <<-'END'
		{"kind": "auto", "decisions": [{"step": 0, "summary": "first", "why": "start", "step_s": null, "flags": "--set sync=bsp"},
		{"step": 3, "summary": "<img src=x>", "why": "</script>\u001b", "step_s": 0.05, "step_factor": 1.25}]}
	END
	printf '{"kind": "step", "step": %d, "step_s": 0.0%d}\n' 1 1 2 2 3 3 4 4 >run/metrics.jsonl
	sed -i '1s/{/{"advice": "<i>advice",/' run/result.json
	run -0 ./dstrain status run
	assert_line --regexp '^note +<i>advice$'
	assert_line --regexp '^ +0 +first +- +20 ms +none +start$'
	assert_line --regexp '^ +3 +<img src=x> +50 ms +40 ms +25 % +</script>[? ]?$'
	./dstrain report run
	run read_page run.html
	assert_success
	assert grep -qE '</b>: &[#a-z0-9]+;i&[#a-z0-9]+;advice</p>' run.html
	run -0 render run.html
	assert_line "Decisions of --auto"
	assert grep -qF '<td>&lt;img src=x&gt;</td>' dom
	assert grep -qF '<td>50 ms</td><td>40 ms</td><td>25 %</td>' dom

	./dstrain resume run --set sync=bsp --set compress=none --set train.steps=5
	run -0 ./dstrain status run
	refute_output --partial 'extra steps'
}
