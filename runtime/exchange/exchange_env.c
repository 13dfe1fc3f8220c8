/* The options of an exchange. */
#include "runtime/exchange/exchange_env.h"

/* Names of enum feedback, after "auto". */
static const char *const feedbacks[] = { "auto",     "none", "classic", "momentum-corrected",
					 "momentum", NULL };

static const char *const collectives[] = { "auto", "gather", "owners", "sparse", NULL };
static const char *const targets[] = { "auto", "gradients", "updates", NULL };

const struct opt exchange_options[] = {
	{ "feedback", OPT_CHOICE, offsetof(struct exchange_params, feedback), "auto",
	  "error feedback method; auto: the scheme's default", .choices = feedbacks },
	{ "momentum", OPT_REAL, offsetof(struct exchange_params, momentum), "0.9",
	  "momentum applied by error feedback, replacing the optimizer's", .min = 0,
	  .max = 0.9999 },
	{ "collective", OPT_CHOICE, offsetof(struct exchange_params, collective), "auto",
	  "how compressed gradients are summed across ranks: gather (allgather), owners "
	  "(reduce-scatter) or sparse (index-value pairs)",
	  .choices = collectives },
	{ "target", OPT_CHOICE, offsetof(struct exchange_params, target), "auto",
	  "whether bsp compresses gradients or each rank's optimizer updates; auto: updates if "
	  "the scheme needs them with an adaptive optimizer",
	  .choices = targets, .was = "gradients" },
	{ 0 }
};

enum feedback exchange_feedback(const struct exchange_params *params, const struct part *compressor)
{
	const struct compressor *scheme = PART_AS(compressor, struct compressor);

	if (params->feedback)
		return (enum feedback)(params->feedback - 1);
	if (scheme->payload == PAYLOAD_SUMS)
		return FEEDBACK_NONE;
	return scheme->feedback.diverges && scheme->feedback.diverges(compressor->params)
		       ? FEEDBACK_NONE
		       : scheme->feedback.kind;
}
