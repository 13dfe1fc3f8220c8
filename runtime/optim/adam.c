/* Adam (Kingma and Ba, "Adam: a method for stochastic optimization", ICLR 2015, algorithm 1). */
#include "runtime/optim/adam.h"

#include <math.h>

#include "runtime/device/kernels.h"
#include "runtime/gpu/gpu.h"
#include "runtime/optim/optim.h"

static const struct opt options[] = {
	ADAM_OPTIONS("0.001", "1e-8", "0", "weight decay (L2 penalty)"), { 0 }
};

/* As PyTorch: w -= lr / (1 - beta1^t) * m / (sqrt(v) / root + eps), where root is
 * sqrt(1 - beta2^t); all but m multiplied by it. */
static void adam_apply(const struct adam_params *params, const struct optim_update *u, double decay,
		       double shrink)
{
	double t = (double)u->step + 1, root = sqrt(1 - pow(params->beta2, t));
	struct adam_step step = { .scale = u->scale,
				  .lr = (float)(u->lr * root / (1 - pow(params->beta1, t))),
				  .beta1 = (float)params->beta1,
				  .rest1 = (float)(1 - params->beta1),
				  .beta2 = (float)params->beta2,
				  .rest2 = (float)(1 - params->beta2),
				  .decay = (float)decay,
				  .shrink = (float)shrink,
				  .eps = (float)(params->eps * root) };

	if (u->gpu)
		gpu_launch_each(u->gpu, GPU_adam, u->count,
				&(struct adam_call){ .weight = u->weight,
						     .mean = u->slot[0],
						     .square = u->slot[1],
						     .grad = u->grad,
						     .count = u->count,
						     .step = step });
	else
		kernels()->adam(&step, u->weight, u->slot[0], u->slot[1], u->grad, u->count);
}

static void adam_update(const void *params, const struct optim_update *u)
{
	const struct adam_params *adam = params;

	adam_apply(adam, u, u->decays * adam->weight_decay, 1);
}

const struct optimizer optimizer_adam = {
	.entry = { .name = "adam",
		   .summary = "adaptive moment estimation",
		   .options = options,
		   .params_size = sizeof(struct adam_params) },
	.slot_names = { "exp_avg", "exp_avg_sq" },
	.update = adam_update,
};

static const struct opt adamw_options[] = {
	ADAM_OPTIONS("0.001", "1e-8", "0.01",
		     "decoupled weight decay: each step shrinks the weights by lr * weight_decay"),
	{ 0 }
};

/* AdamW: Adam with decoupled weight decay (Loshchilov and Hutter, ICLR 2019, algorithm 2). */
void adamw_update(const void *params, const struct optim_update *u)
{
	const struct adam_params *adamw = params;

	adam_apply(adamw, u, 0, 1 - u->lr * u->decays * adamw->weight_decay);
}

const struct optimizer optimizer_adamw = {
	.entry = { .name = "adamw",
		   .summary = "Adam with decoupled weight decay",
		   .options = adamw_options,
		   .params_size = sizeof(struct adam_params) },
	.slot_names = { "exp_avg", "exp_avg_sq" },
	.update = adamw_update,
};
