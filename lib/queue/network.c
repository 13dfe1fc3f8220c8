/* Network between the hosts of a job, as far as it is known. */
#include "lib/queue/network.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/links/links_file.h"
#include "lib/plan/plan_scaling.h"
#include "lib/protocol/rank_plan.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/step_times.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/metrics_scan.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum {
	RECENT = 65536, /* bytes at the end of metrics.jsonl */
	HOSTS = 64	/* in a plan, unless the job has more: the planner takes long for them */
};

/* Sums over steps. */
struct exchanged {
	double compute_s; /* mean of the ranks */
	double bytes;	  /* sent by all of them */
	double steps;
};

static struct exchanged read_steps(const struct queue_job *job, uint64_t from)
{
	struct metrics_scan scan = metrics_scan_open(job->run_dir);
	struct exchanged sum = { 0 };

	metrics_scan_seek(&scan, -RECENT);
	while (metrics_scan_next(&scan, "step")) {
		SCOPED_JSON struct json *row = metrics_scan_row(&scan);

		if (json_get_count(row, "step", 0) > from) {
			sum.compute_s += json_get_real(row, "compute_s", 0);
			sum.bytes += json_get_real(row, "bytes_sent", 0);
			sum.steps++;
		}
	}
	metrics_scan_close(&scan);
	return sum;
}

static void add_ranks(struct rank_plan *network, size_t host, size_t count)
{
	for (size_t i = 0; i < count; i++)
		ARRAY_APPEND(network->host_of, network->world, (int)host);
}

/* Gives `out` the job's own slots as ranks, then others on its hosts, then the rest. Leaves it
 * without ranks unless the file has all of the job's current hosts, and two or more. */
static void read_links(struct rank_plan *out, const struct queue_job *job, const char *path)
{
	SCOPED_FREE const struct queue_host **hosts = xcalloc(job->host_count, sizeof(*hosts));
	SCOPED_FREE const char **names = xcalloc(job->host_count, sizeof(*names));
	SCOPED(problems_release) struct problems problems = { 0 };
	SCOPED(links_release) struct links all = { 0 };
	size_t count = 0;

	if (links_load(&all, NULL, path, NULL, &problems, IGNORE_ERROR) != 0)
		return;
	for (int in_use = 1; in_use >= 0; in_use--)
		for (size_t i = 0; i < job->host_count && (in_use || count < HOSTS); i++) {
			const struct queue_host *host = &job->hosts[i];
			bool known = links_find(&all, host->name) < all.hosts;

			if (host->has && !known)
				return;
			if (known && (host->has > 0) == in_use) {
				hosts[count] = host;
				names[count++] = host->name;
			}
		}
	if (count < 2 || links_select(&out->links, &all, names, count, IGNORE_ERROR) != 0)
		return;
	for (size_t i = 0; i < count; i++)
		add_ranks(out, i, hosts[i]->has);
	for (size_t i = 0; i < count; i++)
		if (hosts[i]->slots > hosts[i]->has)
			add_ranks(out, i, hosts[i]->slots - hosts[i]->has);
}

/* Takes the file with links for most ranks: that of the recipe, that of the run, or one that
 * `dstrain probe --save links.json` has left where the job was added. */
static struct rank_plan find_network(const struct queue_job *job)
{
	char *paths[] = { xstrdup(json_get_text_or(job->facts, "links", "")),
			  path_join(job->run_dir, RUNDIR_LINKS),
			  path_join(json_get_text(job->facts, "directory"), RUNDIR_LINKS) };
	struct rank_plan best = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
		struct rank_plan network = { 0 };

		if (file_exists(paths[i]))
			read_links(&network, job, paths[i]);
		if (network.world > best.world) {
			struct rank_plan worse = best;

			best = network;
			network = worse;
		}
		rank_plan_release(&network);
		free(paths[i]);
	}
	return best;
}

void network_plan(struct step_times *times, const struct queue_job *job, uint64_t from,
		  bool is_script)
{
	double ranks = (double)queue_job_slots(job);
	struct exchanged sum = read_steps(job, from);
	SCOPED(rank_plan_release) struct rank_plan network = { 0 };
	struct error err;

	if (ranks > 1 && sum.bytes > 0 && sum.compute_s > 0)
		network = find_network(job);
	if (network.world) {
		/* For a sum over a ring, all ranks together send the vector 2 (n - 1) times. */
		const struct plan_scaling scaling = {
			.links = &network.links,
			.host_of = network.host_of,
			.ranks = network.world,
			.bytes = sum.bytes / sum.steps / (2 * (ranks - 1)),
			.compute_s = sum.compute_s / sum.steps * ranks,
			.allreduce = true,
		};

		if (step_times_plan(times, &scaling, &err) < 0) {
			log_debug("job %u: %s", job->id, err.text);
			return;
		}
		/* A script's batch usually grows with its ranks, so it communicates less often. */
		for (size_t n = 1; is_script && n <= scaling.ranks; n++) {
			double compute_s = scaling.compute_s / (double)n;

			times->planned[n] =
				compute_s + (times->planned[n] - compute_s) * ranks / (double)n;
		}
	}
}
