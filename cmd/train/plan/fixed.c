/* The planner that fixes the plan of an attempt before its workers train. */
#include "cmd/train/plan/fixed.h"

#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/cli/train_flags.h"
#include "cmd/planning/mesh_layout.h"
#include "cmd/planning/workload.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/state/train.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/job/job_auto.h"

static int fixed_open(struct train *train, struct error *err)
{
	if (train->load->job.plan.replay)
		return error_set(err, "plan.replay: requires --auto; to use a named strategy, set "
				      "plan.replay to \"\"");
	return 0;
}

/* Split matrices alone need no measurements: their ranks stay together in the given order. */
static bool plans_stages(const struct job_load *load)
{
	return job_mesh_is_wanted(load) && !recipe_is(&load->resolved, "parallel.stages", "1");
}

enum network_source fixed_source(const struct train *train)
{
	struct network_env env = train_network(train);

	return network_source(&env, job_wants_plan(env.job) || plans_stages(train->load));
}

/* Two ranks have only one order. */
static int prepare_new(struct train *train, struct error *err)
{
	struct network_env env = train_network(train);
	struct train_plan *plan = &train->plan;

	plan->source = plan->is_optional ? network_source(&env, hosts_slots(env.hosts) > 2)
					 : fixed_source(train);
	return plan->source == NETWORK_FILE ? network_read(&plan->rank_plan, &env, err) : 0;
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

/* Settles compress.scheme `auto` with any links that are known, also if the plan needs none. */
static void choose_scheme(struct train *train)
{
	struct network_env env = train_network(train);
	const struct links *planned = &train->plan.rank_plan.links; /* they may be measured */
	SCOPED(rank_plan_release) struct rank_plan network = { 0 };
	struct error ignored; /* without links, there is no comparison */
	double age_s;

	if (!job_chooses_scheme(env.job))
		return;
	network_outline(&network, &env);
	if (network.world)
		network_find_rates(&network.links, &env, NETWORK_LAST_RATES, &age_s, &ignored);
	planning_choose_scheme(&(struct workload_env){
		.load = train->load,
		.links = planned->hosts == network.links.hosts ? planned : &network.links,
		.host_of = network.host_of,
		.world = network.world,
		.ranks_here = 1,
		.small_data = train_inputs_are_small(&train->inputs) });
}

/* Plans the exchange of `model` among the replicas, and takes ownership of it. */
static int choose_for_model(struct train *train, struct model *model)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	SCOPED(fault_release) struct fault_params faults = train_subset_faults(&train->subset);
	struct workload_env env = { .load = train->load,
				    .links = &rank_plan->links,
				    .host_of = rank_plan->host_of,
				    .world = train_layout_world(train),
				    .faults = &faults,
				    .ranks_here = ranks_here(train),
				    .is_part = train->layout };
	struct workload workload = workload_new(&env);
	int status;

	workload_describe(&workload, model);
	status = planning_choose(&train->plan.result, &rank_plan->plan, &workload);
	if (rank_plan->plan.schedule.phases)
		rank_plan->world = env.world;
	return status;
}

static int skip_plan(struct train *train, const char *why)
{
	planning_skip(&train->plan.result, train->load, why);
	return EXIT_DONE;
}

/* An attached script is not started just for an optional plan. Training reports an invalid model.
 */
static int choose_optional(struct train *train)
{
	struct job_load *load = train->load;
	struct model *model = NULL;

	if (load->job.data.entry || load->outline)
		job_load_build(load, hosts_slots(&train->hosts), &model, IGNORE_ERROR);
	problems_release(&load->problems);
	return model ? choose_for_model(train, model) : EXIT_DONE;
}

static int choose_sync(struct train *train)
{
	struct job_load *load = train->load;
	const struct job *job = &load->job;
	const struct json *layout = train->layout;
	struct train_plan *plan = &train->plan;
	struct model *model;
	struct error err;

	choose_scheme(train);
	if (plan->source == NETWORK_NONE)
		return skip_plan(train, strcmp(job->plan.links, "none") == 0
						? "plan.links is none"
						: "there is only one host");
	if (layout && (train_layout_world(train) == 1 || !job_wants_plan(job)))
		return skip_plan(train, "there is only one replica");
	train_layout_replicas(train);
	plan->pending = !job_kind(job)->model_is_known && !load->outline;
	if (plan->pending)
		return EXIT_DONE;
	network_drop_times(&plan->rank_plan.links, job);
	if (plan->source == NETWORK_PROBE && !job->data.entry && !load->outline &&
	    hosts_remote(&train->hosts)) { /* the script may not run on this machine */
		skip_plan(train, "the script's model was not measured");
		planning_record_none(&plan->result);
		return EXIT_DONE;
	}
	if (load->described && !load->outline && !load->model_env.plan_only)
		return skip_plan(train, "the run was handed over without a plan");
	if (plan->is_optional)
		return choose_optional(train);
	if (layout ? mesh_layout_slowest_part(&model, load, layout, &err) < 0
		   : job_load_build(load, hosts_slots(&train->hosts), &model, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (!model)
		return EXIT_USAGE; /* reported with the recipe's other problems */
	return choose_for_model(train, model);
}

static int fixed_make(struct train *train)
{
	struct planning *result = &train->plan.result;
	struct error err;
	int status;

	if (train->plan.restored) {
		choose_scheme(train);
		return EXIT_DONE;
	}
	if (train_layout_choose(train, &err) < 0)
		return train_give_up(train, EXIT_USAGE, &err);
	status = choose_sync(train);
	if (status != EXIT_DONE || !train->layout)
		return status;
	job_mesh_apply(train->load, train->layout); /* the job may have been read again */
	if (!result->record)
		planning_record_none(result);
	json_add(result->record, "layout", json_clone(train->layout));
	return EXIT_DONE;
}

/* Reads a file of the saved plan from the run directory. Returns NULL on failure. Caller frees. */
static struct json *read_saved(const struct train *train, const char *name, struct error *err)
{
	SCOPED_FREE char *path = rundir_file(&train->rundir, name);
	SCOPED_BUF struct buf text = { 0 };
	struct json *json = NULL;

	if (file_read(&text, path, SIZE_MAX / 2, err) < 0)
		error_append(err, "; to make a new plan, use --set plan.links=probe");
	else if (!(json = json_parse(text.data, text.length, err)))
		error_prefix(err, "%s/%s", train->rundir.path, name);
	return json;
}

static int restore_links(struct train *train, struct error *err)
{
	SCOPED_JSON struct json *json = read_saved(train, RUNDIR_LINKS, err);
	struct network_env env = train_network(train);
	SCOPED(links_release) struct links all = { 0 };
	int status = json ? 0 : -1;

	if (json && (links_from_json(&all, json, err) < 0 ||
		     network_select(&train->plan.rank_plan, &env, &all, err) < 0))
		status = error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_LINKS);
	return status;
}

static int take_plan(struct train *train, const struct json *json, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	size_t world = (size_t)train_layout_world(train);
	SCOPED_FREE char *label = NULL;

	if (plan_from_json(&rank_plan->plan, json, err) < 0)
		return error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_PLAN);
	if (rank_plan->plan.schedule.world != (int)world)
		return error_set(err,
				 "the saved synchronisation plan %s/%s is for %d ranks, not %zu; "
				 "to make a new plan, use --set plan.links=probe",
				 train->rundir.path, RUNDIR_PLAN, rank_plan->plan.schedule.world,
				 world);
	if (restore_links(train, err) < 0)
		return -1;
	train_layout_replicas(train);
	rank_plan->world = (int)world;
	train->plan.result.count = (size_t)json_get_real(json, "parameters", 0);
	label = plan_label(rank_plan->plan.name);
	if (!planning_predicts(&rank_plan->plan, &train->load->job))
		train->plan.result.why =
			xasprintf("reusing only the saved rank order, because sync.strategy is %s",
				  train->load->job.sync.entry->name);
	else
		train->plan.result.why = xasprintf("%s (saved plan)", label);
	return 0;
}

/* True if a command ended before it had built its model. */
static bool was_pending(const struct train *train)
{
	return !job_kind(&train->load->job)->model_is_known &&
	       !run_file_exists(train->rundir.path, RUNDIR_PLAN);
}

/* Reuses a saved layout with its plan, or else prepares new ones. */
static int restore_layout(struct train *train, const struct json *json, struct error *err)
{
	const char *kind = json_get_text(json, "kind");

	train->plan.restored = kind && train_layout_restore(train, json);
	if (!train->plan.restored)
		return prepare_new(train, err);
	return strcmp(kind, PLANNING_NONE) == 0 ? 0 : take_plan(train, json, err);
}

/* True if flags ask for a new plan; otherwise the run's plan stays. */
static bool replans(const struct train *train)
{
	const struct sync_strategy *sync = job_strategy(&train->load->job);
	const struct train_flags *flags = train->flags;

	if (sync && sync->chosen_by_plan)
		return true;
	for (size_t i = 0; i < flags->job.set.count; i++)
		if (strncmp(flags->job.set.values[i], "plan.", 5) == 0)
			return true;
	return false;
}

/* Keeps the saved plan, or the lack of a plan, while it fits the hosts. The sums then round as they
 * did before, whatever has been measured since. */
static bool restore_optional(struct train *train)
{
	SCOPED_JSON struct json *json = run_file_json(train->rundir.path, RUNDIR_PLAN);
	struct train_plan *plan = &train->plan;

	if (!json && !job_kind(&train->load->job)->has_checkpoints) /* links.json: it was pending */
		return !run_file_exists(train->rundir.path, RUNDIR_LINKS);
	if (!json || json_has_text(json, "kind", PLANNING_NONE))
		return train->restore.world == hosts_slots(&train->hosts);
	if (!json_get(json, "optional") || take_plan(train, json, IGNORE_ERROR) < 0) {
		rank_plan_release(&plan->rank_plan);
		log_info("the saved plan does not fit these hosts and settings, so sums may round "
			 "differently");
		return false;
	}
	if (!plan->known.hosts)
		links_copy(&plan->known, &plan->rank_plan.links);
	return true;
}

static int fixed_prepare(struct train *train, struct error *err)
{
	struct train_plan *plan = &train->plan;

	plan->is_optional = planning_is_optional(&train->load->job);
	if (plan->is_optional && train->load->recorded && !train->begun && !replans(train))
		plan->restored = restore_optional(train);
	return plan->restored ? 0 : prepare_new(train, err);
}

static int fixed_restore(struct train *train, struct error *err)
{
	SCOPED_JSON struct json *json = NULL;

	if (train->elastic) /* it plans for the hosts that are there */
		return 0;
	json = run_file_json(train->rundir.path, RUNDIR_PLAN);
	if (planning_is_optional(&train->load->job) || json_get(json, "optional"))
		return fixed_prepare(train, err);
	if (replans(train) || was_pending(train))
		return prepare_new(train, err);
	if (json_get(json, "layout") || job_mesh_is_wanted(train->load))
		return restore_layout(train, json, err);
	train->plan.restored = true;
	if (fixed_source(train) == NETWORK_NONE)
		return 0;
	if (!json && !(json = read_saved(train, RUNDIR_PLAN, err)))
		return -1;
	if (json_has_text(json, "kind", TRAIN_PLAN_AUTO)) { /* the strategy is now a named one */
		train->plan.restored = false;
		return prepare_new(train, err);
	}
	if (!json_has_text(json, "kind", PLANNING_NONE))
		return take_plan(train, json, err);
	train->plan.result.why = xstrdup("none (saved plan)");
	return 0;
}

static int fixed_adopt(struct train *train, struct error *err)
{
	SCOPED_JSON struct json *json = run_file_json(train->rundir.path, RUNDIR_PLAN);

	train->plan.is_optional = planning_is_optional(&train->load->job);
	if (!train->plan.pending) {
		train->plan.result.count = (size_t)json_get_real(json, "parameters", 0);
		return 0;
	}
	train->plan.source = NETWORK_FILE;
	return restore_links(train, err);
}

static void fixed_watch(struct train *train, struct progress_env *env)
{
	train->advice.env = train_network(train);
	train->advice.planned = &train->plan.rank_plan.links;
	train_advice_watch(&train->advice, env);
}

const struct planner fixed_planner = {
	.open = fixed_open,
	.prepare = fixed_prepare,
	.restore = fixed_restore,
	.adopt = fixed_adopt,
	.make = fixed_make,
	.recipe = train_layout_recipe,
	.watch = fixed_watch,
};
