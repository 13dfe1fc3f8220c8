/* Measures the links between a run's hosts before it starts. */
#include "cmd/train/train_probe.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/probe_launch.h"
#include "cmd/train/train.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/transport/transport.h"

#define PRECISION 0.05

/* Copies the hosts, with one slot each unless the network is emulated: all of its hosts are then
 * slots of this machine. Their other fields are borrowed. */
static struct hosts hosts_to_probe(const struct train *train)
{
	const struct hosts *hosts = &train->hosts;
	struct hosts copy = { .entries = xcalloc(hosts->count, sizeof(*copy.entries)),
			      .count = hosts->count };

	for (size_t i = 0; i < hosts->count; i++) {
		copy.entries[i] = hosts->entries[i];
		if (!train->load->job.params.emulate)
			copy.entries[i].slots = 1;
	}
	return copy;
}

/* True if training can follow a probe that ended this way. Workers that could not even start and
 * connect would fail in the same way again. */
static bool allows_training(const struct survey_report *report, enum supervise_end end)
{
	bool began = report->why || report->has_links;

	return end == SUPERVISE_DONE ||
	       (began && (end == SUPERVISE_FAILED || end == SUPERVISE_LOST));
}

static int take_links(struct train *train, struct probe_launch *probe, enum supervise_end end,
		      const struct error *why)
{
	struct survey_report *report = &probe->report;
	struct network_env env = train_network(train);
	struct error err;

	if (end == SUPERVISE_LOST && train->elastic) {
		log_warn("%s", why->text);
		return EXIT_LOST;
	}
	if (!allows_training(report, end)) {
		int status = train_give_up(train, train_exit_status(end), why);

		fputs(buf_text(&probe->failures), stderr);
		train->gave_up = end;
		return status;
	}
	if (network_measured(&train->plan.rank_plan, &env,
			     report->has_links ? &report->links : NULL, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	train->load->outline = report->outline;
	report->outline = NULL;
	if (end == SUPERVISE_DONE)
		log_info("measured the links between %zu hosts in %.1f s",
			 train->plan.rank_plan.links.hosts, report->done_s);
	else
		log_warn("measuring the links failed: %s; continuing with the results so far",
			 why->text);
	return EXIT_DONE;
}

/* Prints the run's recipe with polling turned off: polling ranks would take CPU time from
 * those that measure. */
static void print_recipe(const struct settings *resolved, struct buf *out)
{
	SCOPED(settings_release) struct settings quiet = settings_clone(resolved);

	if (settings_find(&quiet, "transport.look"))
		settings_set(&quiet, "transport.look", "0s", (struct location){ 0 });
	settings_print(&quiet, out);
}

int train_probe(struct train *train)
{
	const struct train_flags *flags = train->flags;
	const struct job *job = &train->load->job;
	struct hosts hosts = hosts_to_probe(train);
	SCOPED_FREE size_t *slots = xcalloc(hosts_slots(&hosts), sizeof(*slots));
	SCOPED_BUF struct buf recipe = { 0 };
	struct probe_launch probe = {
		.hosts = &hosts,
		.files = &train->files,
		.threads = PART_AS(&job->transport, struct transport)->threads,
		.fanout = flags->fanout,
		.params = { .seconds = job->plan.probe_s,
			    .adaptive = !settings_find(&train->load->given, "plan.probe_seconds"),
			    .precision = PRECISION },
		.live = !flags->common.quiet && !flags->common.verbose &&
			terminal_rewrites(STDERR_FILENO),
		.quiet = flags->common.quiet,
		/* Timing the model would start a command, which must run only once. */
		.slots = job_kind(job)->model_is_known ? slots : NULL,
	};
	struct error err = { "" };
	enum supervise_end end;
	int status;

	for (size_t i = 0; i < hosts_slots(&hosts); i++)
		slots[i] = job->params.emulate ? 1 : train->hosts.entries[i].slots;
	probe.server = train->server;
	probe.elastic = train->elastic ? &train->pool->hooks : NULL;
	print_recipe(&train->load->resolved, &recipe);
	probe.recipe = buf_text(&recipe);
	end = probe_launch(&probe, &err);
	status = take_links(train, &probe, end, &err);
	probe_launch_release(&probe);
	free(hosts.entries);
	return status;
}
