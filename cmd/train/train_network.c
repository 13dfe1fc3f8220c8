/* The hosts of a run's ranks and an emulated network. */
#include "cmd/train/train_network.h"

#include <stdlib.h>

#include "cmd/train/job_load.h"
#include "cmd/train/train.h"
#include "cmd/train/train_links.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "lib/rundir/layout.h"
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
	struct buf text = { 0 };
	struct links links;
	struct error err;
	int *host_of;

	if (!train->load->job.params.emulate || train->plan.rank_plan.world ||
	    train_links_source(train) != TRAIN_LINKS_NONE ||
	    train_network_load(train, &links, &host_of, &err) < 0)
		return;
	links_print(&links, &text);
	if (rundir_write(&train->rundir, RUNDIR_LINKS, text.data, text.length, &err) < 0)
		log_warn("%s", err.text);
	buf_release(&text);
	links_release(&links);
	free(host_of);
}

/* Returns false if there is no such network, or its file cannot be read any more. */
static bool name_emulated(const struct job_params *params, const struct opt_texts *only,
			  char **names, size_t world)
{
	struct links links;
	struct error ignored;
	int *host_of;

	if (!params->emulate || emulator_network(&links, &host_of, (int)world, params->emulate,
						 params->emulate_rtt, only, &ignored) < 0)
		return false;
	for (size_t i = 0; i < world; i++)
		names[i] = xstrdup(links.names[host_of[i]]);
	links_release(&links);
	free(host_of);
	return true;
}

char **train_network_place(const struct train *train, const struct hosts *hosts,
			   const struct opt_texts *only)
{
	size_t world = hosts_slots(hosts), rank = 0;
	char **names = xcalloc(world, sizeof(*names));

	if (name_emulated(&train->load->job.params, only, names, world))
		return names;
	for (size_t i = 0; i < hosts->count; i++)
		for (size_t slot = 0; slot < hosts->entries[i].slots; slot++)
			names[rank++] = xstrdup(hosts->entries[i].name);
	return names;
}

char **train_network_names(const struct train *train)
{
	return train_network_place(train, &train->hosts, &train->subset.names);
}

void train_network_free(char **names, size_t world)
{
	for (size_t rank = 0; rank < world; rank++)
		free(names[rank]);
	free(names);
}
