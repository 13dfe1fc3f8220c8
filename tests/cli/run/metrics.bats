#!/usr/bin/env bats
# Metrics for other programs: TensorBoard's event files, and the text for Prometheus.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

reader() { # the Python with their own readers; without a network it may be missing
	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no tensorboard from PyPI"
}

@test "TensorBoard reads each step of a resumed run once, the recipe and the hyperparameters" {
	reader
	train --quiet --set 'metrics=[jsonl, tensorboard]'
	# As if it had been killed after step 60: the last four steps are done again.
	rm -r run/checkpoints/step-64 run/result.json
	./dstrain resume run --quiet
	"$python" - <<-'END'
		import json
		from tensorboard.backend.event_processing.event_accumulator import EventAccumulator
		from tensorboard.plugins.hparams.plugin_data_pb2 import HParamsPluginData

		events = EventAccumulator("run", size_guidance={"scalars": 0, "tensors": 0})
		events.Reload()
		rows = [json.loads(line) for line in open("run/metrics.jsonl")]
		assert len(rows) == 66 and rows[-1]["step"] == 64, rows[-1]
		names = [("step", "loss", "loss/train"), ("step", "lr", "lr"), ("step", "step_s", "time/step_s"),
		         ("eval", "loss", "loss/test"), ("eval", "accuracy", "accuracy")]
		for kind, key, tag in names:
		    wanted = [(row["step"], row[key]) for row in rows if row["kind"] == kind]
		    found = [(event.step, event.value) for event in events.Scalars(tag)]
		    assert [step for step, _ in found] == [step for step, _ in wanted], (tag, found)
		    assert all(abs(a[1] - b[1]) <= 1e-6 * abs(a[1]) for a, b in zip(wanted, found)), tag
		[text] = events.Tensors("recipe")[-1].tensor_proto.string_val
		recipe = open("run/recipe.yaml").read()
		assert [line[4:] for line in text.decode().splitlines()] == recipe.splitlines(), text
		content = events.SummaryMetadata("_hparams_/session_start_info").plugin_data.content
		hparams = HParamsPluginData.FromString(content).session_start_info.hparams
		assert hparams["train.optimizer.lr"].number_value == 0.1, hparams
		assert hparams["sync.strategy"].string_value == "bsp", hparams
	END
}

@test "Prometheus reads the newest figures, with any name of a run, and how it ended" {
	reader
	train --quiet --set metrics=prometheus --set 'name=a "b" \ c'
	[ "$(stat -c %a run/metrics.prom)" = 644 ]
	"$python" - <<-'END'
		import json, os
		from prometheus_client.parser import text_string_to_metric_families

		step, last = [json.loads(line) for line in open("run/metrics.jsonl")][-2:]
		families = list(text_string_to_metric_families(open("run/metrics.prom").read()))
		assert all(family.documentation and len(family.samples) == 1 for family in families)
		samples = {sample.name: sample for family in families for sample in family.samples}
		for sample in samples.values():
		    assert sample.labels == {"run": 'a "b" \\ c', "directory": os.getcwd() + "/run"}, sample
		assert samples["dstrain_step"].value == 64
		assert abs(samples["dstrain_train_loss"].value - step["loss"]) < 1e-12
		assert samples["dstrain_test_accuracy_ratio"].value == last["accuracy"]
		assert samples["dstrain_sent_bytes_total"].value > 64 * step["bytes_sent"] / 2
		assert samples["dstrain_active"].value == samples["dstrain_exit_status"].value == 0
	END
}

@test "a line break in the path of a run is escaped for Prometheus" {
	train --quiet --run-dir $'two\nlines/run' --hosts local:1 --set train.steps=1 --set metrics=prometheus
	run -0 grep '^dstrain_active' $'two\nlines/run/metrics.prom'
	assert_output --partial '/two\nlines/run"} 0'
}
