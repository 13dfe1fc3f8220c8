/* Draws the diagram of a run from its plan, or from any links that are known without one. */
#include "cmd/train/plan/train_diagram.h"

#include <string.h>

#include "cmd/cli/diagram.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/state/train.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/provision/connection/routes.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_pattern.h"

/* Returns a zeroed pattern if it is not known yet, or if the layout of a divided model replaces it.
 */
static struct pattern find_pattern(const struct train *train, const struct choice *choice,
				   const struct rank_plan *hosts)
{
	const struct job *job = &train->load->job;
	const struct rank_plan *planned = &train->plan.rank_plan;
	struct compress_network network;

	if (job_has_layout(job) || train->plan.pending)
		return (struct pattern){ 0 };
	network = job_network(job, planned, hosts->world, train->plan.result.count);
	if (!network.links)
		network.host_of = hosts->host_of;
	if (choice)
		return job_pattern_chosen(job, choice, &network);
	if (job_adapts(job))
		return (struct pattern){ 0 };
	return job_pattern(job,
			   planned->plan.schedule.world == hosts->world ? &planned->plan : NULL,
			   &network);
}

char *train_diagram(const struct train *train, const struct choice *choice)
{
	struct network_env env = train_network(train);
	SCOPED(rank_plan_release) struct rank_plan hosts = { 0 };
	SCOPED(pattern_release) struct pattern pattern = { 0 };
	double age_s = -1;

	network_outline(&hosts, &env);
	if (hosts.world == 0 || !job_kind(env.job)->synchronises)
		return NULL;
	if (!train->plan.rank_plan.links.incomplete &&
	    network_take_rates(&hosts.links, &train->plan.rank_plan.links, IGNORE_ERROR) < 0)
		network_find_rates(&hosts.links, &env, NETWORK_FRESH_RATES, &age_s, IGNORE_ERROR);
	if (age_s >= 0 && !train->plan.wiring.hosts) /* otherwise, the upload has logged it */
		network_log_reuse(age_s);
	pattern = find_pattern(train, choice, &hosts);
	return diagram_text(
		&(struct diagram){ .links = &hosts.links,
				   .pattern = pattern.title ? &pattern : NULL,
				   .has_relay = routes_relay_any(env.routes, &hosts.links),
				   .host_of = hosts.host_of,
				   .world = hosts.world });
}

void train_diagram_show(const struct train *train, const struct choice *choice,
			enum diagram_part logged)
{
	SCOPED_FREE char *text = train_diagram(train, choice);
	bool logs = logged == DIAGRAM_ALL;
	struct error err;

	for (const char *line = text; line && *line; line = strchr(line, '\n') + 1) {
		logs |= logged == DIAGRAM_GROUPS && strncmp(line, "sync ", strlen("sync ")) == 0;
		if (logs)
			log_info("%.*s", (int)strcspn(line, "\n"), line);
	}
	if (!text)
		run_file_remove(train->rundir.path, RUNDIR_DIAGRAM);
	else if (rundir_write(&train->rundir, RUNDIR_DIAGRAM, text, strlen(text), &err) < 0)
		log_warn("%s", err.text);
}
