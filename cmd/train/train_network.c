/* The hosts of a run's ranks and an emulated network. */
#include "cmd/train/train_network.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/job_load.h"
#include "cmd/train/train.h"
#include "cmd/train/train_links.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/opt.h"
#include "lib/links/links.h"
#include "lib/protocol/rank_plan.h"
#include "lib/system/log.h"
#include "runtime/transport/emulate.h"

int train_network_load(const struct train *train, struct links *links, int **host_of,
		       struct error *err)
{
	const struct job_params *params = &train->load->job.params;

	return emulator_network(links, host_of, (int)hosts_slots(&train->hosts), params->emulate,
				params->emulate_rtt, &train->subset.names, err);
}

void train_network_record(const struct train *train)
{
	struct links links;
	struct error err;
	int *host_of;

	if (!train->load->job.params.emulate || train->plan.rank_plan.world ||
	    train_links_source(train) != TRAIN_LINKS_NONE ||
	    train_network_load(train, &links, &host_of, &err) < 0)
		return;
	if (train_links_write(train, &links, &err) < 0)
		log_warn("%s", err.text);
	links_release(&links);
	free(host_of);
}

struct opt_texts train_network_place(const struct train *train, const struct hosts *hosts,
				     const struct opt_texts *only)
{
	const struct job_params *params = &train->load->job.params;
	size_t world = hosts_slots(hosts);
	struct opt_texts ranks = { .values = xcalloc(world, sizeof(char *)), .count = world };
	struct links links = { 0 };
	struct error ignored; /* the file can no longer be read */
	int *host_of;
	bool emulated =
		params->emulate && emulator_network(&links, &host_of, (int)world, params->emulate,
						    params->emulate_rtt, only, &ignored) == 0;

	if (!emulated)
		host_of = rank_plan_host_of(hosts);
	for (size_t i = 0; i < world; i++)
		ranks.values[i] = xstrdup(emulated ? links.names[host_of[i]]
						   : hosts->entries[host_of[i]].name);
	links_release(&links);
	free(host_of);
	return ranks;
}

struct opt_texts train_network_names(const struct train *train)
{
	return train_network_place(train, &train->hosts, &train->subset.names);
}

int *train_network_group(struct opt_texts *hosts, const struct opt_texts *ranks)
{
	int *host_of = xcalloc(ranks->count, sizeof(*host_of));

	*hosts = (struct opt_texts){ 0 };
	for (size_t rank = 0; rank < ranks->count; rank++) {
		if (rank == 0 || strcmp(ranks->values[rank - 1], ranks->values[rank]) != 0)
			opt_texts_add(hosts, ranks->values[rank]);
		host_of[rank] = (int)hosts->count - 1;
	}
	return host_of;
}
