/* The groups of ranks that a run synchronises in. */
#include "cmd/report/phases.h"

#include <stddef.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/plan/groups.h"
#include "lib/plan/plan.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/regroup/ds_schedule.h"

enum { PHASES_SHOWN = 8, RANKS_SHOWN = 256 };

/* Adds a phase with all the steps that repeat it, unless an earlier step has added it. */
static void add_phase(struct json *phases, const struct schedule *schedule, int phase)
{
	SCOPED_JSON struct json *steps = json_array_new();
	struct json *json;

	for (int i = 0; i < schedule->phases; i++)
		if (partition_equal(&schedule->phase[i], &schedule->phase[phase]))
			json_add_count(steps, NULL, (uint64_t)i + 1);
	if (json_count(json_at(steps, 0), 0) <= (uint64_t)phase)
		return;
	json = json_add_object(phases, NULL);
	json_add(json, "groups", partition_json(&schedule->phase[phase]));
	json_add(json, "steps", TAKE(steps));
}

static struct json *cycle_json(const struct schedule *schedule, bool hierarchical, bool adapts)
{
	struct json *json = json_object_new(), *phases = json_array_new();

	for (int i = 0; i < schedule->phases && json_size(phases) < PHASES_SHOWN; i++)
		add_phase(phases, schedule, i);
	json_add_count(json, "world", (uint64_t)schedule->world);
	json_add_count(json, "period", (uint64_t)schedule->phases);
	json_add_bool(json, "hierarchical", hierarchical);
	json_add_bool(json, "adapts", adapts);
	json_add(json, "phases", phases);
	return json;
}

/* Rebuilds the schedule of ds_sync as the ranks did, because only a planned one is stored. */
static struct json *ds_sync_json(const struct settings *recipe, const struct plan *plan, int world)
{
	static const struct opt options[] = {
		{ "schedule", OPT_CHOICE, offsetof(struct ds_schedule_params, kind), "planned",
		  .choices = ds_schedule_names },
		{ "radix", OPT_COUNTS, offsetof(struct ds_schedule_params, radix), "", .min = 2,
		  .max = RANKS_SHOWN },
		{ "group", OPT_COUNT, offsetof(struct ds_schedule_params, group), "2", .min = 2,
		  .max = RANKS_SHOWN },
		{ 0 }
	};
	SCOPED(partition_release) struct partition all = partition_flat(world, NULL);
	const struct group group = { .ranks = all.ranks, .count = world };
	const struct sync_env env = { .world = &group, .plan = plan };
	struct ds_schedule_params params = { 0 };
	SCOPED(ds_schedule_release) struct ds_schedule schedule = { 0 };
	/* opt_read marks the keys that it uses. */
	SCOPED(settings_release) struct settings given = settings_clone(recipe), resolved = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };
	struct json *json = NULL;

	opt_read(options, &given, "sync", &params, &resolved, &problems);
	if (!problems.count && ds_schedule_init(&schedule, &params, &env, IGNORE_ERROR) == 0 &&
	    schedule.fixed.phases &&
	    (schedule.planned || !recipe_is(recipe, "sync.order", "planned")))
		json = cycle_json(&schedule.fixed, false,
				  schedule.planned && !recipe_is(recipe, "sync.replan", "0"));
	free(params.radix.values);
	return json;
}

struct json *phases_json(const struct settings *recipe, const struct json *stored, int world)
{
	SCOPED(plan_release) struct plan plan = { 0 };
	bool planned;

	if (world < 2 || world > RANKS_SHOWN)
		return NULL;
	planned = stored && plan_from_json(&plan, stored, IGNORE_ERROR) == 0;
	if (recipe_is(recipe, "sync.strategy", "ds_sync"))
		return ds_sync_json(recipe, planned ? &plan : NULL, world);
	if (planned && plan.kind == PLAN_HIERARCHICAL)
		return cycle_json(&plan.schedule, true, false);
	return NULL;
}
