/* The messages for strategies, models and features that cannot be combined. */
/* tags: quick */
#include "tests/support/unit.h"

#include "tests/support/load_recipe.h"
#include "tests/support/scratch.h"

#define SITES "data: {format: csv, train: t.csv, id: id, label: y, where: hosts}\nmodel: mlp\n"
#define GPT   "data: {format: text, train: text.txt, context: 8}\nmodel: gpt\ntrain: {batch: 4}\n"

static void write_corpus(void)
{
	struct buf text = { 0 };

	for (int i = 0; i < 2000; i++)
		buf_addf(&text, "%d\n", i);
	write_text("text.txt", buf_text(&text));
	buf_release(&text);
}

static void solvers_refuse_with_an_alternative(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "model.preset=mlp", "needs a convex model: logistic, softmax, svm or one linear "
				      "layer; for this model, use bsp" },
		{ "model.preset=mlp model.dropout=0.1", "remove the layer 'dropout1'" },
		{ "train.device=cuda", "does not support GPUs; set train.device=cpu" },
		{ "train.class_weights=balanced", "does not support class weights" },
		{ "compress=topk", "does not support compression" },
		{ "sync.l1=0.1", "it needs one of these strategies: auq_admm" },
		{ "sync.bits=1", "diverges with 1 bit" },
		{ "sync=mspd model=mlp", "'mspd' needs a convex model" },
		{ "sync=drs model=mlp", "for this model, use bsp, " },
		{ "sync=drs model=mlp", "ds_lsr1" },
		{ "sync=ds_lsr1", "needs a differentiable loss; for this model, use bsp, " },
		{ "sync=ds_lsr1", "mspd, drs" },
		{ "sync=ds_lsr1 sync.l1=0.1", "mspd, drs" },
	};

	(void)state;
	assert_refusals("data: {format: synthetic, classes: 3}\nmodel: svm\nsync: gadmm\n", cases,
			ARRAY_SIZE(cases));
}

static void coded_reduce_refuses_what_cannot_be_exact(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "use group_norm layers, or 'bsp'" },
		{ "data.shard=by_label", "needs all samples on every rank; set data.shard to iid" },
		{ "data.where=hosts", "needs all samples on every rank; remove data.where" },
		{ "train.share=measured", "set train.share to equal" },
		{ "compress=qsgd", "does not support compression" },
		{ "sync.stragglers=4", "sync.stragglers: 4 must be less than sync.fanout (4)" },
	};

	(void)state;
	assert_refusals(
		"data: synthetic\nmodel: {layers: [batch_norm, linear]}\nsync: coded_reduce\n",
		cases, ARRAY_SIZE(cases));
}

static void ist_refuses_what_it_cannot_divide(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "model.hidden=[8,2]",
		  "among the ranks, but layer 'fc2' has fewer units (2) than there are ranks (3)" },
		{ "train.batch=2", "train.batch: 2 is smaller than the number of ranks (3)" },
		{ "compress=topk", "'ist' does not support compression" },
		{ "compress=auto", "'ist' does not support compress.scheme=auto" },
		{ "--auto", "'ist' does not support --auto" },
		{ "train.device=cuda", "'ist' does not support GPUs" },
		{ "parallel.tensor=3",
		  "'ist' does not support tensor parallelism; remove parallel.tensor" },
		{ "sync.only=fc1.*", "'ist' does not support private layers" },
		{ "model=softmax", "the model has no hidden layer" },
	};

	(void)state;
	assert_refusals("data: synthetic\nmodel: mlp\nsync: ist\n", cases, ARRAY_SIZE(cases));
}

static void ist_refuses_batch_normalisation(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "layer 'norm' (batch_norm) cannot be divided into subnets" },
	};

	(void)state;
	assert_refusals("data: synthetic\nsync: ist\nmodel: {layers: [{layer: linear, outputs: 8}, "
			"{layer: batch_norm, name: norm}, linear]}\n",
			cases, ARRAY_SIZE(cases));
}

static void fedbcd_needs_tables_and_a_linear_first_layer(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "data.id=y", "two different columns" },
		{ "compress=int8", "'fedbcd' does not support compression" },
		{ "parallel.tensor=3", "does not support tensor parallelism" },
		{ "train.device=cuda", "does not support GPUs" },
		{ "train.clip=1", "does not support gradient clipping" },
		{ "data.group=g", "name the test rows in data.test" },
		{ "data.where=here", "needs a table on each host" },
		{ "--auto", "'fedbcd' does not support --auto" },
		{ "model=fasttext", "does not support this model" },
	};

	(void)state;
	assert_refusals(SITES "sync: fedbcd\n", cases, ARRAY_SIZE(cases));
}

static void fedgen_needs_a_classifier_head(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "'fedgen' needs a classifier with the loss softmax_cross_entropy; for this "
		      "model, use 'scaffold'" },
		{ "model=softmax", NULL },
	};

	(void)state;
	assert_refusals("data: {format: synthetic, classes: 2}\nmodel: logistic\nsync: fedgen\n",
			cases, ARRAY_SIZE(cases));
}

static void fedgen_needs_a_linear_last_layer(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", "needs a classifier with a linear last layer" },
		{ "model.layers=[linear,tanh]", "needs a classifier with a linear last layer" },
	};

	(void)state;
	assert_refusals("data: synthetic\nmodel: {layers: [linear, relu]}\nsync: fedgen\n", cases,
			ARRAY_SIZE(cases));
}

static void noise_needs_an_aggregate(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "sync=fedavg", NULL },
		{ "sync=dpsgd", "use bsp, fedavg, fedprox, scaffold or fedgen" },
		{ "sync=auto", "use bsp, fedavg, fedprox, scaffold or fedgen" },
		{ "--auto", "use bsp, fedavg, fedprox, scaffold or fedgen" },
		{ "compress=topk compress.target=updates", "set compress.target=gradients" },
		{ "sync=fedavg sync.quorum=0.5", "remove sync.quorum" },
	};

	(void)state;
	assert_refusals("data: synthetic\nmodel: softmax\nfault: {aggregate: {scale: 1}}\n", cases,
			ARRAY_SIZE(cases));
}

static void a_scheme_must_suit_the_payload(void **state)
{
	static const struct refusal_case cases[] = {
		{ "sync=dpsgd compress=topk",
		  "compress.scheme: sync.strategy 'dpsgd' does not support compression; remove the "
		  "compress section, or use 'choco' or 'push_sum_compressed'" },
		{ "sync=choco compress=powersgd",
		  "compress.scheme: sync.strategy 'choco' does not support low-rank compression" },
		{ "sync=fedavg sync.deadline=1s compress=topk", "use sync.aggregation=allreduce" },
	};

	(void)state;
	assert_refusals(VALID_RECIPE, cases, ARRAY_SIZE(cases));
}

static void private_layers_need_matching_patterns(void **state)
{
	static const struct refusal_case cases[] = {
		{ "sync.only=body.*", "'body.*' matches no tensor; the tensors are: fc1.weight, "
				      "fc1.bias, fc2.weight, fc2.bias" },
		{ "sync.only=!*", "leaves no tensor to share" },
		{ "--auto sync.only=fc1.*",
		  "sync.only: private layers cannot be used with --auto" },
	};

	(void)state;
	assert_refusals("data: synthetic\nmodel: {preset: mlp, hidden: [8]}\n", cases,
			ARRAY_SIZE(cases));
}

static void scripts_refuse_what_needs_a_built_in_model(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "sync=gadmm", "does not support attached scripts; use a built-in "
				"model, or set sync.strategy=bsp" },
		{ "sync=ist", "'ist' does not support attached scripts" },
		{ "sync=fedbcd", "'fedbcd' does not support attached scripts" },
		{ "sync=coded_reduce", "'coded_reduce' does not support attached scripts" },
		{ "sync=fedgen", "use 'scaffold' or 'fedprox'" },
		{ "fault.aggregate.scale=1",
		  "set sync.strategy=fedavg to add it to the averaged weights" },
		{ "sync.only=a*",
		  "sync.only: private layers cannot be used with attached scripts" },
	};

	(void)state;
	write_text("model.py", "");
	assert_refusals("model: {script: model.py}\n", cases, ARRAY_SIZE(cases));
}

static void commands_refuse_with_the_reason(void **state)
{
	static const struct refusal_case cases[] = {
		{ "sync=fedchain",
		  "'fedchain' does not support unchanged scripts, because it compares the "
		  "losses of several models" },
		{ "train.share=measured", NULL },
		{ "train.batch=8", "set the batch size in the script" },
		{ "train.epochs=2", "which decides how long to train" },
		{ "train.seconds=5s", "which decides how long to train" },
		{ "train.eval_every=1", "evaluate in the script" },
		{ "checkpoint.every=5", "which writes its own checkpoints" },
		{ "train.optimizer.lr=1", "has its own data, optimizer and device" },
		{ "model.preset=mlp", "model.preset: cannot be combined with a script" },
		{ "data.where=hosts", "a script reads its own data" },
		{ "compress=dq_sgd", "adapts to the length of the run" },
		{ "compress=dgc", "set train.steps" },
		{ "compress=dq_sgd train.steps=100", NULL },
		{ "compress=dgc compress.share=0.01", NULL },
	};

	(void)state;
	assert_refusals("model: {command: [\"true\"]}\n", cases, ARRAY_SIZE(cases));
}

static void data_on_hosts_must_not_leave_them(void **state)
{
	static const struct refusal_case cases[] = {
		{ "", NULL },
		{ "data.text=note", "move the columns from data.text to data.omit" },
		{ "data.shard=by_label", "remove data.shard" },
		{ "data.version=1", "remove version and data.version" },
		{ "transport=inproc transport.emulate=net.yaml",
		  "simulate the sites with data.where: here and data.shard" },
		{ "data=synthetic data.where=hosts", "formats other than csv, jsonl and npy" },
	};

	(void)state;
	assert_refusals(SITES, cases, ARRAY_SIZE(cases));
}

static void divided_models_refuse_by_name(void **state)
{
	static const struct refusal_case cases[] = {
		{ "parallel.stages=2", NULL },
		{ "parallel.stages=2 parallel.blocks=[1,2]",
		  "parallel.blocks: the sum is 3, but the model has 4 blocks" },
		{ "parallel.stages=2 train.share=measured",
		  "parallel.stages: pipeline stages cannot be used with measured batch shares" },
		{ "parallel.stages=2 data.where=hosts",
		  "parallel.stages: pipeline stages cannot be used with data that stays on the "
		  "hosts" },
		{ "parallel.stages=2 fault.aggregate.scale=1",
		  "parallel.stages: pipeline stages cannot be used with noise" },
		{ "parallel.stages=2 --auto", "name a scheme instead of using --auto" },
		{ "parallel.stages=2 sync=asp",
		  "'asp' does not support pipeline stages, because it is asynchronous" },
		{ "parallel.tensor=2 train.optimizer=muon",
		  "parallel.tensor: tensor parallelism cannot be used with optimizers of whole "
		  "matrices, such as muon" },
		{ "parallel.shard=optimizer sync=diloco",
		  "parallel.shard: sync.strategy 'diloco' does not support sharded optimizer "
		  "state; remove parallel.shard, or use bsp" },
		{ "parallel.shard=optimizer train.optimizer=muon",
		  "parallel.shard: sharded optimizer state cannot be used with optimizers of whole "
		  "matrices" },
		{ "parallel.shard=optimizer train.optimizer=adamw compress=topk",
		  "set compress.target=gradients" },
	};

	(void)state;
	write_corpus();
	assert_refusals(GPT, cases, ARRAY_SIZE(cases));
}

static void only_transformers_can_be_divided(void **state)
{
	static const struct refusal_case cases[] = {
		{ "parallel.stages=2", "parallel.stages: model 'softmax' cannot be divided" },
		{ "parallel.tensor=2",
		  "parallel.tensor: tensor parallelism cannot be used with models "
		  "other than gpt and llama" },
	};

	(void)state;
	assert_refusals(VALID_RECIPE, cases, ARRAY_SIZE(cases));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(solvers_refuse_with_an_alternative),
		cmocka_unit_test(coded_reduce_refuses_what_cannot_be_exact),
		cmocka_unit_test(ist_refuses_what_it_cannot_divide),
		cmocka_unit_test(ist_refuses_batch_normalisation),
		cmocka_unit_test(fedbcd_needs_tables_and_a_linear_first_layer),
		cmocka_unit_test(fedgen_needs_a_classifier_head),
		cmocka_unit_test(fedgen_needs_a_linear_last_layer),
		cmocka_unit_test(noise_needs_an_aggregate),
		cmocka_unit_test(a_scheme_must_suit_the_payload),
		cmocka_unit_test(private_layers_need_matching_patterns),
		cmocka_unit_test(scripts_refuse_what_needs_a_built_in_model),
		cmocka_unit_test(commands_refuse_with_the_reason),
		cmocka_unit_test(data_on_hosts_must_not_leave_them),
		cmocka_unit_test(divided_models_refuse_by_name),
		cmocka_unit_test(only_transformers_can_be_divided),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
