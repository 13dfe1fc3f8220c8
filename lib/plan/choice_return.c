/* A try restarts the workers, measures the links and times a few steps. If the links are still
 * slow, it sends a checkpoint each way over them, and restarts the workers again. */
#include "lib/plan/choice_return.h"

#include <math.h>

static const double RESTARTS_S = 3; /* least time of a try, without its transfers */
static const double EXCHANGES = 4;  /* its transfers, in uncompressed steps */
static const double PATIENCE = 20;  /* training before the first try, relative to its cost */
static const double REPAYS = 4;	    /* least possible gain, likewise */
static const double MOST_STEPS = 1e15;

uint64_t choice_return_step(const struct choice_absence *absence)
{
	double cost_s =
		fmax(RESTARTS_S, 2 * absence->restart_s) + EXCHANGES * fmax(absence->exact_s, 0);
	double wait = ceil(PATIENCE * cost_s * exp2((double)absence->tries) / absence->step_s);
	double step = (double)absence->step + wait;
	double gain_s = ((double)absence->last_step - step) * absence->step_s * absence->missing;

	if (!(wait >= 1 && step < MOST_STEPS) || (absence->last_step && gain_s < REPAYS * cost_s))
		return 0;
	return (uint64_t)step;
}
