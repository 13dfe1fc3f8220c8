/* Measures the links between a run's hosts before it starts. */
#include "cmd/train/plan/train_probe.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/plan/probe_launch.h"
#include "cmd/train/state/train.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"
#include "runtime/transport/transport.h"

#define PRECISION 0.05

/* Data from this size waits for a probe that the plan needs anyway, which costs another launch. */
#define DEFERRED_BYTES (1 << 20)
/* Data from this size gets a probe of its own, which may take as long as one needless crossing of a
 * slow link, up to a limit. */
#define LARGE_BYTES    (16 << 20)
#define SLOW_BYTES_S   4e6
#define UPLOAD_PROBE_S 20.0

enum measurement {
	MEASURE_ALL,
	MEASURE_LINKS,	 /* for the plan, before the data is uploaded */
	MEASURE_COMPUTE, /* the rest of MEASURE_ALL */
	MEASURE_UPLOAD	 /* the links, only to route the upload */
};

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

static int store_links(struct train *train, struct links *measured, enum measurement what,
		       struct error *err)
{
	struct network_env env = train_network(train);
	struct links *links = &train->plan.rank_plan.links;

	if (what == MEASURE_ALL || what == MEASURE_LINKS)
		return network_measured(&train->plan.rank_plan, &env, measured, err);
	if (measured && what == MEASURE_UPLOAD) {
		links_copy(&train->plan.known, measured);
	} else if (measured) {
		links->compute_s = TAKE(measured->compute_s);
		memcpy(links->machines, measured->machines,
		       links->hosts * sizeof(*links->machines));
	}
	return 0;
}

static int take_links(struct train *train, struct probe_launch *probe, enum measurement what,
		      enum supervise_end end, const struct error *why)
{
	struct survey_report *report = &probe->report;
	struct error err;

	if (end == SUPERVISE_LOST && train->elastic) {
		log_warn("%s", why->text);
		return EXIT_LOST;
	}
	if (what == MEASURE_UPLOAD ? end == SUPERVISE_ABORTED : !allows_training(report, end)) {
		int status = train_give_up(train, train_exit_status(end), why);

		fputs(buf_text(&probe->failures), stderr);
		train->gave_up = end;
		return status;
	}
	if (store_links(train, report->has_links ? &report->links : NULL, what, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	train->load->outline = TAKE(report->outline);
	if (end != SUPERVISE_DONE)
		log_warn("measuring the links failed: %s; continuing with the results so far",
			 why->text);
	else if (what != MEASURE_COMPUTE)
		log_info("measured the links between %zu hosts in %.1f s",
			 what == MEASURE_UPLOAD ? train->hosts.count
						: train->plan.rank_plan.links.hosts,
			 report->done_s);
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

static struct survey_params choose_params(const struct train *train, enum measurement what)
{
	struct survey_params params = { .precision = PRECISION,
					.compute_only = what == MEASURE_COMPUTE };

	if (what == MEASURE_UPLOAD) {
		params.seconds = fmin((double)provision_data_bytes(&train->files) / SLOW_BYTES_S,
				      UPLOAD_PROBE_S);
	} else {
		params.seconds = train->load->job.plan.probe_s;
		params.adaptive = !settings_find(&train->load->given, "plan.probe_seconds");
	}
	return params;
}

/* Borrows everything from `files` except the sources, which the caller frees. */
static struct provision_files binary_of(const struct provision_files *files)
{
	return (struct provision_files){ .entries = files->entries,
					 .count = 1,
					 .programs = files->programs,
					 .ports = files->ports,
					 .variables = files->variables,
					 .sources = upload_sources_new(),
					 .admit = files->admit,
					 .admit_arg = files->admit_arg };
}

static int measure(struct train *train, enum measurement what)
{
	const struct train_flags *flags = train->flags;
	const struct job *job = &train->load->job;
	struct hosts hosts = hosts_to_probe(train);
	SCOPED_FREE size_t *slots = xcalloc(hosts_slots(&hosts), sizeof(*slots));
	SCOPED_BUF struct buf recipe = { 0 };
	struct provision_files binary = binary_of(&train->files);
	bool uploads = what == MEASURE_ALL || what == MEASURE_COMPUTE;
	struct probe_launch probe = {
		.hosts = &hosts,
		.files = uploads ? &train->files : &binary,
		.threads = PART_AS(&job->transport, struct transport)->threads,
		.fanout = flags->fanout,
		.params = choose_params(train, what),
		.is_brief = what == MEASURE_UPLOAD,
		.live = !flags->common.quiet && !flags->common.verbose &&
			terminal_rewrites(STDERR_FILENO),
		.quiet = flags->common.quiet,
		/* Timing the model would start a command, which must run only once. */
		.slots = uploads && job_kind(job)->model_is_known ? slots : NULL,
	};
	struct error err = { "" };
	enum supervise_end end;
	int status;

	for (size_t i = 0; i < hosts_slots(&hosts); i++)
		slots[i] = job->params.emulate ? 1 : train->hosts.entries[i].slots;
	probe.server = train->server;
	probe.elastic = train->elastic ? &train->pool->hooks : NULL;
	if (job_kind(job)->synchronises)
		print_recipe(&train->load->resolved, &recipe);
	else
		buf_addf(&recipe, "%s  port: '%s'\n", probe_recipe, job->params.port);
	probe.recipe = buf_text(&recipe);
	end = probe_launch(&probe, &err);
	status = take_links(train, &probe, what, end, &err);
	probe_launch_release(&probe);
	upload_sources_free(binary.sources);
	free(hosts.entries);
	return status;
}

/* A launched program has no plan section. */
static bool links_are(const struct train *train, const char *source)
{
	const char *links = train->load->job.plan.links;

	return strcmp(links ? links : "auto", source) == 0;
}

/* Between two hosts there is only one route. */
static bool needs_route(const struct train *train, uint64_t least_bytes)
{
	return train->hosts.count > 2 && hosts_remote(&train->hosts) && !train->begun &&
	       provision_data_bytes(&train->files) >= least_bytes;
}

bool train_probe_reuse(struct train *train)
{
	struct rank_plan *plan = &train->plan.rank_plan;
	double age_s;

	if (train->plan.source != NETWORK_PROBE || !links_are(train, "auto"))
		return false;
	age_s = network_cached(&plan->links, &train->hosts, NETWORK_FRESH_PROBE);
	if (age_s < 0)
		return false;
	free(plan->host_of);
	plan->host_of = rank_plan_host_of(&train->hosts);
	network_log_reuse(age_s);
	return true;
}

static int probe_for_plan(struct train *train)
{
	int status = EXIT_DONE;

	if (!train_probe_reuse(train)) {
		if (!needs_route(train, DEFERRED_BYTES))
			return measure(train, MEASURE_ALL);
		status = measure(train, MEASURE_LINKS);
	}
	if (status != EXIT_DONE || !job_kind(&train->load->job)->model_is_known)
		return status;
	return measure(train, MEASURE_COMPUTE);
}

/* The wiring changes less often than the rates, so an old measurement is good enough. */
static int probe_for_upload(struct train *train)
{
	struct links *known = &train->plan.known;
	double age_s = -1;

	train->files.links = known;
	links_release(known);
	if (links_are(train, "auto"))
		age_s = network_cached(known, &train->hosts, NETWORK_LAST_RATES);
	if (age_s >= 0)
		network_log_reuse(age_s);
	if (age_s >= 0 || !needs_route(train, LARGE_BYTES) ||
	    provision_count_lacking(&train->hosts, &train->files, train->flags->fanout) < 2)
		return EXIT_DONE;
	return measure(train, MEASURE_UPLOAD);
}

int train_probe(struct train *train)
{
	int status = EXIT_DONE;

	upload_sources_defer(train->files.sources, true);
	if (train->plan.source == NETWORK_PROBE)
		status = probe_for_plan(train);
	else if (needs_route(train, DEFERRED_BYTES) && !links_are(train, "none") &&
		 !links_have_any_rate(&train->plan.rank_plan.links))
		status = probe_for_upload(train);
	upload_sources_defer(train->files.sources, false);
	return status;
}
