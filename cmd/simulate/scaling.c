/* Relative time of a step by number of slots. */
#include "cmd/simulate/scaling.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/cli/flags.h"
#include "cmd/simulate/scenario.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links_file.h"
#include "lib/plan/plan_scaling.h"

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

/* The network of the hosts, and the host of each rank. */
struct network {
	struct links links;
	int *host_of;
	size_t ranks;
};

static int read_network(struct network *network, const struct simulate_flags *flags, size_t most,
			struct error *err)
{
	struct problems problems = { 0 };
	struct hosts hosts = { 0 };
	struct links all = { 0 };
	const char **names = NULL;
	int status = hosts_load(&hosts, flags->hosts, &problems, err);

	if (status == 0)
		status = links_load(&all, NULL, flags->links, flags->rtt, &problems, err);
	if (status == 0) {
		names = xcalloc(hosts.count, sizeof(*names));
		network->host_of = xcalloc(most, sizeof(*network->host_of));
		for (size_t h = 0; h < hosts.count; h++) {
			names[h] = hosts.entries[h].name;
			for (size_t s = 0; s < hosts.entries[h].slots && network->ranks < most; s++)
				network->host_of[network->ranks++] = (int)h;
		}
		status = links_select(&network->links, &all, names, hosts.count, err);
		if (status < 0)
			error_prefix(err, "%s", flags->links);
	}
	problems_release(&problems);
	free(names);
	links_release(&all);
	hosts_release(&hosts);
	return status;
}

double *scaling_planned(size_t most, const struct simulate_flags *flags, struct error *err)
{
	struct network network = { 0 };
	double *step_s = NULL;

	if (read_network(&network, flags, most, err) == 0) {
		const struct plan_scaling scaling = { .links = &network.links,
						      .host_of = network.host_of,
						      .ranks = network.ranks,
						      .bytes = (double)flags->job_bytes,
						      .compute_s = flags->job_s };

		step_s = plan_scaling_build(&scaling, most, err);
	}
	free(network.host_of);
	links_release(&network.links);
	return step_s;
}
