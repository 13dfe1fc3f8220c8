/* Step decay of the learning rate. */
#include <math.h>

#include "runtime/optim/optim.h"

struct step_params {
	size_t every;
	double gamma;
};

static const struct opt options[] = { { "every", OPT_COUNT, offsetof(struct step_params, every),
					"1000", "steps between decays", .min = 1, .max = 1e12 },
				      { "gamma", OPT_REAL, offsetof(struct step_params, gamma),
					"0.1", "decay factor", .min = 0, .max = 1 },
				      { 0 } };

static double schedule_step_factor(const void *params, size_t step, size_t steps)
{
	const struct step_params *schedule = params;

	(void)steps;
	return pow(schedule->gamma, (double)(step / schedule->every));
}

const struct lr_schedule schedule_step = {
	.entry = { .name = "step",
		   .summary = "multiplies the learning rate by a factor at fixed intervals",
		   .options = options,
		   .params_size = sizeof(struct step_params) },
	.factor = schedule_step_factor,
};
