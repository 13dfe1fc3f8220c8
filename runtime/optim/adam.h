/* Code shared by Adam and its variants. */
#ifndef DSTRAIN_RUNTIME_ADAM_H
#define DSTRAIN_RUNTIME_ADAM_H

#include "runtime/device/optim_step.h"

struct optim_update;

struct adam_params {
	double lr, beta1, beta2, eps, weight_decay;
};

/* clang-format off */
#define ADAM_OPTIONS(lr_default, eps_default, decay_default, decay_summary) \
	{ "lr", OPT_REAL, offsetof(struct adam_params, lr), lr_default, "learning rate", \
	  .min = 1e-12, .max = 1e30 }, \
	{ "beta1", OPT_REAL, offsetof(struct adam_params, beta1), "0.9", \
	  "decay rate of the first moment", .min = 0, .max = 0.999999 }, \
	{ "beta2", OPT_REAL, offsetof(struct adam_params, beta2), "0.999", \
	  "decay rate of the second moment", .min = 0, .max = 0.999999 }, \
	{ "eps", OPT_REAL, offsetof(struct adam_params, eps), eps_default, \
	  "added to the denominator for numerical stability", .min = 1e-20, .max = 1 }, \
	{ "weight_decay", OPT_REAL, offsetof(struct adam_params, weight_decay), decay_default, \
	  decay_summary, .min = 0, .max = 1e6 }
/* clang-format on */

/* One AdamW update; `params` starts with a struct adam_params. */
void adamw_update(const void *params, const struct optim_update *update);

#endif
