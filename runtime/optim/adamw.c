/* AdamW: Adam with decoupled weight decay (Loshchilov and Hutter, ICLR 2019, algorithm 2). */
#include "runtime/optim/adam.h"
#include "runtime/optim/apply.h"
#include "runtime/optim/optim.h"

static const struct opt options[] = {
	ADAM_OPTIONS("0.001", "1e-8", "0.01",
		     "decoupled weight decay: each step shrinks the weights by lr * weight_decay"),
	{ 0 }
};

void adamw_update(const void *params, const struct optim_update *u)
{
	const struct adam_params *adamw = params;
	struct adam_step step = adam_step(adamw, u);

	step.shrink = (float)(1 - u->lr * u->decays * adamw->weight_decay);
	apply_adam(u, &step);
}

const struct optimizer optimizer_adamw = {
	.entry = { .name = "adamw",
		   .summary = "Adam with decoupled weight decay",
		   .options = options,
		   .params_size = sizeof(struct adam_params) },
	.slot_names = { "exp_avg", "exp_avg_sq" },
	.update = adamw_update,
};
