/* Compatibility tables for recipes with `version: 1`. */
#include "runtime/job/version1.h"

#include <stddef.h>

#include "lib/base/path.h"
#include "lib/config/registry.h"

static const char *const weighted_strategies[] = { "diloco",  "fedavg",	  "fedchain", "fedgen",
						   "fedprox", "scaffold", NULL };
static const char *const schemes_without_feedback[] = { "onebit", "sign", NULL };

bool version1_weighs_ranks(const struct part *strategy)
{
	return path_matches(strategy->entry->name, weighted_strategies, 0);
}

bool version1_lacks_feedback(const struct part *scheme)
{
	return path_matches(scheme->entry->name, schemes_without_feedback, 0);
}
