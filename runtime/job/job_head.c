/* The head of a classifier, for the strategies that use it. */
#include "runtime/job/job_head.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

int job_head(const struct job *job, const struct model *model, struct sync_head *head,
	     struct error *err)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const char *loss = model_loss_name(model), *problem = NULL;
	struct model_row last = { .layer = "" };
	size_t count;
	const struct tensor *first = model_tensors(model, &count);

	*head = (struct sync_head){ 0 };
	if (!strategy || !strategy->uses_head)
		return 0;
	for (size_t i = 0; model_row(model, i, &last); i++)
		continue;
	while (last.parameters && first->offset + last.parameters < model_count(model))
		first++;
	if (strcmp(loss, "softmax_cross_entropy") != 0)
		problem = "the loss softmax_cross_entropy";
	else if (last.output.rank != 1)
		problem = "one label per sample";
	else if (strcmp(last.layer, "linear") != 0 || last.relu)
		problem = "a linear last layer";
	else if (last.parameters == 0 || first->shape.rank != 2)
		problem = "a last layer whose weight is not tied";
	if (problem)
		return error_set(err,
				 "sync.strategy: '%s' needs a classifier with %s; for this model, "
				 "use 'scaffold' or 'fedprox'",
				 strategy->entry.name, problem);
	*head = (struct sync_head){ .offset = first->offset,
				    .classes = first->shape.dim[0],
				    .features = first->shape.dim[1],
				    .bias = last.parameters > first->count };
	return 0;
}

float *job_count_labels(const struct dataset *data, const struct shard *shard, size_t classes)
{
	size_t count, total;
	SCOPED_FREE size_t *exact = xcalloc(classes, sizeof(*exact));
	SCOPED_FREE uint32_t *samples = shard_fixed(shard, &count, &total);
	float *counts = xcalloc(classes, sizeof(*counts));

	for (size_t i = 0; i < count; i++)
		exact[(size_t)data->targets[samples[i]]]++;
	for (size_t c = 0; c < classes; c++)
		counts[c] = exact[c] < data->min_count ? 0 : (float)exact[c];
	return counts;
}
