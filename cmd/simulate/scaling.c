/* Relative time of a step by number of slots. */
#include "cmd/simulate/scaling.h"

#include <math.h>

#include "cmd/cli/network_flags.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/plan/plan_scaling.h"
#include "lib/protocol/rank_plan.h"

/* Median speed-ups of doubling the GPUs, from 1 to 2 up to 8 to 16, of the applications that were
 * measured for "Pollux" (Qiao et al., OSDI 2021); beyond that, a guess. */
static const double doublings[] = { 1.73, 1.68, 1.27, 1.16, 1.1 };

double *scaling_usual(size_t most)
{
	double *step_s = xcalloc(most + 1, sizeof(*step_s));
	double speed = 1; /* of `whole` slots, the power of two below i */
	size_t whole = 1, row = 0;

	for (size_t i = 1; i <= most; i++) {
		if (i == 2 * whole) {
			speed *= doublings[row];
			row += row + 1 < ARRAY_SIZE(doublings);
			whole = i;
		}
		step_s[i] = 1 / (speed * pow(doublings[row], log2((double)i / (double)whole)));
	}
	return step_s;
}

double *scaling_planned(size_t most, const struct hosts *hosts, const struct scaling_job *job,
			struct error *err)
{
	SCOPED(links_release) struct links all = { 0 }, links = { 0 };
	SCOPED_FREE int *host_of = rank_plan_host_of(hosts);
	const struct plan_scaling scaling = { .links = &links,
					      .host_of = host_of,
					      .ranks = numbers_min(hosts_slots(hosts), most),
					      .bytes = job->bytes,
					      .compute_s = job->compute_s };
	int status = network_flags_links(&all, job->links, job->rtt, err);

	if (status == 0 && network_flags_select(&links, &all, hosts, err) < 0)
		status = error_prefix(err, "%s", job->links);
	return status == 0 ? plan_scaling_build(&scaling, most, err) : NULL;
}
