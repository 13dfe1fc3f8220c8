/* Gives each attempt of a run its plan. */
#include "cmd/train/plan/train_plan.h"

#include <string.h>

#include "cmd/cli/cmd.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/inputs/train_inputs.h"
#include "cmd/train/plan/fixed.h"
#include "cmd/train/plan/train_layout.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_model.h"

static const struct planner *choose_planner(struct train *train)
{
	struct train_plan *plan = &train->plan;

	plan->planner = job_adapts(&train->load->job) ? &auto_planner : &fixed_planner;
	plan->state = xcalloc(1, plan->planner->state_size);
	return plan->planner;
}

int train_plan_open(struct train *train, struct error *err)
{
	return choose_planner(train)->open(train, err);
}

/* Plans need only these properties of the data. */
static const struct field data_fields[] = {
	JSON_FIELD(job_load, sample_bytes, "sample_bytes"),
	JSON_FIELD(job_load, steps, "steps"),
	JSON_FIELD(job_load, epoch_steps, "epoch_steps"),
	JSON_FIELD(job_load, outline, "outline"),
	JSON_FIELD(job_load, model_env.input.rank, "dimensions"),
	JSON_FIELD(job_load, model_env.sparse, "sparse"),
	JSON_FIELD(job_load, model_env.classes, "classes"),
	JSON_FIELD(job_load, model_env.labels, "labels"),
	JSON_FIELD(job_load, model_env.vocabulary, "vocabulary"),
	JSON_FIELD(job_load, model_env.masked, "masked"),
	JSON_FIELD(job_load, model_env.plan_only, "has_model"),
	{ 0 },
};

void train_plan_hand_over(const struct train *train, const char *text, struct json *request)
{
	const struct train_plan *plan = &train->plan;

	fields_add_json(request, data_fields, train->load);
	json_add_counts(request, "shape", train->load->model_env.input.dim, SHAPE_DIMS);
	if (plan->source != NETWORK_NONE)
		json_add(request, "links", links_json(&plan->rank_plan.links));
	json_add_text(request, "plan", text);
	if (train->layout)
		json_add(request, "layout", json_clone(train->layout));
}

int train_plan_adopt(struct train *train, const struct json *request, struct error *err)
{
	const struct json *layout = json_get(request, "layout");
	const char *text = json_get_text(request, "plan");
	struct train_plan *plan = &train->plan;
	struct job_load *load = train->load;

	load->model_env = job_model_env(&load->job, &(struct dataset){ 0 });
	fields_get_json(load, data_fields, request);
	for (size_t i = 0; i < SHAPE_DIMS; i++)
		load->model_env.input.dim[i] =
			json_count(json_at(json_get(request, "shape"), i), 0);
	if (json_get(request, "links") &&
	    links_from_json(&plan->known, json_get(request, "links"), err) < 0)
		return -1;
	if (load->job.plan.links && network_is_file(load->job.plan.links)) { /* it is not here */
		settings_set(&load->given, "plan.links", "probe",
			     (struct location){ .file = "plan" });
		free(load->job.plan.links);
		load->job.plan.links = xstrdup("probe");
	}
	train->layout = layout ? json_clone(layout) : NULL;
	plan->pending = strcmp(text, CONTROL_PLAN_PENDING) == 0;
	if (text[0] && !plan->pending &&
	    rank_plan_parse(&plan->rank_plan, text, train_layout_world(train), err) < 0)
		return -1;
	return choose_planner(train)->adopt(train, err);
}

int train_plan_prepare(struct train *train, struct error *err)
{
	return train->plan.planner->prepare(train, err);
}

int train_plan_restore(struct train *train, struct error *err)
{
	return train->plan.planner->restore(train, err);
}

int train_plan_choose(struct train *train)
{
	network_warn_incomplete(&train->plan.rank_plan.links);
	return train->plan.planner->make(train);
}

int train_plan_write_links(const struct train *train, const struct links *links, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	links_print(links, &text);
	return rundir_write(&train->rundir, RUNDIR_LINKS, text.data, text.length, err);
}

void train_plan_record_network(const struct train *train)
{
	struct network_env env = train_network(train);
	SCOPED_FREE int *host_of = NULL;
	SCOPED(links_release) struct links links = { 0 };
	struct error err;

	if (!env.job->params.emulate || train->plan.rank_plan.world ||
	    train->plan.source != NETWORK_NONE || fixed_source(train) != NETWORK_NONE ||
	    network_emulated(&links, &host_of, &env, &err) < 0)
		return;
	if (train_plan_write_links(train, &links, &err) < 0)
		log_warn("%s", err.text);
}

static int write_files(const struct train *train, struct error *err)
{
	const struct train_plan *plan = &train->plan;
	SCOPED_JSON struct json *saved = NULL;

	if (plan->source != NETWORK_NONE &&
	    train_plan_write_links(train, &plan->rank_plan.links, err) < 0)
		return -1;
	if (plan->result.record && plan->is_optional)
		json_add_bool(plan->result.record, "optional", true);
	if (plan->result.record)
		return run_file_write_json(train->rundir.path, RUNDIR_PLAN, plan->result.record,
					   err);
	saved = run_file_json(train->rundir.path, RUNDIR_PLAN);
	if (plan->is_optional || json_get(saved, "optional") || json_get(saved, "layout"))
		run_file_remove(train->rundir.path, RUNDIR_PLAN);
	return 0;
}

struct acquire_env train_plan_env(struct train *train)
{
	return (struct acquire_env){ .network = train_network(train),
				     .load = train->load,
				     .files = &train->files,
				     .flags = train->flags,
				     .server = train->server,
				     .elastic = train->elastic ? &train->pool->hooks : NULL,
				     .start_step = train->restore.step,
				     .small_data = train_inputs_are_small(&train->inputs),
				     .begun = train->begun };
}

bool train_plan_reuse(struct train *train)
{
	struct acquire_env env = train_plan_env(train);

	return network_reuse(&train->plan, &env);
}

int train_plan_make(struct train *train)
{
	struct train_plan *plan = &train->plan;
	int status = train_plan_choose(train);
	struct error err;

	if (status != EXIT_DONE)
		return status;
	if (train->elastic && plan->source == NETWORK_PROBE) {
		links_release(&plan->known);
		links_copy(&plan->known, &plan->rank_plan.links);
	}
	if ((!plan->restored && write_files(train, &err) < 0) || train_record(train, &err) < 0)
		return train_give_up(train, EXIT_FAILED, &err);
	return EXIT_DONE;
}

int train_plan_complete(struct train *train, struct error *err)
{
	if (train_plan_choose(train) != EXIT_DONE)
		return error_set(err,
				 "cannot choose a synchronisation plan for the script's model");
	if (write_files(train, err) < 0)
		return -1;
	return train_record(train, err);
}

/* Releases the part of the plan that is for the current hosts. */
static void clear_plan(struct train_plan *plan)
{
	rank_plan_release(&plan->rank_plan);
	planning_release(&plan->result);
	*plan = (struct train_plan){ .planner = plan->planner,
				     .state = plan->state,
				     .known = plan->known,
				     .wiring = plan->wiring };
}

int train_plan_renew(struct train *train, struct error *err)
{
	clear_plan(&train->plan);
	return train_plan_prepare(train, err);
}

const struct plan *train_plan_chosen(const struct train *train)
{
	const struct plan *plan = &train->plan.rank_plan.plan;

	return train->plan.rank_plan.world && plan->schedule.phases ? plan : NULL;
}

const struct plan *train_plan_prediction(const struct train *train)
{
	const struct plan *plan = train_plan_chosen(train);

	return plan && !train->layout && planning_predicts(plan, &train->load->job) ? plan : NULL;
}

struct json *train_plan_decisions(const struct train *train, bool groups)
{
	const struct planner *planner = train->plan.planner;

	return planner->decisions ? planner->decisions(train, groups) : NULL;
}

bool train_plan_is_plain(const struct train *train)
{
	const struct planner *planner = train->plan.planner;

	return planner->is_plain && planner->is_plain(train);
}

void train_plan_release(struct train *train)
{
	struct train_plan *plan = &train->plan;

	clear_plan(plan);
	if (plan->planner && plan->planner->release)
		plan->planner->release(plan->state);
	free(plan->state);
	links_release(&plan->known);
	links_release(&plan->wiring);
	json_free(train->layout);
}
