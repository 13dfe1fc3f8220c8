/* Stochastic gradient descent with momentum, as PyTorch's: the velocity holds gradients, not steps.
 */
#include "runtime/optim/sgd.h"

#include <stdbool.h>

#include "runtime/device/kernels.h"
#include "runtime/device/optim_step.h"
#include "runtime/gpu/gpu.h"
#include "runtime/optim/optim.h"

struct sgd_params {
	double lr, momentum, dampening;
	bool nesterov;
	double weight_decay;
};

#define ROW(field) offsetof(struct sgd_params, field)

static const struct opt options[] = {
	{ "lr", OPT_REAL, ROW(lr), "0.1", "learning rate", .min = 1e-12, .max = 1e30 },
	{ "momentum", OPT_REAL, ROW(momentum), "0", "momentum coefficient", .min = 0,
	  .max = 0.9999 },
	{ "dampening", OPT_REAL, ROW(dampening), "0",
	  "momentum dampening, applied after the first step", .min = 0, .max = 1 },
	{ "nesterov", OPT_BOOL, ROW(nesterov), "no", "use Nesterov momentum" },
	{ "weight_decay", OPT_REAL, ROW(weight_decay), "0", "weight decay (L2 penalty)", .min = 0,
	  .max = 1e6 },
	{ 0 }
};

void sgd_apply(const struct optim_update *u, const struct sgd_step *step)
{
	if (u->gpu)
		gpu_launch_each(
			u->gpu, GPU_sgd, u->count,
			&(struct sgd_call){ .weight = u->weight,
					    .velocity = step->momentum == 0 ? NULL : u->slot[0],
					    .grad = u->grad,
					    .count = u->count,
					    .step = *step });
	else if (step->momentum == 0)
		kernels()->sgd(step, u->weight, u->grad, u->count);
	else
		kernels()->sgd_momentum(step, u->weight, u->slot[0], u->grad, u->count);
}

static void sgd_update(const void *params, const struct optim_update *u)
{
	const struct sgd_params *sgd = params;
	struct sgd_step step = {
		.scale = u->scale,
		.decay = (float)(u->decays * sgd->weight_decay),
		.lr = (float)u->lr,
		.momentum = (float)sgd->momentum,
		.rest = u->step == 0 ? 1 : (float)(1 - sgd->dampening),
		.of_gradient = sgd->nesterov ? 1 : 0,
		.of_velocity = sgd->nesterov ? (float)sgd->momentum : 1,
	};

	sgd_apply(u, &step);
}

/* Momentum multiplies the effect of weight decay in the velocity, by 1 / (1 - momentum). */
static struct optim_momentum momentum_of(void *params, bool yields)
{
	struct sgd_params *sgd = params;
	struct optim_momentum momentum = { .keep = sgd->momentum,
					   .dampening = sgd->dampening,
					   .nesterov = sgd->nesterov };

	if (yields) {
		sgd->weight_decay *= (1 - sgd->dampening) / (1 - sgd->momentum);
		sgd->momentum = 0;
	}
	return momentum;
}

const struct optimizer optimizer_sgd = {
	.entry = { .name = "sgd",
		   .summary = "stochastic gradient descent with optional momentum",
		   .options = options,
		   .params_size = sizeof(struct sgd_params) },
	.slot_names = { "momentum" },
	.velocity = true,
	.update = sgd_update,
	.momentum = momentum_of,
};
