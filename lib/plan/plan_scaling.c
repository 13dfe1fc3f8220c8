/* Step time of a job by its number of ranks. */
#include "lib/plan/plan_scaling.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/plan/plan.h"

enum {
	PLANNED = 64, /* more ranks take the planner long, and save little */
	DENSE = 8,    /* each number of ranks up to that has a plan, then each power of two */
	PERIOD = 8,
};

static int plan_step(double *step_s, const struct plan_scaling *scaling, size_t ranks,
		     struct error *err)
{
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	struct plan_env env = { .links = scaling->links,
				.host_of = scaling->host_of,
				.world = (int)ranks,
				.bytes = scaling->bytes,
				.compute_s = scaling->compute_s / (double)ranks,
				.consensus_period = PERIOD };
	size_t chosen = 0;

	*step_s = scaling->compute_s;
	if (ranks == 1)
		return 0;
	if (plan_build(&list, &env, err) < 0)
		return -1;
	while (scaling->allreduce && !plan_is_allreduce(&list.plans[chosen]))
		chosen++; /* there always is a plan for bsp */
	*step_s = list.plans[chosen].step_s;
	return 0;
}

/* Fills in what lies between two numbers of ranks, as a power law. */
static void interpolate(double *step_s, size_t from, size_t to)
{
	double slope = log(step_s[to] / step_s[from]) / log((double)to / (double)from);

	for (size_t i = from + 1; i < to; i++)
		step_s[i] = step_s[from] * pow((double)i / (double)from, slope);
}

double *plan_scaling_build(const struct plan_scaling *scaling, size_t most, struct error *err)
{
	size_t ranks = numbers_min(numbers_min(scaling->ranks, most), PLANNED);
	SCOPED_FREE double *step_s = xcalloc(most + 1, sizeof(*step_s));

	for (size_t last = 0, i; last < ranks; last = i) {
		i = numbers_min(last < DENSE ? last + 1 : 2 * last, ranks);
		if (plan_step(&step_s[i], scaling, i, err) < 0)
			return NULL;
		if (last)
			interpolate(step_s, last, i);
	}
	for (size_t i = ranks + 1; i <= most; i++)
		step_s[i] = step_s[ranks];
	return TAKE(step_s);
}
