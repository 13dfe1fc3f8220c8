/* Builds the model of a loaded job, and checks the recipe against it. */
#include "cmd/recipe/job_load_model.h"

#include <string.h>

#include "cmd/recipe/job_adapters.h"
#include "cmd/recipe/job_aggregation.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/log.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/schema/schema.h"
#include "runtime/job/job.h"
#include "runtime/job/job_head.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_privacy.h"
#include "runtime/job/job_private.h"
#include "runtime/script/script.h"

/* A rule that matches no tensor has a mistake in its pattern. */
static void check_rules(const struct job_load *load, const struct model *model,
			struct problems *problems)
{
	const struct compress_rules *rules = &load->job.compress_rules;
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < rules->count; i++) {
		const struct compress_rule *rule = &rules->items[i];
		size_t t = 0;

		while (t < count && compress_rules_find(rules, tensors[t].name) != rule)
			t++;
		if (t == count)
			problems_add(
				problems, rule->place,
				"compress.rules.%zu.match: '%s' matches no tensors, or only "
				"tensors matched by earlier rules; tensor names look like '%s'",
				i, rule->match, count ? tensors[0].name : "");
	}
}

/* An unused rule does not prevent training. */
static void warn_rules(struct job_load *load, const struct model *model)
{
	SCOPED(problems_release) struct problems unused = { 0 };

	check_rules(load, model, &unused);
	log_warn_lines(unused.text.data, LOG_ONCE);
}

/* See sync_strategy.compute. Only batch normalisation has running statistics. */
static void check_additive(struct job_load *load, const struct model *model)
{
	const struct sync_strategy *strategy = job_strategy(&load->job);
	size_t count, t = 0;
	const struct tensor *tensors = model_tensors(model, &count);

	while (t < count && tensors[t].rate == 0)
		t++;
	if (t < count && strategy && strategy->compute)
		job_load_problem(load, "sync.strategy",
				 "sync.strategy: '%s' does not support batch normalisation ('%s'), "
				 "which makes a sample's gradient depend on other samples; use "
				 "group_norm layers, or 'bsp'",
				 strategy->entry.name, tensors[t].name);
}

static void check_aggregators(struct job_load *load, const struct model *model, size_t ranks)
{
	struct aggregation_env env = job_aggregation(&load->job);
	struct aggregation plan;
	struct error err;

	env.world = (int)ranks;
	env.bytes = (double)(job_shared_count(&load->job, model) * sizeof(float));
	if (env.memory == 0 || ranks == 0 || env.bytes == 0)
		return;
	if (aggregation_choose(&plan, &env, &err) < 0)
		job_load_problem(load, "sync.aggregator_memory", "%s", err.text);
	aggregation_release(&plan);
}

static int check_strategy(const struct job *job, const struct model *model, size_t ranks,
			  struct error *err)
{
	const struct method *method = job_method(job);
	struct sync_head head;

	if (method->rules.check_model && method->rules.check_model(job, model, ranks, err) < 0)
		return -1;
	if (job_privacy_check(job, model, err) < 0)
		return -1;
	return job_head(job, model, &head, err);
}

/* Before the census, the shape of the samples and the number of classes are unknown. The strategy
 * is refused, with the result false, if it suits the model for none of the typical data for which
 * the model can be built. */
static bool check_strategy_without_data(struct job_load *load, size_t ranks)
{
	static const struct shape shapes[] = { { .dim = { 16 }, .rank = 1 },
					       { .dim = { 3, 32, 32 }, .rank = 3 } };
	static const size_t classes[] = { 0, 3, 2 };
	struct error why, ignored;
	bool refused = false;

	for (size_t i = 0; i < ARRAY_SIZE(shapes) * ARRAY_SIZE(classes); i++) {
		struct dataset data = { .shape = shapes[i / ARRAY_SIZE(classes)],
					.classes = classes[i % ARRAY_SIZE(classes)],
					.labels = 1 };
		struct model_env env = job_model_env(&load->job, &data);
		struct model *model = NULL;

		env.max_batch = 2;
		env.plan_only = true;
		if (job_model_new(&model, &load->job, &env, &ignored) < 0)
			continue;
		refused = check_strategy(&load->job, model, ranks, &why) < 0;
		model_free(model);
		if (!refused)
			break;
	}
	if (refused)
		job_load_problem(load, "sync.strategy", "%s", why.text);
	return !refused;
}

struct model *job_load_model(struct job_load *load, const struct dataset *data, size_t ranks)
{
	const struct job *job = &load->job;
	const struct augment_params *augment = &job->loader_params.augment;
	const char *augmented = augment->crop ? "data.augment.crop" : "data.augment.flip";
	const struct problems *problems = &load->problems;
	struct model_env env;
	size_t batch = job_batch(job, data->count);
	size_t before = problems->count;
	struct model *model = NULL;
	struct error err;

	job_adapters_settle(load, data);
	env = job_model_env(job, data);
	load->sample_bytes = load->census ? 0 : dataset_bytes(data);
	load->epoch_steps = shard_steps(data->count, batch, job->loader_params.drop_last);
	load->steps =
		job->params.steps ? job->params.steps : job->params.epochs * load->epoch_steps;
	job_set_batch(job, job_rank_batch(job, ranks), &env);
	env.plan_only = true;
	load->model_env = env;
	if (batch > data->count)
		job_load_problem(load, "train.batch",
				 "train.batch: %zu exceeds the number of training samples (%zu)",
				 job->params.batch, data->count);
	else if (augment_check(augment, &data->shape, &err) < 0)
		job_load_problem(load, augmented, "%s", err.text);
	else if (job_model_new(&model, job, &env, &err) < 0 && job->layers.count)
		problems_add_line(&load->problems, err.text);
	else if (!model)
		job_load_problem(load, "model.preset", "%s", err.text);
	else if (check_strategy(job, model, ranks, &err) < 0)
		job_load_problem(load, "sync.strategy", "%s", err.text);
	if (!model)
		return NULL;
	job_mesh_check(load, &env);
	job_adapters_check_file(load, model);
	check_additive(load, model);
	check_aggregators(load, model, ranks);
	if (job_private_match(job, model, &err) < 0)
		job_load_problem(load, "sync.only", "%s", err.text);
	warn_rules(load, model);
	if (problems->count == before)
		return model;
	model_free(model);
	return NULL;
}

static int job_load_describe(const struct job_load *load, struct dataset *out, struct error *err)
{
	if (!job_data_on_hosts(&load->job))
		return dataset_describe(&load->job.data, load->job.params.seed, out, err);
	if (!load->census)
		return error_set(err, "with data.where: hosts, the size of the model is known only "
				      "when the run starts; omit the recipe and pass --bytes, four "
				      "for each parameter");
	if (schema_describe(json_get(load->census, "schema"), out, err) < 0)
		return -1;
	out->count = json_get_count(load->census, "samples", 0);
	return 0;
}

int job_load_build(struct job_load *load, size_t ranks, struct model **model, struct error *err)
{
	const struct job *job = &load->job;
	struct dataset data;

	if (!job_kind(job)->model_is_known && !load->outline)
		return error_set(err, "the size of a script's model is known only while it runs; "
				      "omit the recipe and pass --bytes, four for each parameter");
	if (!job->data.entry)
		return script_outline(model, job, load->outline, err);
	if (load->described) {
		job_set_batch(job, job_rank_batch(job, ranks), &load->model_env);
		return job_model_new(model, job, &load->model_env, err);
	}
	if (job_load_describe(load, &data, err) < 0)
		return -1;
	*model = job_load_model(load, &data, ranks);
	dataset_release(&data);
	return 0;
}

/* A pretrained model can be checked without reading the text, which may take long. */
static bool check_pretrained(struct job_load *load, const struct data_format *format)
{
	SCOPED(dataset_release) struct dataset data = { 0 };
	struct model *model = NULL;
	struct error err;
	bool valid = true;

	if (format->describe_stored(load->job.data.params, &data, &err) == 0) {
		struct model_env env = job_model_env(&load->job, &data);

		env.max_batch = 1;
		env.plan_only = true;
		if (job_model_new(&model, &load->job, &env, &err) < 0)
			job_load_problem(load, "model.preset", "%s", err.text);
		valid = model && job_mesh_check(load, &env);
	}
	model_free(model);
	return valid;
}

bool job_load_has_model(struct job_load *load, size_t ranks)
{
	const struct data_format *format = PART_AS(&load->job.data, struct data_format);
	struct model *model;
	struct error err;

	if (job_data_on_hosts(&load->job) && !load->census)
		return check_strategy_without_data(load, ranks);
	if (load->job.model_params.pretrained && format && format->describe_stored &&
	    !format->store && !load->census && !load->problems.count)
		return check_pretrained(load, format);
	if (!format ||
	    !(format->describe || format->store || load->census || load->small_data ||
	      load->job.compress_rules.count) ||
	    job_load_build(load, ranks, &model, &err) < 0)
		return true;
	if (!model)
		return false;
	model_free(model);
	return true;
}

int job_load_check_outline(struct job_load *load, struct error *err)
{
	struct model *model;
	const char *problem;

	if (load->job.compress_rules.count == 0)
		return 0;
	if (script_outline(&model, &load->job, load->outline, err) < 0)
		return -1;
	check_rules(load, model, &load->problems);
	model_free(model);
	if (load->problems.count == 0)
		return 0;
	problem = buf_text(&load->problems.text);
	error_set(err, "%.*s", (int)strcspn(problem, "\n"), problem);
	problems_release(&load->problems);
	return -1;
}
