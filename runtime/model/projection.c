/* The matrix products of layers, with trainable or frozen weights and optional LoRA adapters. */
#include "runtime/model/projection.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "runtime/device/cpu.h"
#include "runtime/device/stored.h"
#include "runtime/device/vector.h"

/* A projection with its sizes. The members from `rank` on are set only if it has an adapter. */
struct product {
	const struct layer_call *call;
	size_t rows, inputs, outputs, step;
	float beta; /* of the tensors' gradients */
	size_t rank, a, b;
	float *low; /* [rows][rank] */
};

struct layer_tensor projection_weight(const char *suffix, size_t outputs, size_t inputs,
				      double deviation)
{
	return (struct layer_tensor){
		.suffix = suffix,
		.shape = { .dim = { outputs, inputs }, .rank = 2 },
		.init = deviation > 0 ? INIT_NORMAL : INIT_UNIFORM,
		.value = deviation > 0 ? deviation : 1 / sqrt((double)inputs),
		.fan_in = inputs,
		.fan_out = outputs,
		.mapped = true,
		.projects = true,
	};
}

struct layer_tensor projection_bias(const char *suffix, size_t outputs, size_t inputs,
				    double deviation)
{
	return (struct layer_tensor){
		.suffix = suffix,
		.shape = { .dim = { outputs }, .rank = 1 },
		.init = INIT_UNIFORM,
		.value = deviation > 0 ? 0 : 1 / sqrt((double)inputs),
		.bias = true,
	};
}

void projection_split(struct layer_plan *plan, size_t i, enum projection_split split,
		      const struct model_part *part)
{
	struct layer_tensor *tensor = &plan->tensor[i];
	size_t axis = split == PROJECTION_BY_INPUTS;

	if (part->members < 2 || split == PROJECTION_WHOLE || axis >= tensor->shape.rank)
		return;
	tensor->placement = (struct placement){ .kind = PLACEMENT_SPLIT,
						.member = part->member,
						.members = part->members,
						.axis = axis };
	tensor->whole = tensor->shape;
	tensor->shape.dim[axis] /= part->members;
	plan->partial_out |= split == PROJECTION_BY_INPUTS;
	plan->partial_din |= split == PROJECTION_BY_OUTPUTS;
}

int projection_check_split(const struct model_part *part, const char *what, size_t count,
			   struct error *err)
{
	if (part->members < 2 || count % part->members == 0)
		return 0;
	return error_set(err,
			 "parallel.tensor (%zu) must divide %s (%zu); choose a divisor, or use "
			 "parallel.stages",
			 part->members, what, count);
}

bool projection_adds_bias(const struct projection *projection)
{
	const struct placement *of = &projection->call->plan->tensor[projection->weight].placement;

	return projection->bias != PROJECTION_NO_BIAS && (of->axis == 0 || of->member == 0);
}

static struct product product_of(const struct projection *projection)
{
	const struct layer_call *call = projection->call;
	const struct layer_tensor *weight = &call->plan->tensor[projection->weight];
	struct product p = {
		.call = call,
		.rows = projection->rows,
		.inputs = weight->shape.dim[1],
		.outputs = weight->shape.dim[0],
		.step = projection->out_step ? projection->out_step : weight->shape.dim[0],
		.beta = projection->accumulate || call->accumulate ? 1 : 0,
	};

	if (!weight->adapter)
		return p;
	p.a = weight->adapter;
	p.b = p.a + 1;
	p.rank = call->plan->tensor[p.a].shape.dim[0];
	p.low = (float *)(void *)((char *)call->temp + call->plan->adapter_temp);
	return p;
}

/* Runs `gemm` with the layer's tensor i, trainable or frozen, as its second factor. */
static void multiply_by(const struct layer_call *call, size_t i, struct cpu_gemm gemm)
{
	if (call->plan->tensor[i].frozen) {
		gemm.stored = call->stored[i];
		gemm.tb = gemm.tb != gemm.stored->transposed;
	} else {
		gemm.b = call->weight[i];
	}
	gemm.pool = call->pool;
	cpu_gemm(&gemm);
}

/* low = (alpha / rank) x A^T */
static void project_down(const struct product *p, const float *in)
{
	multiply_by(p->call, p->a,
		    (struct cpu_gemm){ .tb = true,
				       .m = p->rows,
				       .n = p->rank,
				       .k = p->inputs,
				       .a = in,
				       .c = p->low });
	cpu_scale(p->low, p->call->plan->adapter_scale, p->rows * p->rank);
}

void projection_forward(struct projection projection, const float *in, float *out)
{
	const struct layer_call *call = projection.call;
	struct product p = product_of(&projection);
	struct cpu_gemm gemm = {
		.tb = true,
		.m = p.rows,
		.n = p.outputs,
		.k = p.inputs,
		.a = in,
		.bias = projection_adds_bias(&projection) ? call->weight[projection.bias] : NULL,
		.relu = projection.relu && !p.rank,
		.c = out,
		.ldc = p.step,
	};

	multiply_by(call, projection.weight, gemm);
	if (!p.rank)
		return;
	project_down(&p, in);
	gemm.k = p.rank;
	gemm.a = p.low;
	gemm.beta = 1;
	gemm.bias = NULL;
	gemm.relu = projection.relu;
	multiply_by(call, p.b, gemm);
}

/* The gradient of the layer's matrix i, which maps x to y: dy^T x. */
static void matrix_gradient(const struct product *p, size_t i, const float *x, const float *dy,
			    size_t dy_step)
{
	const struct shape *shape = &p->call->plan->tensor[i].shape;

	cpu_gemm(&(struct cpu_gemm){
		.ta = true,
		.m = shape->dim[0],
		.n = shape->dim[1],
		.k = p->rows,
		.a = dy,
		.lda = dy_step,
		.b = x,
		.beta = p->beta,
		.c = p->call->grad[i],
		.pool = p->call->pool,
	});
}

static void bias_gradient(const struct product *p, float *grad, const float *dout)
{
	if (p->beta == 0 && p->step == p->outputs) {
		vector_sum_rows(p->call->pool, grad, dout, p->rows, p->outputs);
		return;
	}
	if (p->beta == 0)
		memset(grad, 0, p->outputs * sizeof(*grad));
	for (size_t i = 0; i < p->rows; i++)
		cpu_add(grad, dout + i * p->step, p->outputs);
}

/* Leaves the gradient of x A^T in p->low. */
static void adapter_gradients(const struct product *p, const float *in, const float *dout)
{
	project_down(p, in);
	matrix_gradient(p, p->b, p->low, dout, p->step);
	multiply_by(p->call, p->b,
		    (struct cpu_gemm){ .m = p->rows,
				       .n = p->rank,
				       .k = p->outputs,
				       .a = dout,
				       .lda = p->step,
				       .c = p->low });
	cpu_scale(p->low, p->call->plan->adapter_scale, p->rows * p->rank);
	matrix_gradient(p, p->a, in, p->low, p->rank);
}

void projection_backward(struct projection projection, const float *in, const float *dout,
			 float *din)
{
	const struct layer_call *call = projection.call;
	struct product p = product_of(&projection);
	struct cpu_gemm gemm = {
		.m = p.rows,
		.n = p.inputs,
		.k = p.outputs,
		.a = dout,
		.lda = p.step,
		.beta = projection.adds_din ? 1 : 0,
		.c = din,
	};

	if (call->grad[projection.weight])
		matrix_gradient(&p, projection.weight, in, dout, p.step);
	if (projection.bias != PROJECTION_NO_BIAS && call->grad[projection.bias])
		bias_gradient(&p, call->grad[projection.bias], dout);
	if (p.rank)
		adapter_gradients(&p, in, dout);
	if (!din)
		return;
	multiply_by(call, projection.weight, gemm);
	if (!p.rank)
		return;
	gemm.k = gemm.lda = p.rank;
	gemm.a = p.low;
	gemm.beta = 1;
	multiply_by(call, p.a, gemm);
}
