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

static void record_links(const struct train *train, const struct links *links)
{
	struct buf text = { 0 };
	struct error err;

	links_print(links, &text);
	if (rundir_write(&train->rundir, RUNDIR_LINKS, text.data, text.length, &err) < 0)
		log_warn("%s", err.text);
	buf_release(&text);
}

/* Returns false if there is no such network, or its file cannot be read any more. */
static bool name_emulated(const struct train *train, char **names, size_t world)
{
	const struct job_params *params = &train->load->job.params;
	struct links links;
	struct error ignored;
	int *host_of;

	if (!params->emulate || emulator_network(&links, &host_of, (int)world, params->emulate,
						 params->emulate_rtt, &ignored) < 0)
		return false;
	for (size_t i = 0; i < world; i++)
		names[i] = xstrdup(links.names[host_of[i]]);
	if (train_links_source(train) == TRAIN_LINKS_NONE)
		record_links(train, &links);
	links_release(&links);
	free(host_of);
	return true;
}

char **train_network_hosts(const struct train *train)
{
	size_t world = hosts_slots(&train->hosts), rank = 0;
	char **names = xcalloc(world, sizeof(*names));

	if (name_emulated(train, names, world))
		return names;
	for (size_t i = 0; i < train->hosts.count; i++)
		for (size_t slot = 0; slot < train->hosts.entries[i].slots; slot++)
			names[rank++] = xstrdup(train->hosts.entries[i].name);
	return names;
}
