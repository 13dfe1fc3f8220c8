/*
 * Liu et al., "FedBCD: a communication-efficient collaborative learning framework for distributed
 * features", 2022. The ranks exchange activations within the passes, so the backend communicates
 * and the strategy has no hooks.
 */
#include <string.h>

#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/job/job.h"
#include "runtime/methods/vertical/vertical.h"
#include "runtime/model/layer_params.h"

static const char *const gradients[] = { "taylor", "fixed", NULL };

static const struct opt options[] = {
	{ "local_steps", OPT_COUNT, offsetof(struct fedbcd_params, local_steps), "5",
	  "optimizer steps on each batch; 1 equals training on the joined table", .min = 1,
	  .max = 1000 },
	{ "stale_gradient", OPT_CHOICE, offsetof(struct fedbcd_params, gradient), "taylor",
	  "whether hosts without labels correct the returned gradient in local steps",
	  .choices = gradients },
	{ 0 }
};

static bool is_named(const struct part *part, const char *name)
{
	return part->entry && strcmp(part->entry->name, name) == 0;
}

/* Returns true if only one linear layer reads the features, and only that layer uses its weight. */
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
	const struct table_params *table;

	if (!job->data.entry)
		return NULL;
	if (!is_named(&job->data, "csv") && !is_named(&job->data, "jsonl"))
		return "needs tables; set data.format to csv or jsonl";
	table = csv_table_params(job->data.params);
	if (!job_data_on_hosts(job))
		return "needs a table on each host; set data.where to hosts, or set sync.strategy "
		       "to bsp for a joined table";
	if (!table->id || !table->label || suggest_same(table->id, table->label))
		return "needs the names of two different columns in data.id and data.label";
	return NULL;
}

static void fedbcd_check(const struct job *job, const struct settings *resolved,
			 struct problems *problems)
{
	struct location location = settings_find(resolved, "sync.strategy")->value_location;

	if (data_objection(job))
		problems_add(problems, location, "sync.strategy: 'fedbcd' %s", data_objection(job));
	if (!starts_linear(job))
		problems_add(
			problems, location,
			"sync.strategy: 'fedbcd' does not support this model; use logistic, "
			"softmax, svm, mlp, or untied layers in sequence that start with linear");
}

static const struct method method = {
	.splits_model = true,
	.joins_tables = true,
	.rules = { .check = fedbcd_check },
	.create = vertical_new,
};

const struct sync_strategy sync_fedbcd = {
	.entry = { .name = "fedbcd",
		   .summary = "vertical federated learning: hosts hold different columns",
		   .options = options,
		   .params_size = sizeof(struct fedbcd_params) },
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.excludes = FEATURE(ROW_GROUPS) | FEATURE(GPU) | FEATURE(MATRIX_OPTIMIZER) | FEATURE(CLIP) |
		    FEATURE(MICRO_BATCH) | FEATURE(CLASS_WEIGHTS) | FEATURE(MEASURED_SHARES) |
		    FEATURES_PARALLEL | FEATURE(PRIVATE) | FEATURE(AUTO) | FEATURE(CORRUPTION) |
		    FEATURE(ELASTIC) | FEATURE(ORPHANS),
	.replicated = true,
	.method = &method,
};
