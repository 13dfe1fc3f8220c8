/* Cosine decay of the learning rate (Loshchilov and Hutter, "SGDR", ICLR 2017). */
#include <math.h>

#include "runtime/optim/optim.h"

struct cosine_params {
	double floor;
};

static const struct opt options[] = { { "floor", OPT_REAL, offsetof(struct cosine_params, floor),
					"0", "final learning rate, as a fraction of lr", .min = 0,
					.max = 1 },
				      { 0 } };

static double schedule_cosine_factor(const void *params, size_t step, size_t steps)
{
	const struct cosine_params *cosine = params;
	double wave = (1 + cos(acos(-1) * (double)step / (double)steps)) / 2;

	return cosine->floor + (1 - cosine->floor) * wave;
}

const struct lr_schedule schedule_cosine = {
	.entry = { .name = "cosine",
		   .summary = "cosine decay of the learning rate",
		   .options = options,
		   .params_size = sizeof(struct cosine_params) },
	.factor = schedule_cosine_factor,
};
