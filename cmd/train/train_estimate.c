/* The choices of `auto` that are made before the launch. */
#include "cmd/train/train_estimate.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/recipe/job_load.h"
#include "cmd/train/elastic.h"
#include "cmd/train/train.h"
#include "cmd/train/train_inputs.h"
#include "lib/base/memory.h"
#include "lib/elastic/members.h"
#include "lib/plan/choice_search.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_private.h"

#define FAST_FLOPS    200e9 /* of a CPU, for a lower bound of the compute time */
#define MOST_FLOPS    2e9   /* of a step that can be timed within a second */
#define MOST_BYTES    64e6  /* likewise, of its parameters */
#define REMOTE_FACTOR 2.0   /* other hosts may be this much slower than this machine */
#define SEARCH_S      0.2

/* Builds the model for the share of one of `ranks` ranks, without activations; NULL: unknown. */
static struct model *outline_model(const struct job_load *load, size_t ranks)
{
	struct model_env env = load->model_env;
	struct model *model = NULL;
	struct error ignored; /* training reports it */

	job_set_batch(&load->job, (load->job.params.batch + ranks - 1) / ranks, &env);
	if (env.plan_only)
		job_model_new(&model, &load->job, &env, &ignored);
	return model;
}

/* Reads the shape of the samples, unless that would delay the start. */
static void describe_data(struct train *train)
{
	struct model *model = NULL;
	struct error ignored; /* training reports it */

	if (!train->load->model_env.plan_only && train->load->job.data.entry &&
	    train_inputs_are_small(train))
		job_load_build(train->load, hosts_slots(&train->hosts), &model, &ignored);
	model_free(model);
}

/* Assumes that the hosts have as much memory as this machine. If their workers fail nevertheless,
 * the run returns to its former hosts. */
static bool has_memory(const struct train *train, size_t ranks)
{
	const struct job_load *load = train->load;
	struct memory_env env = { .position.count = { ranks, 1, 1 },
				  .elastic = train->elastic != NULL };
	struct job_memory memory;
	struct error ignored;
	size_t slots = 1;

	if (!load->model_env.plan_only ||
	    job_memory_at(&memory, &load->job, &load->model_env, &env, &ignored) < 0)
		return true;
	for (size_t i = 0; i < train->hosts.count; i++)
		slots = train->hosts.entries[i].slots > slots ? train->hosts.entries[i].slots
							      : slots;
	return (double)(slots < ranks ? slots : ranks) * memory.host + memory.frozen <=
	       (double)limit_memory().bytes / 2;
}

int train_estimate_fewest(const struct train *train)
{
	size_t world = hosts_slots(&train->hosts), fewest;
	struct choice_env env = { 0 };

	job_choice_inputs(&train->load->job, 0, &env);
	if (env.fewest == 0 || train->adaptive.stays || train->adaptive.replay.count)
		return 0;
	fewest = (size_t)env.fewest;
	if (train->elastic && elastic_members(train->elastic)->least > fewest)
		fewest = elastic_members(train->elastic)->least;
	while (fewest < world && !has_memory(train, fewest))
		fewest++;
	return fewest < world ? (int)fewest : 0;
}

static bool has_times(const struct links *links)
{
	for (size_t host = 0; links->compute_s && host < links->hosts; host++)
		if (!(links->compute_s[host] > 0))
			return false;
	return links->compute_s;
}

/* Searches with `step_s` (NAN: the compute times of the links) plus the injected delays. An
 * estimate from this machine justifies only a single host; other choices wait for real steps. */
static bool search(const struct train *train, struct choice_env env, double step_s,
		   struct choice *out)
{
	struct plan_env timed = {
		.links = env.links, .host_of = env.host_of, .world = env.world, .compute_s = step_s
	};
	struct job job = train->load->job;
	struct choices found;
	const struct choice *best;
	double *compute_s;
	bool fewer;

	job.fault = train_subset_faults(train);
	env.compute_s = compute_s = calibrate_ranks(&timed, &job);
	choice_search(&found, &env);
	best = &found.entries[0];
	fewer = best->keeps && (isnan(step_s) || best->step_s == best->single_s);
	if (fewer && out)
		choice_copy(out, best);
	choices_release(&found);
	fault_release(&job.fault);
	free(compute_s);
	return fewer;
}

bool train_estimate_hosts(struct train *train, struct choice *out)
{
	const struct job_load *load = train->load;
	const struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct choice_env env = { .links = &rank_plan->links,
				  .host_of = rank_plan->host_of,
				  .world = rank_plan->world };
	size_t samples;
	struct model *model;
	double flops, step_s;

	if (!links_have_all_rates(env.links) || train_estimate_fewest(train) == 0)
		return false;
	describe_data(train);
	model = outline_model(load, (size_t)env.world);
	if (!model)
		return false;
	samples = (load->job.params.batch + (size_t)env.world - 1) / (size_t)env.world;
	flops = model_flops(model) * (double)samples;
	job_choice_steps(&load->job, load->steps, load->epoch_steps, &env);
	job_choice_model(&load->job, model, &env);
	model_free(model);
	env.fewest = train_estimate_fewest(train);
	if (has_times(env.links))
		return search(train, env, NAN, out);
	if (flops > MOST_FLOPS || env.bytes > MOST_BYTES ||
	    !search(train, env, flops / FAST_FLOPS, NULL))
		return false;
	step_s = calibrate_passes(&load->job, &load->model_env, samples);
	return !isnan(step_s) &&
	       search(train, env, step_s * (hosts_remote(&train->hosts) ? REMOTE_FACTOR : 1), out);
}

/* Reads the recipe with qsgd. Release `job` even after an error. */
static int parse_quantised(struct job *job, const struct settings *resolved, struct error *err)
{
	struct settings recipe = settings_clone(resolved);
	struct buf text = { 0 };
	int status;

	setting_replace(settings_find(&recipe, "compress.scheme"), "qsgd");
	settings_print(&recipe, &text);
	status = job_parse(job, buf_text(&text), err);
	settings_release(&recipe);
	buf_release(&text);
	return status;
}

/* Returns the planner's comparison, or NULL if the links or the model are unknown. */
static char *compare(struct train *train, const struct job *quantised,
		     const struct rank_plan *network, bool *helps)
{
	struct plan_env env = { .links = &network->links,
				.host_of = network->host_of,
				.world = network->world,
				.search_s = SEARCH_S };
	const struct plan *dense, *compressed;
	struct plan_list list = { 0 };
	struct model *model;
	struct error ignored;
	char *verdict = NULL;

	if (!links_have_all_rates(env.links))
		return NULL;
	describe_data(train);
	model = outline_model(train->load, (size_t)env.world);
	if (!model)
		return NULL;
	model = job_shared_part(quantised, model);
	job_plan_inputs(quantised, model, &env);
	calibrate_buckets(&env, quantised, model);
	calibrate_codec(&env.codec, quantised, model, train->load->steps, 1);
	model_free(model);
	if (plan_build(&list, &env, &ignored) < 0)
		return NULL;
	dense = plan_first(&list, false);
	compressed = plan_first(&list, true);
	if (dense && compressed) {
		*helps = compressed->step_s < dense->step_s;
		verdict = plan_compression("qsgd", dense, compressed, *helps);
	}
	plan_list_release(&list);
	return verdict;
}

void train_estimate_scheme(struct train *train)
{
	const struct job *job = &train->load->job;
	struct rank_plan network = { 0 };
	struct job quantised = { 0 };
	struct error err;
	bool helps = false;
	char *why;

	if (!job_chooses_scheme(job) || job_adapts(job))
		return;
	train_auto_network(train, &network, &err); /* without links, there is no comparison */
	if (network.world &&
	    train->plan.rank_plan.links.hosts == network.links.hosts) { /* they may be measured */
		links_release(&network.links);
		links_copy(&network.links, &train->plan.rank_plan.links);
	}
	if (network.world == 0) {
		why = xstrdup("all ranks are on one host");
	} else if (parse_quantised(&quantised, &train->load->resolved, &err) < 0) {
		why = xasprintf("sync.strategy %s cannot use qsgd", job->sync.entry->name);
	} else {
		helps = true;
		why = compare(train, &quantised, &network, &helps);
	}
	log_info("auto: compress.scheme is %s: %s", helps ? "qsgd" : "none",
		 why ? why : "the ranks are on several hosts");
	job_load_set(train->load, "compress.scheme", helps ? "qsgd" : "none");
	rank_plan_release(&network);
	job_release(&quantised);
	free(why);
}
