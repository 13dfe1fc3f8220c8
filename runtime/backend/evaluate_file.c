/* Evaluation of a saved model with either backend. */
#include "runtime/backend/evaluate_file.h"

#include <fcntl.h>
#include <math.h>

#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/state_spool.h"
#include "lib/system/file.h"
#include "runtime/backend/registry.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/model/weights.h"

/* Restores script.pt, if it is next to the model file. It has the tensors that are not trained. */
static int restore_script(struct backend *backend, const char *model, struct error *err)
{
	SCOPED_FREE char *path = path_sibling(model, CHECKPOINT_SCRIPT);
	struct state_spool state = { .fd = open(path, O_RDONLY | O_CLOEXEC) };
	int status = state.fd < 0 ? 0 : backend->ops->restore(backend, &state, err);

	file_close(&state.fd);
	return status;
}

/* Starts the script, which provides the model and the test data. */
static int evaluate_script(struct evaluation *out, const struct job *job, const char *path,
			   struct error *err)
{
	struct backend_env env = { .job = job, .world = 1, .ranks_here = 1, .quiet = true };
	struct backend_test test = { 0 };
	struct backend *backend;
	int status;

	if (backend_new(&backend, &env, err) < 0)
		return -1;
	*out = (struct evaluation){ .samples = backend->report.test_samples,
				    .parameters = model_count(backend->model),
				    .accuracy = backend->report.accuracy,
				    .mean_loss = NAN,
				    .majority = { .accuracy = NAN } };
	test.count = out->samples;
	if (backend->report.test_samples == 0)
		status = error_set(err,
				   "the script has no test data; pass test= to dstrain.attach()");
	else
		status = weights_read_file(backend->weight, backend->model, path, err);
	if (status == 0)
		status = restore_script(backend, path, err);
	if (status == 0)
		status = backend->ops->evaluate(backend, backend->weight, &test, err);
	out->score = test.score;
	backend_free(backend);
	return status;
}

int evaluate_file(struct evaluation *out, const struct job *job, const char *path,
		  struct error *err)
{
	*out = (struct evaluation){ 0 };
	if (!job->data.entry)
		return evaluate_script(out, job, path, err);
	return evaluate_builtin(out, job, path, err);
}
