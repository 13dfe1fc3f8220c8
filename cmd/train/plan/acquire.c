/* Obtains the links between the hosts of an attempt. */
#include "cmd/train/plan/acquire.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/train_flags.h"
#include "cmd/planning/workload.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/plan/probe_launch.h"
#include "cmd/train/state/planner.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/provision.h"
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

/* An optional plan gets a probe if, even on a fast network, its sums take noticeable time in each
 * step, and several times the probe's limit in all. The ranks detect a slow network themselves. */
#define FAST_BYTES_S 125e6
#define NOTICEABLE_S 0.01
#define REPAYMENT    4

enum measurement {
	MEASURE_ALL,
	MEASURE_LINKS,	 /* for the plan, before the data is uploaded */
	MEASURE_COMPUTE, /* the rest of MEASURE_ALL */
	MEASURE_UPLOAD	 /* the links, only to route the upload */
};

/* Copies the hosts, with one slot each unless the network is emulated: all of its hosts are then
 * slots of this machine. Their other fields are borrowed. */
static struct hosts hosts_to_probe(const struct acquire_env *env)
{
	const struct hosts *hosts = env->network.hosts;
	struct hosts copy = { .entries = xcalloc(hosts->count, sizeof(*copy.entries)),
			      .count = hosts->count };

	for (size_t i = 0; i < hosts->count; i++) {
		copy.entries[i] = hosts->entries[i];
		if (!env->load->job.params.emulate)
			copy.entries[i].slots = 1;
	}
	return copy;
}

/* True if training can follow a probe that ended this way. Workers that could not even start and
 * connect would fail in the same way again. */
static bool allows_training(const struct probe_launch *probe, enum measurement what,
			    enum supervise_end end)
{
	bool began = probe->report.why || probe->report.has_links;

	if (end == SUPERVISE_LOST && probe->elastic)
		return false;
	if (what == MEASURE_UPLOAD)
		return end != SUPERVISE_ABORTED;
	return end == SUPERVISE_DONE ||
	       (began && (end == SUPERVISE_FAILED || end == SUPERVISE_LOST));
}

static int take_links(struct train_plan *plan, const struct acquire_env *env,
		      struct survey_report *report, enum measurement what, struct error *err)
{
	struct links *measured = report->has_links ? &report->links : NULL;
	struct links *links = &plan->rank_plan.links;

	env->load->outline = TAKE(report->outline);
	if (what == MEASURE_ALL || what == MEASURE_LINKS)
		return network_measured(&plan->rank_plan, &env->network, measured, err);
	if (measured && what == MEASURE_UPLOAD) {
		links_copy(&plan->wiring, measured);
	} else if (measured) {
		links->compute_s = TAKE(measured->compute_s);
		memcpy(links->machines, measured->machines,
		       links->hosts * sizeof(*links->machines));
	}
	return 0;
}

/* Launches the probe, and takes its results if training can follow. */
static enum supervise_end run_probe(struct train_plan *plan, const struct acquire_env *env,
				    struct probe_launch *probe, enum measurement what,
				    struct error *err)
{
	enum supervise_end end = probe_launch(probe, err);

	if (end != SUPERVISE_DONE) {
		probe->report.links.incomplete = true;
		host_sessions_release(env->sessions); /* the launch has closed them */
	}
	if (!allows_training(probe, what, end)) {
		buf_addf(env->report, "%s", buf_text(&probe->failures));
		return end;
	}
	if (take_links(plan, env, &probe->report, what, err) < 0)
		return SUPERVISE_FAILED;
	if (end != SUPERVISE_DONE)
		log_warn("measuring the links failed: %s; continuing with the results so far",
			 err->text);
	else if (what != MEASURE_COMPUTE)
		log_info("measured the links between %zu hosts in %.1f s",
			 what == MEASURE_UPLOAD ? probe->hosts->count : plan->rank_plan.links.hosts,
			 probe->report.done_s);
	return SUPERVISE_DONE;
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

static struct survey_params choose_params(const struct acquire_env *env, enum measurement what)
{
	struct survey_params params = { .precision = PRECISION,
					.compute_only = what == MEASURE_COMPUTE };

	if (what == MEASURE_UPLOAD) {
		params.seconds = fmin((double)provision_data_bytes(env->files) / SLOW_BYTES_S,
				      UPLOAD_PROBE_S);
	} else {
		params.seconds = env->load->job.plan.probe_s;
		params.adaptive = !settings_find(&env->load->given, "plan.probe_seconds");
	}
	return params;
}

/* Borrows everything from `files`. */
static struct provision_files binary_of(const struct provision_files *files)
{
	return (struct provision_files){ .entries = files->entries,
					 .count = 1,
					 .programs = files->programs,
					 .ports = files->ports,
					 .variables = files->variables,
					 .open = files->open,
					 .open_arg = files->open_arg };
}

static enum supervise_end measure(struct train_plan *plan, const struct acquire_env *env,
				  enum measurement what, struct error *err)
{
	const struct train_flags *flags = env->flags;
	const struct job *job = &env->load->job;
	struct hosts hosts = hosts_to_probe(env);
	SCOPED_FREE size_t *slots = xcalloc(hosts_slots(&hosts), sizeof(*slots));
	SCOPED_BUF struct buf recipe = { 0 };
	struct provision_files binary = binary_of(env->files);
	bool uploads = what == MEASURE_ALL || what == MEASURE_COMPUTE;
	struct probe_launch probe = {
		.hosts = &hosts,
		.files = uploads ? env->files : &binary,
		.sessions = env->sessions->count ? env->sessions : NULL,
		.binary_only = !uploads,
		.threads = PART_AS(&job->transport, struct transport)->threads,
		.fanout = flags->fanout,
		.params = choose_params(env, what),
		.is_brief = what == MEASURE_UPLOAD,
		.live = !flags->common.quiet && !flags->common.verbose &&
			terminal_rewrites(STDERR_FILENO),
		.quiet = flags->common.quiet,
		.slots = uploads ? slots : NULL,
		.server = env->server,
		.elastic = env->elastic,
	};
	enum supervise_end end;

	for (size_t i = 0; i < hosts_slots(&hosts); i++)
		slots[i] = job->params.emulate ? 1 : env->network.hosts->entries[i].slots;
	if (job_kind(job)->synchronises)
		print_recipe(&env->load->resolved, &recipe);
	else
		buf_addf(&recipe, "%s  port: '%s'\n", probe_recipe, job->params.port);
	probe.recipe = buf_text(&recipe);
	end = run_probe(plan, env, &probe, what, err);
	probe_launch_release(&probe);
	free(hosts.entries);
	return end;
}

/* A launched program has no plan section. */
static bool links_are(const struct acquire_env *env, const char *source)
{
	const char *links = env->load->job.plan.links;

	return strcmp(links ? links : "auto", source) == 0;
}

/* Between two hosts there is only one route. */
static bool needs_route(const struct acquire_env *env, uint64_t least_bytes)
{
	return env->network.hosts->count > 2 && hosts_remote(env->network.hosts) && !env->begun &&
	       provision_data_bytes(env->files) >= least_bytes;
}

/* A ring sends each byte about twice. A run of unknown length, such as a script's, does not wait.
 */
static bool repays_probe(const struct acquire_env *env)
{
	const struct job *job = &env->load->job;
	struct workload_env input = { .load = env->load,
				      .world = (int)hosts_slots(env->network.hosts),
				      .small_data = env->small_data };
	SCOPED(workload_release) struct workload workload = workload_new(&input);
	double step_s, total_s;

	if (env->begun || env->network.hosts->count < 3)
		return false;
	if (!job_only_sums(job) || !workload_outline(&workload, job))
		return false;
	step_s = 2 * workload.plan.bytes / FAST_BYTES_S;
	total_s = step_s * ((double)env->load->steps - (double)env->start_step);
	if (job->params.seconds > 0)
		total_s = fmin(total_s, job->params.seconds);
	return step_s >= NOTICEABLE_S && total_s >= REPAYMENT * job->plan.probe_s;
}

bool network_reuse(struct train_plan *plan, const struct acquire_env *env)
{
	struct rank_plan *ranks = &plan->rank_plan;
	double age_s;

	if (plan->source != NETWORK_PROBE)
		return false;
	if (env->network.routes && env->network.routes->has_changed)
		links_release(&plan->known);
	if (env->elastic && plan->known.hosts > 0 && !plan->known.incomplete &&
	    network_select(ranks, &env->network, &plan->known, IGNORE_ERROR) == 0) {
		plan->source = NETWORK_FILE;
		return true;
	}
	free(TAKE(ranks->host_of));
	if (!links_are(env, "auto"))
		return false;
	age_s = network_cached(&ranks->links, env->network.hosts, env->network.routes,
			       plan->is_optional ? NETWORK_LAST_PROBE : NETWORK_FRESH_PROBE);
	if (age_s < 0 && plan->is_optional && !repays_probe(env))
		plan->source = NETWORK_NONE;
	if (age_s < 0)
		return plan->source == NETWORK_NONE;
	if (plan->is_optional) /* the order of a sum does not depend on the compute times */
		plan->source = NETWORK_FILE;
	ranks->host_of = rank_plan_host_of(env->network.hosts);
	network_log_reuse(age_s);
	return true;
}

/* Measures the links, unless they are reused, and the time of a step on each host. Timing the model
 * would start a command, which must run only once. */
static enum supervise_end probe_for_plan(struct train_plan *plan, const struct acquire_env *env,
					 bool has_links, struct error *err)
{
	bool times = job_kind(&env->load->job)->model_is_known;
	enum supervise_end end = SUPERVISE_DONE;

	if (!has_links && times && !needs_route(env, DEFERRED_BYTES))
		return measure(plan, env, MEASURE_ALL, err);
	if (!has_links)
		end = measure(plan, env, MEASURE_LINKS, err);
	return end == SUPERVISE_DONE && times ? measure(plan, env, MEASURE_COMPUTE, err) : end;
}

/* An optional plan uses the result too. */
static enum supervise_end probe_for_upload(struct train_plan *plan, const struct acquire_env *env,
					   struct error *err)
{
	const struct hosts *hosts = env->network.hosts;
	enum supervise_end end;
	double age_s = -1;

	env->files->links = &plan->wiring;
	links_release(&plan->wiring);
	if (links_are(env, "auto"))
		age_s = network_cached(&plan->wiring, hosts, env->network.routes,
				       NETWORK_LAST_RATES);
	if (age_s >= 0)
		network_log_reuse(age_s);
	if (age_s >= 0 || !needs_route(env, LARGE_BYTES) ||
	    provision_count_lacking(hosts, env->files, env->flags->fanout) < 2)
		return SUPERVISE_DONE;
	end = measure(plan, env, MEASURE_UPLOAD, err);
	if (!plan->is_optional || plan->restored || !plan->wiring.hosts || plan->wiring.incomplete)
		return end;
	plan->source = NETWORK_FILE;
	return network_measured(&plan->rank_plan, &env->network, &plan->wiring, err) < 0
		       ? SUPERVISE_FAILED
		       : end;
}

enum supervise_end network_acquire(struct train_plan *plan, const struct acquire_env *env,
				   struct error *err)
{
	bool is_reused = network_reuse(plan, env);

	if (plan->source == NETWORK_PROBE)
		return probe_for_plan(plan, env, is_reused, err);
	if (needs_route(env, DEFERRED_BYTES) && !links_are(env, "none") &&
	    !links_have_any_rate(&plan->rank_plan.links))
		return probe_for_upload(plan, env, err);
	return SUPERVISE_DONE;
}
