/* The rules for jobs whose hosts hold different columns of the same rows. */
#include "runtime/job/job_vertical.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "runtime/data/table/frame.h"
#include "runtime/job/census.h"
#include "runtime/job/job.h"
#include "runtime/model/layer_params.h"
#include "runtime/sync/fedbcd.h"

bool job_is_vertical(const struct job *job)
{
	return job->sync.entry == &sync_fedbcd.entry;
}

static bool is_named(const struct part *part, const char *name)
{
	return part->entry && strcmp(part->entry->name, name) == 0;
}

/* True if only one linear layer reads the features, and only that layer uses its weight. */
static bool starts_linear(const struct job *job)
{
	const struct layer_list *list = &job->layers;

	for (size_t i = 0; i < list->count; i++) {
		const struct linear_params *linear = list->items[i].part.params;

		if (list->items[i].body ||
		    (is_named(&list->items[i].part, "linear") && linear->tie && linear->tie[0]))
			return false;
	}
	if (list->count)
		return !list->ensemble && is_named(&list->items[0].part, "linear");
	return !job->model.entry || is_named(&job->model, "mlp") ||
	       is_named(&job->model, "logistic") || is_named(&job->model, "softmax") ||
	       is_named(&job->model, "svm");
}

static const char *data_objection(const struct job *job)
{
	const struct frame_params *table;

	if (job->script.file || job_has_command(job))
		return "does not support scripts; use a built-in model";
	if (!job->data.entry)
		return NULL;
	if (!is_named(&job->data, "csv") && !is_named(&job->data, "jsonl"))
		return "needs tables; set data.format to csv or jsonl";
	table = csv_frame_params(job->data.params);
	if (!job_data_on_hosts(job))
		return "needs a table on each host; set data.where to hosts, or set sync.strategy "
		       "to bsp for a joined table";
	if (!table->id || !table->label || suggest_same(table->id, table->label))
		return "needs the names of two different columns in data.id and data.label";
	if (table->group)
		return "does not support data.group; name the test rows in data.test";
	return NULL;
}

void job_vertical_check(const struct job *job, const struct settings *resolved,
			struct problems *problems)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	const struct opt_texts *weights = &job->params.class_weights;
	const struct {
		bool applies;
		const char *what, *remedy;
	} conflicts[] = {
		{ !starts_linear(job), "this model",
		  "use logistic, softmax, svm, mlp, or untied layers in sequence that start with "
		  "linear" },
		{ job->device.entry && !is_named(&job->device, "cpu"), "GPUs",
		  "set train.device=cpu" },
		{ job_stages(job) != 1 || job->parallel.tensor > 1 || job->parallel.shard,
		  "the section parallel", "remove it" },
		{ optimizer && optimizer->update_matrix, "optimizers of whole matrices",
		  "use sgd or adamw" },
		{ job->params.clip > 0, "gradient clipping", "remove train.clip" },
		{ job->params.micro_batch > 0, "micro-batches", "remove train.micro_batch" },
		{ weights->count && strcmp(weights->values[0], "none") != 0, "class weights",
		  "remove train.class_weights" },
		{ job->params.share != 0, "measured batch shares", "remove train.share" },
		{ job->sync_params.only.count > 0, "private layers", "remove sync.only" },
		{ job->fault.kind != FAULT_NONE, "corrupted gradients", "remove fault.kind" },
	};
	struct location place;

	if (!job_is_vertical(job))
		return;
	place = settings_find(resolved, "sync.strategy")->value_location;
	if (data_objection(job))
		problems_add(problems, place, "sync.strategy: 'fedbcd' %s", data_objection(job));
	for (size_t i = 0; i < ARRAY_SIZE(conflicts); i++)
		if (conflicts[i].applies)
			problems_add(problems, place,
				     "sync.strategy: 'fedbcd' does not support %s; %s",
				     conflicts[i].what, conflicts[i].remedy);
}
