/* Recipes with mistakes, and the flags that change a recipe. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/config/recipe.h"
#include "tests/support/load_recipe.h"
#include "tests/support/scratch.h"

/* Each case has the lines that follow VALID_RECIPE, and all of their problems. */
static void assert_problems(const char *const cases[][2], size_t count)
{
	for (size_t i = 0; i < count; i++) {
		char *text = xasprintf(VALID_RECIPE "%s\n", cases[i][0]);
		char *problems = recipe_problems(text, "");

		assert_string_equal(problems, cases[i][1]);
		free(problems);
		free(text);
	}
}

static void assert_resolves(const char *text, const char *words, const char *key, const char *value)
{
	struct job_load load = { 0 };

	assert_int_equal(load_recipe(&load, text, words), 0);
	assert_string_equal(recipe_value(&load.resolved, key, ""), value);
	job_load_release(&load);
}

static void syntax_errors_have_a_position(void **state)
{
	static const char *const cases[][2] = {
		{ "train:\n\tepochs: 1", "r.yaml:4:1: indented with a tab; use spaces\n" },
		{ "name: 'x", "r.yaml:4:1: missing closing quote\n" },
		{ "train: {epochs: 1}\nseed: 1\ntrain: {epochs: 2}",
		  "r.yaml:5:1: duplicate key 'train'; first defined on line 3\n" },
		{ "seed:", "r.yaml:3:6: 'seed' needs a value\n" },
	};

	(void)state;
	assert_problems(cases, ARRAY_SIZE(cases));
}

static void an_unknown_key_suggests_the_nearest(void **state)
{
	static const char *const cases[][2] = {
		{ "sycn: {strategy: bsp}",
		  "r.yaml:3:1: unknown key 'sycn'; did you mean 'sync'?\n" },
		{ "train:\n  optimizer: {name: sgd, momentun: 0.9}",
		  "r.yaml:4:26: unknown key 'train.optimizer.momentun'; did you mean "
		  "'momentum'?\n" },
		{ "sync: {quantum: 1}",
		  "r.yaml:3:8: unknown key 'sync.quantum'; valid keys of sync: strategy, "
		  "allreduce, order, bucket, by_host, only\n" },
		{ "sync: {strategy: bsp, period: 4}",
		  "r.yaml:3:23: unknown key 'sync.period'; it needs one of these strategies: "
		  "local_sgd, diloco, sparseloco, fedavg, fedprox, scaffold, fedgen, fedchain, "
		  "ist\n" },
	};

	(void)state;
	assert_problems(cases, ARRAY_SIZE(cases));
}

static void invalid_values_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{ "train: {epochs: 99999999999999999999}",
		  "r.yaml:3:17: train.epochs: '99999999999999999999' is too large\n" },
		{ "train: {batch: 1000000000000}", "r.yaml:3:16: train.batch: '1000000000000' is "
						   "out of range; expected 1 to 10000000\n" },
		{ "train: {optimizer: {lr: .nan}}",
		  "r.yaml:3:25: train.optimizer.lr: '.nan' is not a finite number\n" },
		{ "train: {optimizer: {lr: nan}}",
		  "r.yaml:3:25: train.optimizer.lr: 'nan' is not a finite number\n" },
		{ "train: {optimizer: {lr: 1e999}}",
		  "r.yaml:3:25: train.optimizer.lr: '1e999' is not a finite number\n" },
		{ "train: {batch: 0, optimizer: {momentum: 1.5}}",
		  "r.yaml:3:16: train.batch: '0' is out of range; expected 1 to 10000000\n"
		  "r.yaml:3:41: train.optimizer.momentum: '1.5' is out of range; expected 0 to "
		  "0.9999\n" },
		{ "train: {epochs: many, batch: -1, steps: 1.5}\ntransport: {encrypt: maybe}",
		  "r.yaml:3:17: train.epochs: 'many' is not a whole number\n"
		  "r.yaml:3:30: train.batch: '-1' is not a whole number\n"
		  "r.yaml:3:41: train.steps: '1.5' is not a whole number\n"
		  "r.yaml:4:22: transport.encrypt: 'maybe' is not a boolean; use yes or no\n" },
		{ "seed: [1, 2]", "r.yaml:3:7: seed: needs a single value, not a list\n" },
		{ "checkpoint: 5\ntrain: [1]",
		  "r.yaml:3:13: 'checkpoint' must be a mapping of keys, not a value\n"
		  "r.yaml:4:8: 'train' must be a mapping of keys, not a list\n" },
	};

	(void)state;
	assert_problems(cases, ARRAY_SIZE(cases));
}

static void unknown_names_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{ "sync: {strategy: bps}\ncompress: zip\ntrain: {schedule: {name: cosin}}",
		  "r.yaml:3:18: unknown sync strategy 'bps'; did you mean 'bsp'?\n"
		  "r.yaml:4:11: unknown compression scheme 'zip'; see `dstrain list compress`\n"
		  "r.yaml:5:26: unknown schedule 'cosin'; did you mean 'cosine'?\n" },
		{ "metrics: [jsonl, tensorbord]", "r.yaml:3:10: unknown metrics format "
						  "'tensorbord'; did you mean 'tensorboard'?\n" },
	};

	(void)state;
	assert_problems(cases, ARRAY_SIZE(cases));
}

static void every_category_refuses_an_unknown_name(void **state)
{
	static const struct refusal_case cases[] = {
		{ "data.format=nonsense", "'nonsense'; see `dstrain list " },
		{ "model.preset=nonsense", "'nonsense'; see `dstrain list " },
		{ "sync.strategy=nonsense", "'nonsense'; see `dstrain list " },
		{ "compress.scheme=nonsense", "'nonsense'; see `dstrain list " },
		{ "transport.name=nonsense", "'nonsense'; see `dstrain list " },
		{ "train.optimizer.name=nonsense", "'nonsense'; see `dstrain list " },
		{ "train.schedule.name=nonsense", "'nonsense'; see `dstrain list " },
	};

	(void)state;
	assert_refusals(VALID_RECIPE, cases, ARRAY_SIZE(cases));
}

static void options_that_contradict_each_other_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{ "sync: {strategy: diloco, period: 4, delay: 5}",
		  "r.yaml:3:18: sync.delay: 5 exceeds sync.period (4); lower the delay or raise "
		  "the period\n" },
		{ "sync: {strategy: local_sgd, fragments: 2, divergence: 0.1}",
		  "r.yaml:3:18: sync.divergence: an adaptive period cannot be combined with "
		  "sync.fragments, sync.delay, sync.islands or sync.warmup; set it to 0\n" },
		{ "fault: {rank: [0]}", "r.yaml:3:15: fault.rank: requires fault.kind, which sets "
					"how the gradients are corrupted\n" },
	};

	(void)state;
	assert_problems(cases, ARRAY_SIZE(cases));
}

static void a_recipe_needs_data_and_a_model(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "missing key 'data.format'" },
		{ "", "missing key 'model.preset'" },
		{ "model.name=mlp", "unknown key 'model.name'; did you mean 'model.preset'?" },
		{ "data.type=csv", "unknown key 'data.type'; did you mean 'data.format'?" },
		{ "data.train=a.jsonl", "missing key 'data.format'" },
		{ "data.train=a.csv data.target=y data.test_size=0.2", "mean 'data.label'?" },
		{ "data.train=A.TSV.gz data.target=y data.test_size=0.2", "'data.test_share'?" },
		{ "data.train.x=a.npz data.chanels=last", "did you mean 'data.channels'?" },
	};

	(void)state;
	assert_refusals("name: x\n", cases, ARRAY_SIZE(cases));
}

static void a_list_is_not_a_recipe(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "r.yaml:1:1: expected 'key: value' lines, but found a list" },
	};

	(void)state;
	assert_refusals("- name: x\n", cases, ARRAY_SIZE(cases));
}

static void a_mapping_is_not_a_value(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "r.yaml:3:7: name: needs a value" },
	};

	(void)state;
	assert_refusals("data: synthetic\nmodel: softmax\nname: {a: b}\n", cases,
			ARRAY_SIZE(cases));
}

static void missing_files_are_reported_at_their_keys(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "r.yaml:3:19: data.train.images: cannot open 'no-images.gz': No such file or "
		      "directory" },
		{ "", "r.yaml:3:41: data.train.labels: cannot open '/nowhere/labels': No such file "
		      "or directory" },
	};

	(void)state;
	assert_refusals("data:\n  format: idx\n  train: {images: no-images.gz, labels: "
			"/nowhere/labels}\nmodel: softmax\n",
			cases, ARRAY_SIZE(cases));
}

static void a_folder_without_data_is_refused(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "r.yaml:1:28: data.train: the folder '.' has no data files" },
	};

	(void)state;
	assert_refusals("data: {format: csv, train: .}\nmodel: softmax\n", cases,
			ARRAY_SIZE(cases));
}

static void the_name_must_suit_a_directory(void **state)
{
	char long_name[202] = "";
	const char *const names[] = { "a/b", "..", ".hidden", "\"\"", "\"\\t\"", long_name };

	(void)state;
	memset(long_name, 'x', sizeof(long_name) - 1);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		char *text = xasprintf(VALID_RECIPE "name: %s\n", names[i]);

		assert_refusals(text, &(struct refusal_case){ "", "r.yaml:3:7: name: " }, 1);
		assert_refusals(text, &(struct refusal_case){ "", "is not a valid directory name" },
				1);
		free(text);
	}
	assert_resolves(VALID_RECIPE "name: größe 2\n", "", "name", "größe 2");
}

static void problems_of_set_name_the_flag(void **state)
{
	char *problems = recipe_problems(VALID_RECIPE, "train.epochs=x sync.x=1 foo a..b=1");

	(void)state;
	assert_string_equal(problems,
			    "--set: 'foo' is not of the form KEY=VALUE\n"
			    "--set: invalid key 'a..b'; expected a key such as train.epochs\n"
			    "--set: train.epochs: 'x' is not a whole number\n"
			    "--set: unknown key 'sync.x'; valid keys of sync: strategy, allreduce, "
			    "order, bucket, by_host, only\n");
	free(problems);
}

static void set_replaces_values_and_extends_shorthands(void **state)
{
	static const char named[] = VALID_RECIPE "sync: local_sgd\n";

	(void)state;
	assert_resolves(VALID_RECIPE "train: {epochs: 3}\n", "train.epochs=7", "train.epochs", "7");
	assert_resolves("data: {format: synthetic, shard: iid}\nmodel: softmax\n",
			"data.shard.dirichlet=0.5", "data.shard.dirichlet", "0.5");
	assert_resolves(named, "sync.period=4", "sync.strategy", "local_sgd");
	assert_resolves(named, "sync.period=4", "sync.period", "4");
	assert_resolves(named, "data.features=5", "data.features", "5");
}

static void the_batch_may_be_a_mapping_with_its_share(void **state)
{
	static const char text[] = VALID_RECIPE "train: {batch: {global: 96, share: measured}}\n";
	static const struct refusal_case cases[] = {
		{ "", "r.yaml:3:34: train.share: unknown value 'fair'; expected one of equal, "
		      "measured" },
		{ "", "unknown key 'train.batch.size'" },
	};

	(void)state;
	assert_resolves(text, "", "train.batch", "96");
	assert_resolves(text, "", "train.share", "measured");
	assert_resolves(text, "train.batch=64", "train.batch", "64");
	assert_resolves(text, "train.batch=64", "train.share", "measured");
	assert_refusals(VALID_RECIPE "train: {batch: {size: 96, share: fair}}\n", cases,
			ARRAY_SIZE(cases));
}

static void auto_replaces_sync_and_compress_before_set(void **state)
{
	static const char text[] = VALID_RECIPE "sync: {strategy: local_sgd, period: 4}\n"
						"compress: {scheme: qsgd, bits: 2}\n";

	(void)state;
	assert_resolves(text, "--auto", "sync.strategy", "auto");
	assert_resolves(text, "--auto", "compress.scheme", "auto");
	assert_resolves(text, "--auto compress=int8", "sync.strategy", "auto");
	assert_resolves(text, "--auto compress=int8", "compress.scheme", "int8");
}

static void a_strategy_supplies_the_keys_of_its_own_scheme(void **state)
{
	static const char text[] = VALID_RECIPE "sync: sparseloco\n";

	(void)state;
	assert_resolves(text, "compress.chunk=512", "compress.scheme", "topk");
	assert_resolves(text, "compress.chunk=512", "compress.chunk", "512");
	assert_resolves(text, "compress.chunk=512", "compress.bits", "2");
	assert_resolves(text, "compress=qsgd", "compress.bits", "4");
}

static void other_spellings_are_stored_in_canonical_form(void **state)
{
	static const char *const cases[][4] = {
		{ "sync: DS-Sync", "", "sync.strategy", "ds_sync" },
		{ "sync: {name: DSGD-AAU}", "", "sync.strategy", "dsgd_aau" },
		{ "sync: D-PSGD", "", "sync.strategy", "dpsgd" },
		{ "sync: Local SGD", "", "sync.strategy", "local_sgd" },
		{ "sync: AllReduce", "", "sync.strategy", "bsp" },
		{ "sync: {name: diloco, period: 4}", "sync.name=bsp", "sync.strategy", "bsp" },
		{ "sync: SparseLoCo", "compress=Top-k", "compress.bits", "2" },
		{ "compress: DQ-SGD", "", "compress.scheme", "dq_sgd" },
		{ "compress: {name: CAT, bandwidth: 10mbit}", "", "compress.bandwidth", "1250000" },
		{ "compress: cat", "compress.bandwidth=1.5MB/s", "compress.bandwidth", "1500000" },
		{ "train: {optimizer: AdamW, learning_rate: 0.5}", "", "train.optimizer.lr",
		  "0.5" },
		{ "train: {lr: 0.5, optimizer: AdamW}", "", "train.optimizer.name", "adamw" },
		{ "train: {batch: 8}", "train.batch_size=16", "train.batch", "16" },
		{ "hosts: [ant, 'bee:2']", "", "hosts", "ant,bee:2" },
		{ "hosts: ['[::1]', '[::2]']", "", "hosts", "[::1],[::2]" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char *text = xasprintf(VALID_RECIPE "%s\n", cases[i][0]);

		assert_resolves(text, cases[i][1], cases[i][2], cases[i][3]);
		free(text);
	}
}

static void no_entry_is_a_spelling_of_another(void **state)
{
	(void)state;
	for (size_t i = 0; job_registries[i]; i++)
		for (const struct entry *const *at = job_registries[i]->entries; *at; at++)
			assert_ptr_equal(registry_find(job_registries[i], (*at)->name), *at);
}

static void ring_is_bsp_with_a_ring_allreduce(void **state)
{
	const char *tree = VALID_RECIPE "sync: {strategy: local_sgd, period: 4, allreduce: tree}";

	(void)state;
	assert_resolves(tree, "sync.strategy=ring", "sync.strategy", "bsp");
	assert_resolves(tree, "sync.strategy=ring", "sync.allreduce", "ring");
	assert_resolves(VALID_RECIPE "sync: ring", "", "sync.allreduce", "ring");
	assert_resolves(VALID_RECIPE "sync: ring", "sync.strategy=ds_sync", "sync.allreduce",
			"auto");
}

static void a_misplaced_or_ambiguous_form_names_the_right_one(void **state)
{
	static const struct refusal_case cases[] = {
		{ "sync=DQ-SGD", "did you mean `compress: {scheme: dq_sgd}`?" },
		{ "compress=ds_sync", "did you mean `sync: {strategy: ds_sync}`?" },
		{ "sync=Aryl", "did you mean `dstrain simulate --policy aryl`?" },
		{ "sync=DS-SYNCH", "did you mean 'ds_sync'?" },
		{ "sync=DP-SGD", "for differential privacy, use" },
		{ "train.optimizer=auto", "see `dstrain list optim`" },
		{ "workers=4", "use `hosts: local:4`" },
		{ "hosts=[]", "expected a list such as [node1, node2]" },
		{ "compress=cat compress.bandwidth=10mb", "'10mb' is not a rate" },
		{ "quantum.leap=1", "unknown key 'quantum.leap'; valid keys: " },
	};
	static const char *const twice[][2] = {
		{ "train: {lr: 1, optimizer: {lr: 2}}",
		  "r.yaml:3:9: 'train.lr' is another name for 'train.optimizer.lr'; set only one "
		  "of them\n" },
	};

	(void)state;
	assert_refusals(VALID_RECIPE, cases, ARRAY_SIZE(cases));
	assert_problems(twice, ARRAY_SIZE(twice));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(syntax_errors_have_a_position),
		cmocka_unit_test(an_unknown_key_suggests_the_nearest),
		cmocka_unit_test(invalid_values_are_refused),
		cmocka_unit_test(unknown_names_are_refused),
		cmocka_unit_test(every_category_refuses_an_unknown_name),
		cmocka_unit_test(options_that_contradict_each_other_are_refused),
		cmocka_unit_test(a_recipe_needs_data_and_a_model),
		cmocka_unit_test(a_list_is_not_a_recipe),
		cmocka_unit_test(a_mapping_is_not_a_value),
		cmocka_unit_test(missing_files_are_reported_at_their_keys),
		cmocka_unit_test(a_folder_without_data_is_refused),
		cmocka_unit_test(the_name_must_suit_a_directory),
		cmocka_unit_test(problems_of_set_name_the_flag),
		cmocka_unit_test(set_replaces_values_and_extends_shorthands),
		cmocka_unit_test(the_batch_may_be_a_mapping_with_its_share),
		cmocka_unit_test(auto_replaces_sync_and_compress_before_set),
		cmocka_unit_test(a_strategy_supplies_the_keys_of_its_own_scheme),
		cmocka_unit_test(other_spellings_are_stored_in_canonical_form),
		cmocka_unit_test(no_entry_is_a_spelling_of_another),
		cmocka_unit_test(ring_is_bsp_with_a_ring_allreduce),
		cmocka_unit_test(a_misplaced_or_ambiguous_form_names_the_right_one),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
