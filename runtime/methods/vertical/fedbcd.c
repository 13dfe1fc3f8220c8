/*
 * Liu et al., "FedBCD: a communication-efficient collaborative learning framework for distributed
 * features", 2022. The ranks exchange activations within the passes, so the backend communicates
 * and the strategy has no hooks.
 */
#include "runtime/methods/vertical/fedbcd.h"

static const char *const gradients[] = { "taylor", "fixed", NULL };

static const struct opt options[] = {
	{ "local_steps", OPT_COUNT, offsetof(struct fedbcd_params, local_steps), "5",
	  "optimizer steps on each batch; 1 equals training on the joined table", .min = 1,
	  .max = 1000 },
	{ "stale_gradient", OPT_CHOICE, offsetof(struct fedbcd_params, gradient), "taylor",
	  "whether hosts without labels correct the returned gradient in local steps",
	  .choices = gradients },
	{ 0 }
};

const struct sync_strategy sync_fedbcd = {
	.entry = { .name = "fedbcd",
		   .summary = "vertical federated learning: hosts hold different columns",
		   .options = options,
		   .params_size = sizeof(struct fedbcd_params) },
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.excludes = FEATURES_PROGRAM | FEATURE(ROW_GROUPS) | FEATURE(GPU) |
		    FEATURE(MATRIX_OPTIMIZER) | FEATURE(CLIP) | FEATURE(MICRO_BATCH) |
		    FEATURE(CLASS_WEIGHTS) | FEATURE(MEASURED_SHARES) | FEATURES_PARALLEL |
		    FEATURE(PRIVATE) | FEATURE(AUTO) | FEATURE(CORRUPTION) | FEATURE(ELASTIC) |
		    FEATURE(ORPHANS),
	.replicated = true,
	.splits_model = true,
};
