/* Chooses the communication plan before workers train. */
#include "cmd/train/train_plan.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/recipe/job_aggregation.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/auto/train_replay.h"
#include "cmd/train/train.h"
#include "cmd/train/train_census.h"
#include "cmd/train/train_estimate.h"
#include "cmd/train/train_links.h"
#include "cmd/train/train_probe.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_private.h"
#include "runtime/sync/auto.h"

static const char no_plan[] = "none"; /* kind in plan.json if no plan fits the recipe */

enum { CANDIDATES_KEPT = 20, SEARCH_S = 2 };

static bool is_chosen_by_plan(const struct job *job)
{
	return job_strategy(job)->chosen_by_plan;
}

int train_plan_prepare(struct train *train, struct error *err)
{
	if (job_adapts(&train->load->job))
		return !train->load->recorded && train_replay_check(train, err) < 0
			       ? -1
			       : train_auto_network(train, &train->plan.rank_plan, err);
	train->plan.source = train_links_source(train);
	return train->plan.source == TRAIN_LINKS_FILE ? train_links_read(train, err) : 0;
}

/* Number of ranks that share this machine's CPUs; those of other hosts are unknown. */
static size_t ranks_here(const struct train *train)
{
	size_t most = 1;

	if (train->load->job.params.emulate)
		return hosts_slots(&train->hosts);
	for (size_t i = 0; i < train->hosts.count; i++) {
		const struct host *host = &train->hosts.entries[i];

		if (host->local && host->slots > most)
			most = host->slots;
	}
	return most;
}

/* Only a script knows its optimizer, and whether its gradients can be summed. */
static void ask_script(const char *outline, struct plan_env *env)
{
	struct error ignored; /* the outline has been checked */
	struct json *json = json_parse(outline, strlen(outline), &ignored);

	env->adam = json_size(json_get(json, "momentum")) == 0;
	env->islands &= !json_get_text(json_get(json, "obstacles"), "gradients");
	json_free(json);
}

/* Takes the size of the shared parameters and the compressor from the job. */
static int ask_job(struct train *train, struct plan_env *env)
{
	const struct job *job = &train->load->job;
	struct model *model;
	struct error err;

	if (train->layout.record
		    ? job_mesh_slowest_part(&model, train->load, train->layout.record, &err) < 0
		    : job_load_build(train->load, hosts_slots(&train->hosts), &model, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (!model)
		return EXIT_USAGE; /* reported with the recipe's other problems */
	model = job_shared_part(job, model);
	job_plan_inputs(job, model, env);
	if (train->load->outline)
		ask_script(train->load->outline, env);
	train->plan.count = model_count(model);
	calibrate_buckets(env, job, model);
	calibrate_codec(&env->codec, job, model, train->load->steps, ranks_here(train));
	model_free(model);
	return 0;
}

static void add_faults(const struct train *train, struct plan_env *env)
{
	struct job job = train->load->job;

	job.fault = train_subset_faults(train);
	calibrate_faults(env, &job);
	fault_release(&job.fault);
}

/* Adds the computation on this machine to the predictions. The plans are ranked before, so that
 * timing cannot change the result of a run on a given emulated network. */
static void add_emulated_compute(const struct train *train, const struct plan_env *env,
				 struct plan_list *list)
{
	const struct job *job = &train->load->job;
	size_t world = (size_t)env->world;
	struct plan_env measured = *env;
	struct error ignored; /* training reports it */

	if (env->links->compute_s || !job->data.entry || train->layout.record ||
	    calibrate_blocks_gpu(job) ||
	    calibrate_job(job, world, world, &measured.compute_s, &ignored) < 0)
		return;
	measured.compute_s *= calibrate_crowding(world);
	measured.bsp_overlap = plan_bsp_overlap(env->bytes, env->bucket_bytes);
	add_faults(train, &measured);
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
		struct json *json = json_object_new();

		json_add_text(json, "name", plan->name);
		json_add_real(json, "step_s", plan->step_s);
		json_add_text(json, "bottleneck", plan->bottleneck);
		json_add(others, NULL, json);
	}
	json_add_text(record, "why", why);
	json_add(record, "candidates", others);
	return record;
}

/* The best plan of another kind; NULL: none. */
static const struct plan *rival_of(const struct plan_list *list, const struct plan *chosen)
{
	for (size_t i = 0; i < list->count; i++)
		if (list->plans[i].kind != chosen->kind)
			return &list->plans[i];
	return NULL;
}

/* Other strategies take only the links or the order of ranks from a plan. */
static bool predicts(const struct plan *plan, const struct job *job)
{
	const struct sync_strategy *strategy = job_strategy(job);

	if (plan->kind == PLAN_DS_SYNC)
		return strategy->planning.wants_plan || strategy->chosen_by_plan;
	return strategy->only_sums || strategy->chosen_by_plan;
}

static char *reason(const struct plan_list *list, const struct plan *chosen, const struct job *job)
{
	const struct plan *rival = rival_of(list, chosen);
	struct buf text = { 0 };

	if (job_aggregation(job).mode != AGGREGATION_ALLREDUCE)
		return xstrdup("the aggregation is chosen from the links");
	plan_label_add(&text, chosen->name);
	if (job_has_layout(job)) {
		buf_addf(&text, " between the replicas");
		return buf_take(&text);
	}
	if (isnan(chosen->step_s) || !predicts(chosen, job)) {
		buf_addf(&text, ", step time not predicted");
		return buf_take(&text);
	}
	buf_addf(&text, ", predicted %.3g s%s per step, bottleneck %s", chosen->step_s,
		 job_adopts(job) ? " of communication" : "", chosen->bottleneck);
	if (chosen->factor >= CHOICE_FREE)
		buf_addf(&text, ", expect about %.0f %% more steps than bsp for the same loss",
			 100 * (chosen->factor - 1));
	if (rival) {
		buf_addf(&text, "; ");
		plan_label_add(&text, rival->name);
		buf_addf(&text, ": %.3g s", rival->step_s);
	}
	return buf_take(&text);
}

/* Continues without a plan: ranks keep their order, and strategy auto becomes its default. */
static int continue_unplanned(struct train *train, const char *why)
{
	struct job *job = &train->load->job;

	if (!job_wants_plan(job))
		return EXIT_DONE;
	if (is_chosen_by_plan(job)) {
		job_load_settle(train->load, NULL, true);
		train->plan.why = xasprintf("none, because %s; using sync.strategy %s", why,
					    job->sync.entry->name);
	} else {
		train->plan.why = xasprintf("none, because %s", why);
	}
	return EXIT_DONE;
}

/* Records that there is no plan, so that a resumed run does not look for one. */
static void record_none(struct train_plan *plan)
{
	plan->record = json_object_new();
	json_add_text(plan->record, "kind", no_plan);
	json_add_text(plan->record, "why", plan->why);
}

static int give_up_plan(struct train *train, const char *why)
{
	int status = continue_unplanned(train, why);

	record_none(&train->plan);
	return status;
}

/* No candidate fits the recipe, which is an error if the recipe asks for a planned order. */
static int find_none(struct train *train)
{
	const struct job *job = &train->load->job;
	struct train_plan *plan = &train->plan;
	const char *strategy = job->sync.entry->name;
	const char *sums = coll_algorithm_names[job->sync_params.allreduce];
	struct error err;

	if (job->sync_params.order == SYNC_ORDER_PLANNED) {
		error_set(&err,
			  "cannot optimise the rank order for sync.strategy '%s' with "
			  "sync.allreduce '%s'; set sync.order=given",
			  strategy, sums);
		return output_failure(EXIT_USAGE, &err);
	}
	plan->why = xasprintf("cannot optimise the rank order for sync.strategy '%s' with "
			      "sync.allreduce '%s'; keeping the given rank order",
			      strategy, sums);
	record_none(plan);
	return EXIT_DONE;
}

/* Reports the plan's choice of compression, or the cost of the recipe's own choice. */
static void judge_compression(struct train_plan *plan, const struct job *job,
			      const struct plan_list *list, const struct plan *chosen)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct sync_wish wish = { &job->sync, &job->sync_params, false };
	const char *scheme = job_scheme(job);
	const struct plan *dense = sync_choose(list, &wish);
	char *costs;

	if (is_chosen_by_plan(job)) {
		plan->compression = plan_verdict(scheme, list);
		return;
	}
	if (!chosen->compressed || !dense ||
	    (sync_sends_deltas(strategy) && !strategy->planning.wants_plan))
		return; /* nothing to compare, or plans do not predict its steps */
	costs = plan_compression(scheme, dense, chosen, true);
	plan->warns = chosen->step_s > dense->step_s;
	plan->compression =
		xasprintf("%s%s", costs,
			  plan->warns ? "; training is faster with compress.scheme=none, or let "
					"sync.strategy=auto choose"
				      : "");
	free(costs);
}

static int choose_from(struct train *train, const struct plan_list *list)
{
	struct train_plan *plan = &train->plan;
	struct job *job = &train->load->job;
	const struct plan *chosen = job_choose_plan(job, list);

	if (!chosen)
		return find_none(train);
	plan->rank_plan.world = train_layout_world(train);
	plan_copy(&plan->rank_plan.plan, chosen);
	plan->why = reason(list, chosen, job);
	plan->record = record_of(list, chosen, plan->why);
	json_add_count(plan->record, "parameters", plan->count);
	if (!isnan(chosen->step_s))
		judge_compression(plan, job, list, chosen);
	if (plan->compression)
		json_add_text(plan->record, "compression", plan->compression);
	if (is_chosen_by_plan(job))
		job_load_settle(train->load, chosen, chosen->compressed || !plan_first(list, true));
	return EXIT_DONE;
}

/* Without any rate, strategy auto becomes its default, and other strategies get their plan for
 * equal links, which predicts nothing. */
static int choose_unmeasured(struct train *train, struct plan_list *list)
{
	if (is_chosen_by_plan(&train->load->job)) {
		log_warn("no network link was measured, so the default sync strategy is used; pass "
			 "saved measurements with --links FILE, or raise plan.probe_seconds");
		return give_up_plan(train, "no link was measured");
	}
	log_warn("no network link was measured, so all links are assumed to be equally fast; pass "
		 "saved measurements with --links FILE, or raise plan.probe_seconds");
	for (size_t i = 0; i < list->count; i++) {
		struct plan *plan = &list->plans[i];

		plan->step_s = plan->comm_s = NAN;
		free(plan->bottleneck);
		plan->bottleneck = xstrdup("unknown");
	}
	return choose_from(train, list);
}

static int choose(struct train *train, struct plan_list *list)
{
	if (list->unmeasured > 0 && list->unmeasured == list->pairs)
		return choose_unmeasured(train, list);
	if (list->unmeasured > 0)
		log_warn("%zu of %zu links were not measured and are assumed to be as slow as the "
			 "slowest measured link",
			 list->unmeasured, list->pairs);
	return choose_from(train, list);
}

static int choose_sync(struct train *train)
{
	const struct job *job = &train->load->job;
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct plan_env env = { .links = &rank_plan->links,
				.world = train_layout_world(train),
				.search_s = SEARCH_S,
				.assumes_links = true };
	struct plan_list list = { 0 };
	struct error err;
	int status;

	if (job_adapts(job))
		return EXIT_DONE;
	train_estimate_scheme(train);
	if (train->plan.source == TRAIN_LINKS_NONE)
		return continue_unplanned(train, strcmp(job->plan.links, "none") == 0
							 ? "plan.links is none"
							 : "there is only one host");
	if (train->layout.record && (env.world == 1 || !job_wants_plan(job)))
		return continue_unplanned(train, "there is only one replica");
	train_layout_replicas(train);
	train->plan.pending = job_adopts(job) && !train->load->outline;
	if (train->plan.pending)
		return EXIT_DONE;
	if (job_adopts(job)) { /* a file of links may have the times of another model */
		free(rank_plan->links.compute_s);
		rank_plan->links.compute_s = NULL;
	}
	if (train->plan.source == TRAIN_LINKS_PROBE && !job->data.entry && !train->load->outline &&
	    hosts_remote(&train->hosts)) /* the script may not run on this machine */
		return give_up_plan(train, "the script's model was not measured");
	status = ask_job(train, &env);
	if (status != 0)
		return status;
	if (job_adopts(job) && env.bytes == 0)
		return give_up_plan(train, "the script has no DistributedDataParallel model");
	env.host_of = rank_plan->host_of;
	env.compute_s = NAN;
	add_faults(train, &env);
	if (plan_build(&list, &env, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (job->params.emulate)
		add_emulated_compute(train, &env, &list);
	status = choose(train, &list);
	plan_list_release(&list);
	return status;
}

int train_plan_choose(struct train *train)
{
	struct train_plan *plan = &train->plan;
	struct error err;
	int status;

	if (train_layout_choose(train, &err) < 0)
		return train_give_up(train, EXIT_USAGE, &err);
	status = choose_sync(train);
	if (status != EXIT_DONE || !train->layout.record)
		return status;
	job_mesh_apply(train->load, train->layout.record); /* the job may have been read again */
	if (!plan->record)
		record_none(plan);
	json_add(plan->record, "layout", json_clone(train->layout.record));
	return EXIT_DONE;
}

static int write_files(const struct train *train, struct error *err)
{
	const struct train_plan *plan = &train->plan;

	if (plan->source != TRAIN_LINKS_NONE &&
	    train_links_write(train, &plan->rank_plan.links, err) < 0)
		return -1;
	if (plan->record)
		return run_file_write_json(train->rundir.path, RUNDIR_PLAN, plan->record, err);
	train_layout_remove(train);
	return 0;
}

int train_plan_make(struct train *train)
{
	struct error err;
	int status = train->plan.source == TRAIN_LINKS_PROBE ? train_probe(train) : EXIT_DONE;

	if (job_adapts(&train->load->job) && train_auto_prepare(train, &err) < 0)
		return train_give_up(train, EXIT_FAILED, &err);
	if (status == EXIT_DONE)
		status = train_plan_choose(train);
	if (status == EXIT_DONE && write_files(train, &err) < 0)
		status = output_failure(EXIT_FAILED, &err);
	return status;
}

int train_plan_complete(struct train *train, struct error *err)
{
	if (train_plan_choose(train) != EXIT_DONE)
		return error_set(err,
				 "cannot choose a synchronisation plan for the script's model");
	return write_files(train, err) < 0 ? -1 : train_record(train, err);
}

int train_plan_renew(struct train *train)
{
	struct train_plan *plan = &train->plan;
	struct links known = plan->known;
	struct error err;
	int status = train_census_renew(train);

	if (status != EXIT_DONE)
		return status;
	plan->known = (struct links){ 0 };
	train_plan_release(plan);
	plan->known = known;
	if (train_plan_prepare(train, &err) < 0)
		return train_give_up(train, EXIT_FAILED, &err);
	if (plan->source == TRAIN_LINKS_PROBE && train_links_known(train))
		plan->source = TRAIN_LINKS_FILE;
	status = train_plan_make(train);
	if (status == EXIT_DONE && plan->source == TRAIN_LINKS_PROBE) {
		links_release(&plan->known);
		links_copy(&plan->known, &plan->rank_plan.links);
	}
	return status;
}

static char *saved_reason(const struct plan *plan)
{
	struct buf text = { 0 };

	plan_label_add(&text, plan->name);
	buf_addf(&text, " (saved plan)");
	return buf_take(&text);
}

static int take_plan(struct train *train, const struct json *json, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	size_t world = (size_t)train_layout_world(train);

	if (plan_from_json(&rank_plan->plan, json, err) < 0)
		return error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_PLAN);
	if (rank_plan->plan.schedule.world != (int)world)
		return error_set(err,
				 "the saved synchronisation plan %s/%s is for %d ranks, not %zu; "
				 "to make a new plan, use --set plan.links=probe",
				 train->rundir.path, RUNDIR_PLAN, rank_plan->plan.schedule.world,
				 world);
	if (train_links_restore(train, err) < 0)
		return -1;
	train_layout_replicas(train);
	rank_plan->world = (int)world;
	train->plan.count = (size_t)json_get_real(json, "parameters", 0);
	if (rank_plan->plan.kind == PLAN_DS_SYNC && !predicts(&rank_plan->plan, &train->load->job))
		train->plan.why =
			xasprintf("reusing only the saved rank order, because sync.strategy is %s",
				  train->load->job.sync.entry->name);
	else
		train->plan.why = saved_reason(&rank_plan->plan);
	return 0;
}

/* True if a command ended before it had built its model. */
static bool was_pending(const struct train *train)
{
	return job_adopts(&train->load->job) && !run_file_exists(train->rundir.path, RUNDIR_PLAN);
}

/* Reuses a saved layout with its plan, or else prepares new ones. */
static int restore_layout(struct train *train, struct json *json, struct error *err)
{
	const char *kind = json_get_text(json, "kind");
	int status = 0;

	train->plan.restored = kind && train_layout_restore(train, json);
	if (!train->plan.restored)
		status = train_plan_prepare(train, err);
	else if (strcmp(kind, no_plan) != 0)
		status = take_plan(train, json, err);
	json_free(json);
	return status;
}

int train_plan_restore(struct train *train, struct error *err)
{
	struct json *json;
	const char *kind;
	int status = 0;

	if (job_adapts(&train->load->job) || was_pending(train))
		return train_plan_prepare(train, err);
	json = train_layout_saved(train);
	if (json || job_mesh_is_wanted(train->load))
		return restore_layout(train, json, err);
	train->plan.restored = true;
	if (train_links_source(train) == TRAIN_LINKS_NONE)
		return 0;
	json = train_links_saved(train, RUNDIR_PLAN, err);
	if (!json)
		return -1;
	kind = json_get_text(json, "kind");
	if (kind && strcmp(kind, TRAIN_PLAN_AUTO) == 0) { /* the strategy is now a named one */
		train->plan.restored = false;
		status = train_plan_prepare(train, err);
	} else if (kind && strcmp(kind, no_plan) == 0) {
		train->plan.why = xstrdup("none (saved plan)");
	} else {
		status = take_plan(train, json, err);
	}
	json_free(json);
	return status;
}

const struct plan *train_plan_chosen(const struct train *train)
{
	const struct plan *plan = &train->plan.rank_plan.plan;

	return train->plan.rank_plan.world && plan->schedule.phases ? plan : NULL;
}

const struct plan *train_plan_prediction(const struct train *train)
{
	const struct plan *plan = train_plan_chosen(train);

	return plan && !train->layout.record && predicts(plan, &train->load->job) ? plan : NULL;
}

void train_plan_release(struct train_plan *plan)
{
	rank_plan_release(&plan->rank_plan);
	links_release(&plan->known);
	json_free(plan->record);
	free(plan->why);
	free(plan->compression);
	*plan = (struct train_plan){ 0 };
}
