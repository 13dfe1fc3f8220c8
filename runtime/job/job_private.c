/* Divides a model into shared and private tensors. */
#include "runtime/job/job_private.h"

#include <fnmatch.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/job/job.h"

enum { LISTED_BYTES = 600 }; /* of tensor names in an error */

bool job_selects_tensors(const struct job *job)
{
	const struct opt_texts *only = &job->sync_params.only;

	return only->count > 1 || (only->count == 1 && only->values[0][0]);
}

static bool matches(const char *pattern, const char *tensor)
{
	return fnmatch(pattern + (pattern[0] == '!'), tensor, 0) == 0;
}

/* The last matching pattern decides. A list that starts with an exclusion shares the rest. */
bool job_shares(const struct job *job, const char *tensor)
{
	const struct opt_texts *only = &job->sync_params.only;

	if (!job_selects_tensors(job))
		return true;
	for (size_t i = only->count; i-- > 0;)
		if (matches(only->values[i], tensor))
			return only->values[i][0] != '!';
	return only->values[0][0] == '!';
}

static size_t count_shared(const struct job *job, const struct model *model, size_t *count)
{
	const struct tensor *tensors = model_tensors(model, count);
	size_t shared = 0;

	for (size_t i = 0; i < *count; i++)
		shared += job_shares(job, tensors[i].name);
	return shared;
}

bool job_has_private(const struct job *job, const struct model *model)
{
	size_t count, shared = count_shared(job, model, &count);

	return shared < count;
}

size_t job_shared_count(const struct job *job, const struct model *model)
{
	size_t count, parameters = 0;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < count; i++)
		parameters += job_shares(job, tensors[i].name) ? tensors[i].count : 0;
	return parameters;
}

struct model *job_outline_tensors(const struct job *job, const struct model *model, bool shared)
{
	size_t count, kept = 0, offset = 0;
	const struct tensor *tensors = model_tensors(model, &count);
	SCOPED_FREE struct tensor *selected = xcalloc(count, sizeof(*selected));

	for (size_t i = 0; i < count; i++) {
		if (job_shares(job, tensors[i].name) != shared)
			continue;
		selected[kept] = tensors[i];
		selected[kept++].offset = shared ? offset : tensors[i].offset;
		offset += tensors[i].count;
	}
	return model_outline(selected, kept);
}

struct model *job_shared_part(const struct job *job, struct model *model)
{
	struct model *part;

	if (!job_has_private(job, model))
		return model;
	part = job_outline_tensors(job, model, true);
	model_free(model);
	return part;
}

static int report_names(const struct model *model, const char *pattern, const char *problem,
			struct error *err)
{
	SCOPED_BUF struct buf names = { 0 };
	size_t count, i = 0;
	const struct tensor *tensors = model_tensors(model, &count);

	for (; i < count && names.length < LISTED_BYTES; i++)
		buf_addf(&names, "%s%s", i ? ", " : "", tensors[i].name);
	if (i < count)
		buf_addf(&names, ", ..., %s", tensors[count - 1].name);
	error_set(err, "sync.only: '%s' %s; the tensors are: %s", pattern, problem,
		  buf_text(&names));
	return -1;
}

int job_private_match(const struct job *job, const struct model *model, struct error *err)
{
	const struct opt_texts *only = &job->sync_params.only;
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < only->count && job_selects_tensors(job); i++) {
		size_t t = 0;

		while (t < count && !matches(only->values[i], tensors[t].name))
			t++;
		if (t == count)
			return report_names(model, only->values[i], "matches no tensor", err);
	}
	if (job_selects_tensors(job) && count_shared(job, model, &count) == 0)
		return report_names(model, only->values[only->count - 1],
				    "leaves no tensor to share", err);
	return 0;
}
