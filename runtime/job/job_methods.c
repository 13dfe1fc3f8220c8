/* The requirements of strategies that use a classifier's head or choose their samples, and of noise
 * on the aggregate. */
#include "runtime/job/job_methods.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/share_rule.h"

/* Returns the reason why the job has no aggregate that can receive noise, or NULL. */
static const char *noise_objection(const struct job *job, bool builtin)
{
	const struct sync_strategy *strategy = job_strategy(job);

	if (strategy->aggregate)
		return sync_specialised(&job->sync).aggregate
			       ? NULL
			       : "requires rounds that wait for all ranks; remove sync.quorum and "
				 "sync.deadline";
	if (job_adapts(job) || !strategy->only_sums)
		return sync_targets_updates(strategy)
			       ? "requires summed gradients; set compress.target=gradients"
			       : "requires sync.strategy bsp, fedavg, fedprox, scaffold or fedgen";
	return builtin ? NULL
		       : "cannot add noise to the gradients of a script; set sync.strategy=fedavg "
			 "to add it to the averaged weights";
}

/* See sync_strategy.compute. The layers are checked once the model is built. */
static void check_sample_access(const struct job *job, const struct settings *resolved,
				struct problems *problems)
{
	const struct sync_strategy *strategy = job_strategy(job);
	const char *text = NULL;

	if (!strategy->compute)
		return;
	if (job_has_program(job))
		text = "cannot choose the samples of a script; use a built-in model";
	else if (job->shard.kind == SHARD_HOSTS)
		text = "needs all samples on every rank; remove data.where";
	else if (job->shard.kind != SHARD_IID)
		text = "needs all samples on every rank; set data.shard to iid";
	else if (job->params.share != SHARE_EQUAL)
		text = "divides the batch itself; set train.share to equal";
	if (text)
		problems_add(problems, settings_find(resolved, "sync.strategy")->value_location,
			     "sync.strategy: '%s' %s, or use 'adpsgd' against stragglers",
			     strategy->entry.name, text);
}

void job_methods_check(const struct job *job, const struct settings *resolved,
		       struct problems *problems)
{
	const struct sync_strategy *strategy = job_strategy(job);
	bool builtin = !job_has_program(job);
	const char *objection;

	if (!strategy)
		return;
	check_sample_access(job, resolved, problems);
	if (strategy->uses_head && !builtin)
		problems_add(
			problems, settings_find(resolved, "sync.strategy")->value_location,
			"sync.strategy: '%s' needs the last layer and the labels of a built-in "
			"classifier; for a script, use 'scaffold' or 'fedprox'",
			strategy->entry.name);
	if (!fault_is_noisy(&job->fault) || !job->compressor.entry)
		return;
	objection = noise_objection(job, builtin);
	if (objection)
		problems_add(problems,
			     settings_find(resolved, "fault.aggregate.scale")->value_location,
			     "fault.aggregate.scale: %s", objection);
}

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
	size_t count, total, *exact = xcalloc(classes, sizeof(*exact));
	uint32_t *samples = shard_fixed(shard, &count, &total);
	float *counts = xcalloc(classes, sizeof(*counts));

	for (size_t i = 0; i < count; i++)
		exact[(size_t)data->targets[samples[i]]]++;
	for (size_t c = 0; c < classes; c++)
		counts[c] = (float)exact[c];
	free(samples);
	free(exact);
	return counts;
}
