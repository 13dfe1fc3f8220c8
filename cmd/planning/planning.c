/* Calls the planners of lib/plan, and explains and records their choices. */
#include "cmd/planning/planning.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/planning/workload.h"
#include "cmd/recipe/job_aggregation.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/system/log.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_plan.h"
#include "runtime/job/job_read.h"
#include "runtime/sync/auto.h"

#define FAST_FLOPS	200e9 /* of a CPU, for a lower bound of the compute time */
#define MOST_FLOPS	2e9   /* of a step that can be timed within a second */
#define MOST_BYTES	64e6  /* likewise, of its parameters */
#define REMOTE_FACTOR	2.0   /* other hosts may be this much slower than this machine */
#define SEARCH_S	2.0
#define SCHEME_SEARCH_S 0.2

enum { CANDIDATES_KEPT = 20 };

/* Adds the computation on this machine to the predictions. The plans are ranked before, so that
 * timing cannot change the result of a run on a given emulated network. */
static void add_emulated_compute(const struct workload *workload, struct plan_list *list)
{
	const struct job *job = workload->job;
	struct plan_env measured = workload->plan;
	size_t world = (size_t)measured.world;
	struct error ignored; /* training reports it */

	if (measured.links->compute_s || !job->data.entry || workload->env.is_part ||
	    calibrate_blocks_gpu(job) ||
	    calibrate_job(job, world, world, &measured.compute_s, &ignored) < 0)
		return;
	measured.compute_s *= calibrate_crowding(world);
	measured.bsp_overlap = plan_bsp_overlap(measured.bytes, measured.bucket_bytes);
	workload_add_faults(workload, &measured);
	for (size_t i = 0; i < list->count; i++)
		plan_set_compute(&list->plans[i], &measured);
}

/* plan.json: the chosen plan in full, and the key metrics of the other candidates. */
static struct json *record_of(const struct plan_list *list, const struct plan *chosen,
			      const char *why)
{
	struct json *record = plan_json(chosen), *others = json_array_new();

	for (size_t i = 0; i < list->count && i < CANDIDATES_KEPT; i++) {
		const struct plan *plan = &list->plans[i];
		struct json *json = json_add_object(others, NULL);

		json_add_text(json, "name", plan->name);
		json_add_real(json, "step_s", plan->step_s);
		json_add_text(json, "bottleneck", plan->bottleneck);
	}
	json_add_text(record, "why", why);
	json_add(record, "candidates", others);
	return record;
}

bool planning_predicts(const struct plan *plan, const struct job *job)
{
	const struct sync_strategy *strategy = job_strategy(job);

	if (plan->kind == PLAN_DS_SYNC)
		return strategy->chosen_by_plan ||
		       (strategy->planning.wants_plan &&
			strategy->planning.wants_plan(job->sync.params));
	return strategy->only_sums || strategy->chosen_by_plan;
}

static char *reason(const struct plan_list *list, const struct plan *chosen, const struct job *job)
{
	const struct plan *ring = plan_best_ring(list);
	SCOPED_FREE char *label = plan_label(chosen->name), *ring_label = plan_label(ring->name);
	struct buf text = { 0 };

	if (job_aggregation(job).mode != AGGREGATION_ALLREDUCE)
		return xstrdup("the aggregation is chosen from the links");
	if (job_has_layout(job))
		return xasprintf("%s between the replicas", label);
	if (!planning_predicts(chosen, job))
		return xasprintf("%s, step time not predicted", job->sync.entry->name);
	if (isnan(chosen->step_s))
		return xasprintf("%s, step time not predicted", label);
	buf_addf(&text, "%s, predicted %.3g s%s per step", label, chosen->step_s,
		 job_kind(job)->model_is_known ? "" : " of communication");
	if (chosen->factor >= CHOICE_FREE)
		buf_addf(&text, ", expect about %.0f %% more steps than bsp for the same loss",
			 100 * (chosen->factor - 1));
	if (ring != chosen)
		buf_addf(&text, "; %s: %.3g s", ring_label, ring->step_s);
	return buf_take(&text);
}

bool planning_is_optional(const struct job *job)
{
	return job_prefers_plan(job) && !job_wants_plan(job) &&
	       strcmp(job->plan.links, "auto") == 0;
}

/* Takes ownership of `why`. */
static void set_why(struct planning *out, char *why)
{
	free(out->why);
	out->why = why;
}

void planning_skip(struct planning *out, struct job_load *load, const char *why)
{
	const struct job *job = &load->job;

	if (!job_wants_plan(job))
		return;
	if (!job_strategy(job)->chosen_by_plan) {
		set_why(out, xasprintf("none, because %s", why));
		return;
	}
	job_load_settle(load, NULL, true);
	set_why(out,
		xasprintf("none, because %s; using sync.strategy %s", why, job->sync.entry->name));
}

void planning_record_none(struct planning *out)
{
	json_free(out->record);
	out->record = json_object_new();
	json_add_text(out->record, "kind", PLANNING_NONE);
	json_add_text(out->record, "why", out->why);
}

static int give_up(struct planning *out, struct job_load *load, const char *why)
{
	planning_skip(out, load, why);
	planning_record_none(out);
	return EXIT_DONE;
}

/* No candidate fits the recipe, which is an error if the recipe asks for a planned order. */
static int find_none(struct planning *out, const struct job *job)
{
	SCOPED_FREE char *problem = xasprintf(
		"cannot optimise the rank order for sync.strategy '%s' with sync.allreduce '%s'",
		job->sync.entry->name, coll_algorithm_names[job->sync_params.allreduce]);

	if (job->sync_params.order == SYNC_ORDER_PLANNED)
		return output_misuse("%s; set sync.order=given", problem);
	set_why(out, xasprintf("%s; keeping the given rank order", problem));
	planning_record_none(out);
	return EXIT_DONE;
}

/* Reports the plan's choice of compression, or the cost of the recipe's own choice. */
static void explain_compression(struct planning *out, const struct job *job,
				const struct plan_list *list, const struct plan *chosen)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct sync_wish wish = { &job->sync, &job->sync_params, .fastest = job_prefers_plan(job) };
	const char *scheme = job_scheme(job);
	const struct plan *dense = sync_choose(list, &wish);
	SCOPED_FREE char *costs = NULL;

	if (strategy->chosen_by_plan) {
		out->compression = plan_verdict(scheme, list);
		return;
	}
	if (!chosen->compressed || !dense ||
	    (sync_sends_deltas(strategy) && !strategy->planning.wants_plan))
		return; /* nothing to compare, or plans do not predict its steps */
	costs = plan_compression(scheme, dense, chosen, true);
	out->warns = chosen->step_s > dense->step_s;
	out->compression =
		xasprintf("%s%s", costs,
			  out->warns ? "; training is faster with compress.scheme=none, or let "
				       "--auto choose"
				     : "");
}

static int choose_from(struct planning *out, struct plan *plan, struct job_load *load,
		       const struct plan_list *list)
{
	const struct job *job = &load->job;
	const struct plan *chosen = job_choose_plan(job, list);

	if (!chosen)
		return find_none(out, job);
	json_free(out->record);
	plan_release(plan);
	plan_copy(plan, chosen);
	set_why(out, reason(list, chosen, job));
	out->record = record_of(list, chosen, out->why);
	if (!planning_predicts(chosen, job))
		json_add_text(out->record, "strategy", job->sync.entry->name);
	json_add_count(out->record, "parameters", out->count);
	if (!isnan(chosen->step_s) && !planning_is_optional(job))
		explain_compression(out, job, list, chosen);
	if (out->compression)
		json_add_text(out->record, "compression", out->compression);
	if (job_strategy(job)->chosen_by_plan)
		job_load_settle(load, chosen, chosen->compressed || !plan_first(list, true));
	return EXIT_DONE;
}

/* Without any rate, strategy auto becomes its default, and other strategies get their plan for
 * equal links, which predicts nothing. */
static int choose_unmeasured(struct planning *out, struct plan *plan, struct job_load *load,
			     struct plan_list *list)
{
	if (job_strategy(&load->job)->chosen_by_plan) {
		log_warn("no network link was measured, so the default sync strategy is used; pass "
			 "saved measurements with --links FILE, or raise plan.probe_seconds");
		return give_up(out, load, "no link was measured");
	}
	log_warn("no network link was measured, so all links are assumed to be equally fast; pass "
		 "saved measurements with --links FILE, or raise plan.probe_seconds");
	for (size_t i = 0; i < list->count; i++) {
		struct plan *candidate = &list->plans[i];

		candidate->step_s = candidate->comm_s = NAN;
		free(candidate->bottleneck);
		candidate->bottleneck = xstrdup("unknown");
	}
	return choose_from(out, plan, load, list);
}

int planning_choose(struct planning *out, struct plan *plan, struct workload *workload)
{
	struct job_load *load = workload->env.load;
	struct plan_env *env = &workload->plan;
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	struct error err;

	out->count = model_count(workload->model);
	workload_time_codec(workload);
	workload_release(workload);
	if (!job_kind(&load->job)->model_is_known && env->bytes == 0)
		return give_up(out, load, "the script has no DistributedDataParallel model");
	if (load->outline)
		job_plan_outline(load->outline, env);
	env->search_s = SEARCH_S;
	env->assumes_links = true;
	if (planning_is_optional(&load->job))
		env->consensus_period = 1; /* skips the search for groups */
	workload_add_faults(workload, env);
	if (plan_build(&list, env, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (list.unmeasured > 0 && planning_is_optional(&load->job))
		return give_up(out, load, "some links have no rate");
	if (load->job.params.emulate)
		add_emulated_compute(workload, &list);
	if (list.unmeasured > 0 && list.unmeasured == list.pairs)
		return choose_unmeasured(out, plan, load, &list);
	if (list.unmeasured > 0)
		log_warn("%zu of %zu links were not measured and are assumed to be as slow as the "
			 "slowest measured link",
			 list.unmeasured, list.pairs);
	return choose_from(out, plan, load, &list);
}

void planning_release(struct planning *planning)
{
	json_free(planning->record);
	free(planning->why);
	free(planning->compression);
	*planning = (struct planning){ 0 };
}

/* Reads the recipe with qsgd. Release `job` even after an error. */
static int parse_quantised(struct job *job, const struct settings *resolved, struct error *err)
{
	SCOPED(settings_release) struct settings recipe = settings_clone(resolved);
	SCOPED_BUF struct buf text = { 0 };

	setting_replace(settings_find(&recipe, "compress.scheme"), "qsgd");
	settings_print(&recipe, &text);
	return job_parse(job, buf_text(&text), err);
}

/* Returns the planner's comparison, or NULL if the links or the model are unknown. */
static char *compare_schemes(const struct workload_env *env, const struct job *quantised,
			     bool *helps)
{
	struct workload workload = workload_new(env);
	const struct plan *dense, *compressed;
	SCOPED(plan_list_release) struct plan_list list = { 0 };

	if (!links_have_all_rates(env->links) || !workload_outline(&workload, quantised))
		return NULL;
	workload_time_codec(&workload);
	workload_release(&workload);
	workload.plan.compute_s = 0;
	workload.plan.search_s = SCHEME_SEARCH_S;
	if (plan_build(&list, &workload.plan, IGNORE_ERROR) < 0)
		return NULL;
	dense = plan_first(&list, false);
	compressed = plan_first(&list, true);
	if (!dense || !compressed)
		return NULL;
	*helps = compressed->step_s < dense->step_s;
	return plan_compression("qsgd", dense, compressed, *helps);
}

void planning_choose_scheme(const struct workload_env *env)
{
	SCOPED_FREE char *why = NULL;
	SCOPED(job_release) struct job quantised = { 0 };
	bool helps = false;

	if (env->world == 0) {
		why = xstrdup("all ranks are on one host");
	} else if (parse_quantised(&quantised, &env->load->resolved, IGNORE_ERROR) < 0) {
		why = xasprintf("sync.strategy %s cannot use qsgd",
				env->load->job.sync.entry->name);
	} else {
		helps = true;
		why = compare_schemes(env, &quantised, &helps);
	}
	log_info("auto: compress.scheme is %s: %s", helps ? "qsgd" : "none",
		 why ? why : "the ranks are on several hosts");
	job_load_set(env->load, "compress.scheme", helps ? "qsgd" : "none");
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
static bool find_fewer(struct choice *out, const struct workload *workload, double step_s)
{
	SCOPED_FREE double *rank_s = workload_rank_seconds(workload, step_s);
	struct choice_env env = workload->choice;
	SCOPED(choices_release) struct choices found = { 0 };
	const struct choice *best;
	bool fewer;

	env.compute_s = rank_s;
	choice_search(&found, &env);
	best = &found.entries[0];
	fewer = best->keeps && (isnan(step_s) || best->step_s == best->single_s);
	if (fewer && out)
		choice_copy(out, best);
	return fewer;
}

bool planning_choose_hosts(struct choice *out, struct workload *workload, int fewest, bool remote)
{
	size_t samples = workload_samples(workload);
	double flops = model_flops(workload->model) * (double)samples, step_s;

	workload->choice.fewest = fewest;
	if (has_times(workload->env.links))
		return find_fewer(out, workload, NAN);
	if (flops > MOST_FLOPS || workload->choice.bytes > MOST_BYTES ||
	    !find_fewer(NULL, workload, flops / FAST_FLOPS))
		return false;
	step_s = calibrate_passes(workload->job, &workload->env.load->model_env, samples);
	return !isnan(step_s) && find_fewer(out, workload, step_s * (remote ? REMOTE_FACTOR : 1));
}

static struct aggregation_env rounds_of(const struct workload_env *env, double bytes)
{
	struct aggregation_env rounds = job_aggregation(&env->load->job);

	rounds.links = env->links;
	rounds.host_of = env->host_of;
	rounds.world = env->world;
	rounds.bytes = bytes;
	return rounds;
}

char *planning_explain_aggregation(const struct workload_env *env, const struct plan *plan,
				   size_t count)
{
	struct aggregation_env rounds = rounds_of(env, (double)(count * sizeof(float)));
	SCOPED(aggregation_release) struct aggregation chosen = { 0 };
	struct error ignored; /* the ranks report it */

	rounds.plan = plan;
	if (rounds.mode == AGGREGATION_ALLREDUCE || count == 0 ||
	    aggregation_choose(&chosen, &rounds, &ignored) < 0)
		return NULL;
	return aggregation_explain(&chosen, &rounds);
}

int planning_survey(struct planning_survey *out, struct workload *workload, const double *rank_s)
{
	const struct plan_env *env = &workload->plan;
	struct error err;

	if (workload->job && !job_chooses_scheme(workload->job))
		workload_time_codec(workload);
	if (plan_build(&out->list, env, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	out->rounds = rounds_of(&workload->env, env->bytes);
	if (out->rounds.mode != AGGREGATION_ALLREDUCE) {
		out->rounds.plan = job_choose_plan(workload->job, &out->list);
		if (aggregation_choose(&out->aggregation, &out->rounds, &err) < 0)
			return output_failure(EXIT_USAGE, &err);
	}
	out->advice = plan_advice(env, &out->list.plans[0]);
	out->verdict = plan_verdict(env->scheme, &out->list);
	if (!rank_s)
		return EXIT_DONE;
	workload->choice.compute_s = rank_s;
	workload->choice.bytes = env->bytes;
	if (env->links->hosts == 1) /* such a run is plain bsp */
		workload->choice.most = CHOICE_EXACT;
	choice_search(&out->choices, &workload->choice);
	return EXIT_DONE;
}

void planning_survey_release(struct planning_survey *survey)
{
	free(survey->advice);
	free(survey->verdict);
	choices_release(&survey->choices);
	plan_list_release(&survey->list);
	aggregation_release(&survey->aggregation);
}
