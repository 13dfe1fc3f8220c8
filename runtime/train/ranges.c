/* Steps of strategies that choose their samples. Each range of the batch is loaded as if it were
 * the rank's share, so dropout and augmentation do not depend on the rank that computes it. */
#include "runtime/train/ranges.h"

#include "lib/system/clock.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_parallel.h"
#include "runtime/train/activity.h"
#include "runtime/train/loop_state.h"
#include "runtime/train/straggler.h"

static int range_gradient(void *arg, size_t step, size_t first, size_t count, struct score *score,
			  struct error *err)
{
	struct loop *loop = arg;
	struct backend *backend = loop->backend;
	struct backend_step result = { 0 };
	double start;

	metrics_other(&loop->metrics);
	activity_computes(loop->activity, step + 1);
	backend->ops->share(backend, first, count);
	if (backend->ops->load(backend, step, &loop->fault.share, err) < 0)
		return -1;
	metrics_data(&loop->metrics);
	start = clock_now();
	if (backend->ops->gradients(backend, backend_ignore_ready, NULL, &result, err) < 0)
		return -1;
	*score = result.score;
	loop->fault.load = loop->fault.share * loop->world.count;
	fault_gradient(&loop->fault, step, 0, backend->grad, model_count(backend->model));
	straggler_delay(loop, step, start, 1);
	metrics_compute(&loop->metrics);
	activity_waits(loop->activity);
	return 0;
}

/* The loader and the model of every rank have room for an equal share, rounded down. */
struct sync_batch ranges_batch(const struct job *job, size_t ranks)
{
	return (struct sync_batch){ .size = job->params.batch,
				    .most = job_part_batch(job, job->params.batch / ranks),
				    .gradient = range_gradient };
}

int ranges_step(struct loop *loop, size_t step, struct score *score, struct error *err)
{
	struct metrics *metrics = &loop->metrics;
	int status;

	metrics_begin(metrics);
	activity_waits(loop->activity);
	recovery_unlock(&loop->recovery);
	status = sync_compute(loop->sync, step, loop->backend->grad, score, err);
	recovery_lock(&loop->recovery);
	metrics_other(metrics);
	metrics->other_comm_s = metrics->other_exposed_s =
		metrics->lap - metrics->begun - metrics->data_s - metrics->compute_s;
	metrics->compute_s += metrics->other_exposed_s; /* metrics_step subtracts it */
	return status;
}
