/* Selects the links from which a job is planned, and maps its ranks to their hosts. Only this file
 * decides how old and how thorough a reused measurement may be. */
#include "cmd/planning/network.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/network_flags.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/links/links_file.h"
#include "lib/protocol/rank_plan.h"
#include "lib/provision/links_cache.h"
#include "lib/system/log.h"
#include "runtime/job/job.h"
#include "runtime/transport/emulate.h"

#define FRESH_S 600.0

static const struct {
	double max_age_s;
	enum links_quality least;
} policies[] = {
	[NETWORK_FRESH_PROBE] = { FRESH_S, LINKS_PROBED },
	[NETWORK_FRESH_RATES] = { FRESH_S, LINKS_BRIEF },
	[NETWORK_LAST_PROBE] = { LINKS_CACHE_LIFETIME_S, LINKS_PROBED },
	[NETWORK_LAST_RATES] = { LINKS_CACHE_LIFETIME_S, LINKS_BRIEF },
};

double network_cached(struct links *out, const struct hosts *hosts, const struct routes *routes,
		      enum network_need need)
{
	double age_s = links_cache_load(out, hosts, routes, FRESH_S, LINKS_PROBED);

	if (age_s >= 0 || need == NETWORK_FRESH_PROBE)
		return age_s;
	return links_cache_load(out, hosts, routes, policies[need].max_age_s, policies[need].least);
}

void network_remember(const struct links *links, const struct hosts *hosts,
		      const struct routes *routes, bool is_brief)
{
	links_cache_store(links, hosts, routes, is_brief ? LINKS_BRIEF : LINKS_PROBED);
}

bool network_is_file(const char *links)
{
	return strcmp(links, "auto") != 0 && strcmp(links, "probe") != 0 &&
	       strcmp(links, "none") != 0;
}

/* Emulated links are measured only on request. */
enum network_source network_source(const struct network_env *env, bool wanted)
{
	const char *links = env->job->plan.links;
	bool emulated = env->job->params.emulate;

	if (strcmp(links, "none") == 0 || (env->hosts->count < 2 && !emulated))
		return NETWORK_NONE;
	if (strcmp(links, "auto") == 0 && !wanted)
		return NETWORK_NONE;
	if (strcmp(links, "probe") == 0 && hosts_slots(env->hosts) > 1)
		return NETWORK_PROBE;
	return network_is_file(links) || emulated ? NETWORK_FILE : NETWORK_PROBE;
}

int network_emulated(struct links *links, int **host_of, const struct network_env *env,
		     struct error *err)
{
	const struct job_params *params = &env->job->params;

	return emulator_network(links, host_of, (int)hosts_slots(env->hosts), params->emulate,
				params->emulate_rtt, env->only, err);
}

struct opt_texts network_rank_hosts(const struct network_env *env)
{
	size_t world = hosts_slots(env->hosts);
	struct opt_texts ranks = { .values = xcalloc(world, sizeof(char *)), .count = world };
	SCOPED_FREE int *host_of = NULL;
	SCOPED(links_release) struct links links = { 0 };
	struct error ignored; /* the file can no longer be read */
	bool emulated =
		env->job->params.emulate && network_emulated(&links, &host_of, env, &ignored) == 0;

	if (!emulated)
		host_of = rank_plan_host_of(env->hosts);
	for (size_t i = 0; i < world; i++)
		ranks.values[i] = xstrdup(emulated ? links.names[host_of[i]]
						   : env->hosts->entries[host_of[i]].name);
	return ranks;
}

int *network_group(struct opt_texts *hosts, const struct opt_texts *ranks)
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

int network_given(struct links *out, const struct network_env *env, struct error *err)
{
	const char *path = env->job->plan.links;
	SCOPED_FREE int *host_of = NULL;

	if (network_is_file(path))
		return network_flags_links(out, path, NULL, err);
	if (env->job->params.emulate && strcmp(path, "auto") == 0)
		return network_emulated(out, &host_of, env, err);
	return 0;
}

/* Names the hosts in out->links, and sets the host of each rank. */
static int find_hosts(struct rank_plan *out, const struct network_env *env, struct error *err)
{
	SCOPED_FREE const char **names = xcalloc(env->hosts->count, sizeof(*names));
	SCOPED(links_release) struct links emulated = { 0 };

	if (!env->job->params.emulate) {
		for (size_t i = 0; i < env->hosts->count; i++)
			names[i] = env->hosts->entries[i].name;
		links_init(&out->links, names, env->hosts->count);
		out->host_of = rank_plan_host_of(env->hosts);
		return 0;
	}
	if (network_emulated(&emulated, &out->host_of, env, err) < 0)
		return -1;
	links_init(&out->links, (const char *const *)emulated.names, emulated.hosts);
	return 0;
}

/* Without `known`, an emulated network has its own links. */
int network_select(struct rank_plan *out, const struct network_env *env, const struct links *known,
		   struct error *err)
{
	SCOPED(links_release) struct links emulated = { 0 };

	if (!env->job->params.emulate) {
		out->host_of = rank_plan_host_of(env->hosts);
		return network_flags_select(&out->links, known, env->hosts, err);
	}
	if (network_emulated(&emulated, &out->host_of, env, err) < 0)
		return -1;
	return links_select(&out->links, known ? known : &emulated,
			    (const char *const *)emulated.names, emulated.hosts, err);
}

int network_read(struct rank_plan *out, const struct network_env *env, struct error *err)
{
	const char *path = env->job->plan.links;
	SCOPED(links_release) struct links all = { 0 };

	if (!network_is_file(path))
		return network_select(out, env, NULL, err);
	if (network_given(&all, env, err) < 0)
		return -1;
	return network_select(out, env, &all, err) < 0 ? error_prefix(err, "%s", path) : 0;
}

/* Copies the measurements of each host's first rank, `first` [hosts]; -1: the host has no rank. */
static void copy_measured(struct links *links, const struct links *measured, const int *first)
{
	links->incomplete = measured->incomplete;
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

int network_measured(struct rank_plan *out, const struct network_env *env,
		     const struct links *measured, struct error *err)
{
	SCOPED_FREE int *first = NULL;

	if (find_hosts(out, env, err) < 0)
		return -1;
	if (!measured)
		return 0;
	first = xcalloc(out->links.hosts, sizeof(*first));
	for (size_t h = 0; h < out->links.hosts; h++)
		first[h] = -1;
	for (size_t i = measured->hosts; i-- > 0;)
		first[env->job->params.emulate ? (size_t)out->host_of[i] : i] = (int)i;
	copy_measured(&out->links, measured, first);
	return 0;
}

void network_outline(struct rank_plan *out, const struct network_env *env)
{
	SCOPED(opt_texts_release) struct opt_texts ranks = network_rank_hosts(env), hosts = { 0 };

	out->host_of = network_group(&hosts, &ranks);
	if (hosts.count >= 2) {
		out->world = (int)ranks.count;
		links_init(&out->links, (const char *const *)hosts.values, hosts.count);
	}
}

/* Keeps only these hosts, in their order. */
static int select_hosts(struct links *links, const struct hosts *hosts, struct error *err)
{
	struct links all = *links;

	if (network_flags_select(links, &all, hosts, err) < 0)
		return -1;
	links_release(&all);
	return 0;
}

void network_log_reuse(double age_s)
{
	log_info("reusing the rates measured %s ago; to measure again: dstrain probe",
		 units_show_seconds(age_s).text);
}

void network_warn_incomplete(const struct links *links)
{
	if (links->incomplete)
		log_warn_lines("the probe did not finish, so the network is unknown and the plan "
			       "may be slow; allow more time with plan.probe_seconds or `dstrain "
			       "probe --seconds`\n",
			       LOG_ONCE);
}

static int read_probed(struct links *out, const struct hosts *hosts, struct error *err)
{
	double age_s = -1;

	if (hosts->count > 1)
		age_s = network_cached(out, hosts, NULL, NETWORK_LAST_PROBE);
	if (age_s < 0)
		return error_set(err, "no network given; measure it with `dstrain probe --save "
				      "links.json`, and plan with --links links.json");
	network_log_reuse(age_s);
	return 0;
}

int network_from_flags(struct rank_plan *out, size_t **slots, const struct job_flags *flags,
		       const char *rtt, struct error *err)
{
	struct links *links = &out->links;
	SCOPED(links_script_release) struct links_script script = { 0 };
	SCOPED(hosts_release) struct hosts hosts = { 0 };

	if (rtt && !flags->links)
		return error_set(err, "--rtt needs --links");
	if ((flags->links && network_flags_classes(links, &script, flags->links, rtt, err) < 0) ||
	    (flags->hosts && network_flags_hosts(&hosts, flags->hosts, err) < 0) ||
	    (!flags->links && read_probed(links, &hosts, err) < 0))
		return -1;
	network_flags_keep_numbers(&hosts, NULL, flags->links);
	if ((flags->links && flags->hosts && select_hosts(links, &hosts, err) < 0) ||
	    (script.table && links_check_rated(links, err) < 0))
		return error_prefix(err, "%s", flags->links);
	network_warn_incomplete(links);
	*slots = xcalloc(links->hosts, sizeof(size_t));
	for (size_t h = 0; h < links->hosts; h++)
		if (flags->hosts)
			(*slots)[h] = hosts.entries[h].slots;
		else
			(*slots)[h] = script.slots ? script.slots[h] : 1;
	out->host_of = rank_plan_spread(*slots, links->hosts, &out->world);
	return 0;
}

/* Compute times are for an equal share of the batch, and so only for the same hosts. */
int network_take_rates(struct links *links, const struct links *from, struct error *err)
{
	struct links chosen;

	if (links_select(&chosen, from, (const char *const *)links->names, links->hosts, err) < 0)
		return -1;
	if (chosen.hosts != from->hosts)
		free(TAKE(chosen.compute_s));
	links_release(links);
	*links = chosen;
	return 0;
}

void network_drop_times(struct links *links, const struct job *job)
{
	if (!job_kind(job)->model_is_known)
		free(TAKE(links->compute_s));
}

int network_find_rates(struct links *links, const struct network_env *env, enum network_need need,
		       double *age_s, struct error *err)
{
	const struct job *job = env->job;
	SCOPED(links_release) struct links all = { 0 };
	int status = network_given(&all, env, err);

	if (strcmp(job->plan.links, "auto") == 0 && !job->params.emulate)
		*age_s = network_cached(&all, env->hosts, env->routes, need);
	if (status == 0 && all.hosts && network_take_rates(links, &all, err) < 0)
		status = error_prefix(err, "%s", job->plan.links);
	network_drop_times(links, job);
	return status;
}
