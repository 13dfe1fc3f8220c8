/* Links of a run before it starts: read from a file or the emulated network. */
#include "cmd/train/train_links.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/network_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/train.h"
#include "cmd/train/train_network.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/config/recipe.h"
#include "lib/links/links.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/rundir.h"
#include "lib/system/file.h"

static const struct job *job_of(const struct train *train)
{
	return &train->load->job;
}

static bool is_emulated(const struct train *train)
{
	return job_of(train)->params.emulate;
}

bool train_links_is_file(const char *links)
{
	return strcmp(links, "auto") != 0 && strcmp(links, "probe") != 0 &&
	       strcmp(links, "none") != 0;
}

/* Split matrices alone need no measurements: their ranks stay together in the given order. */
static bool plans_stages(const struct job_load *load)
{
	return job_mesh_is_wanted(load) && !recipe_is(&load->resolved, "parallel.stages", "1");
}

/* Emulated links are measured only on request. */
enum train_links train_links_source(const struct train *train)
{
	const char *links = job_of(train)->plan.links;

	if (strcmp(links, "none") == 0 || (train->hosts.count < 2 && !is_emulated(train)))
		return TRAIN_LINKS_NONE;
	if (strcmp(links, "auto") == 0 && !job_wants_plan(job_of(train)) &&
	    !plans_stages(train->load))
		return TRAIN_LINKS_NONE;
	if (strcmp(links, "probe") == 0 && hosts_slots(&train->hosts) > 1)
		return TRAIN_LINKS_PROBE;
	return train_links_is_file(links) || is_emulated(train) ? TRAIN_LINKS_FILE
								: TRAIN_LINKS_PROBE;
}

/* `known`: links from another file; NULL: those of the emulated network itself. */
static int read_emulated(struct train *train, const struct links *known, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct links network;
	int status;

	if (train_network_load(train, &network, &rank_plan->host_of, err) < 0)
		return -1;
	status = links_select(&rank_plan->links, known ? known : &network,
			      (const char *const *)network.names, network.hosts, err);
	links_release(&network);
	return status;
}

static int store_links(struct train *train, const struct links *known, struct error *err)
{
	if (is_emulated(train))
		return read_emulated(train, known, err);
	train->plan.rank_plan.host_of = rank_plan_host_of(&train->hosts);
	return network_flags_select(&train->plan.rank_plan.links, known, &train->hosts, err);
}

int train_links_given(const struct train *train, struct links *out, struct error *err)
{
	const char *path = job_of(train)->plan.links;
	int *host_of = NULL, status = 0;

	if (train_links_is_file(path))
		status = network_flags_links(out, NULL, path, NULL, err);
	else if (is_emulated(train) && strcmp(path, "auto") == 0)
		status = train_network_load(train, out, &host_of, err);
	free(host_of);
	return status;
}

int train_links_read(struct train *train, struct error *err)
{
	const char *path = job_of(train)->plan.links;
	struct links all = { 0 };
	int status;

	if (!train_links_is_file(path))
		return read_emulated(train, NULL, err);
	status = train_links_given(train, &all, err);
	if (status == 0 && store_links(train, &all, err) < 0)
		status = error_prefix(err, "%s", path);
	links_release(&all);
	return status;
}

/* Names the hosts, and sets the host of each rank. */
static int find_hosts(struct train *train, struct links *hosts, struct error *err)
{
	int **host_of = &train->plan.rank_plan.host_of;
	const char **names;

	if (is_emulated(train))
		return train_network_load(train, hosts, host_of, err);
	names = xcalloc(train->hosts.count, sizeof(*names));
	for (size_t i = 0; i < train->hosts.count; i++)
		names[i] = train->hosts.entries[i].name;
	links_init(hosts, names, train->hosts.count);
	*host_of = rank_plan_host_of(&train->hosts);
	free(names);
	return 0;
}

/* Copies the measurements of each host's first rank, `first` [hosts]; -1: the host has no rank. */
static void copy_measured(struct links *links, const struct links *measured, const int *first)
{
	for (size_t a = 0; a < links->hosts; a++)
		for (size_t b = 0; b < links->hosts; b++)
			if (first[a] >= 0 && first[b] >= 0)
				*links_pair(links, a, b) =
					*links_pair(measured, first[a], first[b]);
	for (size_t s = 0; s < measured->segment_count; s++) {
		const struct link_segment *from = &measured->segments[s];
		struct link_segment *to = links_add_segment(links, from->name, from->bytes_per_s);

		to->spread = from->spread;
		for (size_t h = 0; h < links->hosts; h++) {
			to->from[h] = first[h] >= 0 && from->from[first[h]];
			to->to[h] = first[h] >= 0 && from->to[first[h]];
		}
	}
	for (size_t h = 0; h < links->hosts; h++)
		if (first[h] >= 0)
			links->machines[h] = measured->machines[first[h]];
	if (!measured->compute_s)
		return;
	links->compute_s = xcalloc(links->hosts, sizeof(*links->compute_s));
	for (size_t h = 0; h < links->hosts; h++)
		links->compute_s[h] = first[h] >= 0 ? measured->compute_s[first[h]] : NAN;
}

int train_links_measured(struct train *train, const struct links *measured, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct links hosts;
	int *first;

	if (find_hosts(train, &hosts, err) < 0)
		return -1;
	links_init(&rank_plan->links, (const char *const *)hosts.names, hosts.hosts);
	first = xcalloc(hosts.hosts, sizeof(*first));
	for (size_t h = 0; h < hosts.hosts; h++)
		first[h] = -1;
	for (size_t i = measured ? measured->hosts : 0; i-- > 0;)
		first[is_emulated(train) ? (size_t)rank_plan->host_of[i] : i] = (int)i;
	if (measured)
		copy_measured(&rank_plan->links, measured, first);
	links_release(&hosts);
	free(first);
	return 0;
}

bool train_links_known(struct train *train)
{
	struct error ignored;

	return train->plan.known.hosts > 0 && store_links(train, &train->plan.known, &ignored) == 0;
}

struct json *train_links_saved(const struct train *train, const char *name, struct error *err)
{
	char *path = rundir_file(&train->rundir, name);
	struct json *json = NULL;
	struct buf text = { 0 };
	struct error why;

	if (file_read(&text, path, SIZE_MAX / 2, &why) < 0)
		error_set(err, "%s; to make a new plan, use --set plan.links=probe", why.text);
	else if (!(json = json_parse(text.data, text.length, err)))
		error_prefix(err, "%s/%s", train->rundir.path, name);
	buf_release(&text);
	free(path);
	return json;
}

int train_links_restore(struct train *train, struct error *err)
{
	struct json *json = train_links_saved(train, RUNDIR_LINKS, err);
	struct links all = { 0 };
	int status = json ? 0 : -1;

	if (json && (links_from_json(&all, json, err) < 0 || store_links(train, &all, err) < 0))
		status = error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_LINKS);
	links_release(&all);
	json_free(json);
	return status;
}

int train_links_write(const struct train *train, const struct links *links, struct error *err)
{
	struct buf text = { 0 };
	int status;

	links_print(links, &text);
	status = rundir_write(&train->rundir, RUNDIR_LINKS, text.data, text.length, err);
	buf_release(&text);
	return status;
}
