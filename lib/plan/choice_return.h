/* When a run tries the hosts again that `--auto` has left out. Pure. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_RETURN_H
#define DSTRAIN_LIB_PLAN_CHOICE_RETURN_H

#include "lib/plan/choice.h"

struct choice_absence {
	double step_s;	    /* on the remaining hosts */
	double exact_s;	    /* of an uncompressed step on all hosts, when they were left out */
	double restart_s;   /* measured; 0: unknown */
	double missing;	    /* fraction of the ranks that is left out */
	size_t tries;	    /* earlier returns */
	uint64_t step;	    /* completed steps */
	uint64_t last_step; /* at which the run is expected to end; 0: unknown */
};

/* Returns the step after which to restart on all hosts, or 0 if that cannot repay itself. */
uint64_t choice_return_step(const struct choice_absence *absence);

#endif
