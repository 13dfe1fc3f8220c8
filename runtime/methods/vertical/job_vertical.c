/* The rules for jobs whose hosts hold different columns of the same rows. */
#include "runtime/methods/vertical/job_vertical.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/job/census.h"
#include "runtime/job/job.h"
#include "runtime/methods/vertical/fedbcd.h"
#include "runtime/model/layer_params.h"

bool job_is_vertical(const struct job *job)
{
	return job->sync.entry == &sync_fedbcd.entry;
}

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

void job_vertical_check(const struct job *job, const struct settings *resolved,
			struct problems *problems)
{
	struct location location;

	if (!job_is_vertical(job))
		return;
	location = settings_find(resolved, "sync.strategy")->value_location;
	if (data_objection(job))
		problems_add(problems, location, "sync.strategy: 'fedbcd' %s", data_objection(job));
	if (!starts_linear(job))
		problems_add(
			problems, location,
			"sync.strategy: 'fedbcd' does not support this model; use logistic, "
			"softmax, svm, mlp, or untied layers in sequence that start with linear");
}
