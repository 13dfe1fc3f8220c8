/* Stores the plans that the ranks take as they train. */
#include "cmd/train/plan/replans.h"

#include <stdlib.h>

#include "cmd/cli/plan_label.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/plan/regrouped.h"
#include "cmd/train/plan/train_diagram.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/rack_names.h"
#include "lib/provision/connection/routes.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"

/* A run that has never changed its plan gets that plan as the only entry. */
static int read_history(struct choices *out, const struct train *train, struct error *err)
{
	SCOPED_JSON struct json *stored = run_file_json(train->rundir.path, RUNDIR_PLAN);
	const struct json *list = json_get(stored, "replans");
	SCOPED(choice_release) struct choice first = { 0 };

	if (json_size(list) == 0) {
		choice_of_plan(&first, train_plan_chosen(train), (int)hosts_slots(&train->hosts),
			       "start of the run");
		choices_add(out, &first);
	} else if (choices_from_json(out, list, err) < 0) {
		return error_prefix(err, "%s/%s", train->rundir.path, RUNDIR_PLAN);
	}
	return 0;
}

/* Makes the last entry the run's plan. */
static int store_history(struct train *train, const struct choices *history, struct error *err)
{
	const struct choice *last = &history->entries[history->count - 1];
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct planning *result = &train->plan.result;
	SCOPED_JSON struct json *json = NULL;

	plan_release(&rank_plan->plan);
	rank_plan->world = last->plan.schedule.world;
	if (rank_plan->world) {
		plan_copy(&rank_plan->plan, &last->plan);
		json = plan_json(&last->plan);
	} else {
		json = json_object_new();
		json_add_text(json, "kind", PLANNING_NONE);
	}
	free(result->why);
	result->why = plan_label(last->summary);
	json_add_text(json, "why", last->why);
	if (train->plan.is_optional)
		json_add_bool(json, "optional", true);
	json_add_array(json, "candidates");
	json_add_count(json, "parameters", result->count);
	json_add(json, "replans", choices_json(history));
	return run_file_write_json(train->rundir.path, RUNDIR_PLAN, json, err);
}

static int add_regrouped(struct choices *history, const struct train *train, struct error *err)
{
	const struct plan *planned = train_plan_chosen(train);
	SCOPED(plan_release) struct plan plan = { 0 };
	SCOPED(choice_release) struct choice choice = { 0 };
	int status = 0;

	if (planned && train->restore_dir && (int)train->restore.world == planned->schedule.world)
		status = regrouped_read(&plan, planned, train->restore_dir, err);
	if (status <= 0)
		return status;
	choice_of_plan(&choice, &plan, plan.schedule.world, "groups of the checkpoint");
	choice.step = train->restore.step;
	choices_add(history, &choice);
	return 0;
}

int replans_rewind(struct train *train, struct error *err)
{
	SCOPED(choices_release) struct choices history = { 0 };
	bool has_checkpoints = job_kind(&train->load->job)->has_checkpoints;

	if (!train->plan.restored)
		return 0;
	if (read_history(&history, train, err) < 0)
		return -1;
	if (history.count == 1 && add_regrouped(&history, train, err) < 0)
		return -1;
	if (history.count == 1 || history.entries[0].world != train->plan.rank_plan.world)
		return 0;
	while (has_checkpoints && history.count > 1 &&
	       history.entries[history.count - 1].step > train->restore.step)
		choice_release(&history.entries[--history.count]);
	if (history.count > 1)
		log_info("the plan is for the network as it was at step %llu; to measure it again, "
			 "resume with --set plan.links=probe",
			 (unsigned long long)history.entries[history.count - 1].step);
	return store_history(train, &history, err);
}

/* Later attempts and runs plan from these links. */
static int store_links(struct train *train, const struct json *json, struct error *err)
{
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	struct network_env env = train_network(train);
	SCOPED(links_release) struct links links = { 0 };

	if (links_from_json(&links, json, err) < 0)
		return -1;
	routes_mark_links(train->files.routes, &links);
	rack_names_restore(&links, &rank_plan->links);
	rank_plan_release(rank_plan);
	if (network_select(rank_plan, &env, &links, err) < 0)
		return -1;
	if (!env.job->params.emulate && roles[train->role].records)
		network_remember(&links, &train->hosts, train->files.routes, false);
	links_release(&train->plan.known);
	links_copy(&train->plan.known, &links);
	return train_plan_write_links(train, &links, err);
}

int replans_add(struct train *train, const struct json *message, uint64_t steps_before,
		struct error *err)
{
	SCOPED(choices_release) struct choices history = { 0 };
	SCOPED(choice_release) struct choice choice = { 0 };
	const struct json *links = json_get(message, "links");

	if (choice_from_json(&choice, json_get(message, "decision"), err) < 0 ||
	    read_history(&history, train, err) < 0)
		return -1;
	if (!links || choice.plan.schedule.world != (int)hosts_slots(&train->hosts) ||
	    !setting_is_text(choice.summary) || !setting_is_text(choice.why))
		return error_set(err, "received an invalid plan (protocol error)");
	choice.step += steps_before;
	/* A command may repeat steps after a restart. */
	while (history.count > 1 && history.entries[history.count - 1].step > choice.step)
		choice_release(&history.entries[--history.count]);
	choices_add(&history, &choice);
	if (store_links(train, links, err) < 0 || store_history(train, &history, err) < 0)
		return -1;
	log_info("step %llu: new plan: %s, predicted %s per step", (unsigned long long)choice.step,
		 train->plan.result.why, units_show_step(choice.step_s).text);
	train_diagram_show(train, NULL, DIAGRAM_ALL);
	return 0;
}
