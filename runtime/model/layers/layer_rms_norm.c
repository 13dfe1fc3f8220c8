/* RMS normalisation: divides each position of a sequence, or each sample of other data, by its root
 * mean square, then scales each feature. The backward pass recomputes the divisor. */
#include <string.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layers/rms_norm.h"
#include "runtime/model/llama_params.h"

static const struct opt options[] = { { "eps", OPT_REAL, offsetof(struct rms_norm_params, eps),
					"1e-5", "added to the mean square", .min = 1e-30,
					.max = 1 },
				      { 0 } };

struct rms_task {
	const struct rms_rows *all;
	void (*kernel)(const struct rms_rows *rows);
	float *sums; /* NULL: no weight gradient */
};

static void rms_part(void *arg, size_t part, size_t member)
{
	const struct rms_task *task = arg;
	struct rms_rows own = *task->all;
	size_t first = own.rows * part / RMS_NORM_PARTS, at = first * own.count;

	(void)member;
	own.rows = own.rows * (part + 1) / RMS_NORM_PARTS - first;
	own.x += at;
	own.y = own.y ? own.y + at : NULL;
	own.dy = own.dy ? own.dy + at : NULL;
	own.dx = own.dx ? own.dx + at : NULL;
	own.dweight = task->sums ? task->sums + part * own.count : NULL;
	if (own.dweight)
		memset(own.dweight, 0, own.count * sizeof(float));
	task->kernel(&own);
}

struct layer_tensor rms_norm_weight(const char *suffix, size_t width,
				    const struct rms_norm_params *params)
{
	return (struct layer_tensor){ .suffix = suffix,
				      .shape = { .dim = { width }, .rank = 1 },
				      .value = 1 - params->offset };
}

void rms_norm_forward(struct thread_pool *pool, const struct rms_rows *rows)
{
	struct rms_task task = { .all = rows, .kernel = kernels()->rms_rows };

	thread_pool_run(pool, RMS_NORM_PARTS, rms_part, &task);
}

void rms_norm_backward(const struct layer_call *call, const struct rms_rows *rows, float *sums)
{
	struct rms_task task = { rows, kernels()->rms_rows_backward, rows->dweight ? sums : NULL };

	thread_pool_run(call->pool, RMS_NORM_PARTS, rms_part, &task);
	if (rows->dweight && call->accumulate)
		cpu_add(sums, rows->dweight, rows->count);
	if (rows->dweight)
		kernels()->sum_rows(rows->dweight, sums, RMS_NORM_PARTS, rows->count, rows->count);
}

static int plan_rms_norm(const void *params, const struct shape *input, const struct model_env *env,
			 struct layer_plan *plan, struct error *err)
{
	size_t width = input->dim[input->rank - 1];

	(void)env;
	if (input->rank > 2)
		return error_set(err, "expects a feature vector or a sequence of vectors; for "
				      "images use 'group_norm'");
	plan->tensor[plan->tensors++] = rms_norm_weight("weight", width, params);
	plan->temp_bytes = RMS_NORM_PARTS * width * sizeof(float);
	plan->flops = 2.0 * (double)shape_count(input);
	return 0;
}

static struct rms_rows rms_rows_of(const struct layer_call *call)
{
	const struct rms_norm_params *params = call->params;
	size_t width = call->input->dim[call->input->rank - 1];

	return (struct rms_rows){ .rows = call->batch * (call->inputs / width),
				  .count = width,
				  .x = call->in,
				  .y = call->out,
				  .dy = call->dout,
				  .dx = call->din,
				  .weight = call->weight[0],
				  .epsilon = (float)params->eps,
				  .offset = (float)params->offset };
}

static void layer_rms_norm_forward(const struct layer_call *call)
{
	struct rms_rows rows = rms_rows_of(call);

	rms_norm_forward(call->pool, &rows);
}

static void layer_rms_norm_backward(const struct layer_call *call)
{
	struct rms_rows rows = rms_rows_of(call);

	rows.dweight = call->grad[0];
	rms_norm_backward(call, &rows, call->temp);
}

const struct layer layer_rms_norm = {
	.entry = { .name = "rms_norm",
		   .summary = "root mean square normalisation over the last dimension",
		   .options = options,
		   .params_size = sizeof(struct rms_norm_params) },
	.reads_in = true,
	.in_place = true,
	.plan = plan_rms_norm,
	.forward = layer_rms_norm_forward,
	.backward = layer_rms_norm_backward,
};
