# Runs of the unchanged scripts in tests/fixtures/scripts.

unchanged_setup() { # SCRIPT
	dstrain_setup
	python=${PYTHON:-/usr/bin/python3}
	script=$1
	cp "$REPO"/tests/fixtures/scripts/unchanged*.py .
}

adopt() { # DIR "FLAGS" [ARGUMENT...]
	# shellcheck disable=SC2086 # several flags
	./dstrain run --quiet --hosts local:2 --run-dir "$1" $2 -- "$python" "$script" "${@:3}"
}

printed() { # DIR WORD [RANK]
	awk -v word="$2" '$1 == word { print $2; found = 1 } END { exit !found }' \
		"$1/logs/rank-${3:-0}.log" || missing "$1"
}

payload() { # DIR [STEP]: the bytes of all steps, or of those from STEP on
	python3 -c 'import json, sys
print(sum(row.get("payload_sent", 0) for row in map(json.loads, open(sys.argv[1]))
          if row["kind"] == "step" and row["step"] >= int(sys.argv[2])))' "$1/metrics.jsonl" "${2:-0}"
}

# Compares a script's state_dict with a run's model file. Prints the tensors that only the former has.
same_weights() { # SAVED MODEL
	"$python" - "$@" <<-'END'
		import json, sys, torch
		own, data = torch.load(sys.argv[1], "cpu"), open(sys.argv[2], "rb").read()
		size = int.from_bytes(data[:8], "little")
		header = json.loads(data[8 : 8 + size])
		header.pop("__metadata__", None)
		for name, entry in header.items():
		    start, end = (8 + size + offset for offset in entry["data_offsets"])
		    saved = torch.frombuffer(bytearray(data[start:end]), dtype=torch.float32)
		    assert torch.equal(saved, own[name].flatten()), name
		print(*sorted(own.keys() - header.keys()))
	END
}
