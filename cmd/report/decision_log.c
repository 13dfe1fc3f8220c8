/* The decisions of `--auto`, or the plans of another run, in the report and in `dstrain status`. */
#include "cmd/report/decision_log.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/plan/choice.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"

enum { IN_REPORT = 200, IN_TABLE = 20 };

/* The steps taken with a decision. */
struct decision_steps {
	double count, sum_s;
};

/* Returns the number of steps before the decision took effect; UINT64_MAX if it has not yet. */
static uint64_t first_step(const struct json *decision)
{
	bool restarts = json_size(json_get(decision, "keeps")) > 0;

	return json_get_count(decision, "restart_step",
			      restarts ? UINT64_MAX : json_get_count(decision, "step", 0));
}

static bool same_steps(const struct json *one, const struct json *two)
{
	for (size_t i = 0; i < json_size(one) && i < json_size(two); i++)
		if (first_step(json_at(one, i)) != first_step(json_at(two, i)))
			return false;
	return json_size(one) == json_size(two);
}

/* A run that was resumed with a named strategy may still have the plan.json of `--auto`. */
static bool still_adapts(const char *dir)
{
	SCOPED(settings_release) struct settings recipe = { 0 };

	run_file_recipe(&recipe, dir);
	return recipe_is(&recipe, "sync.strategy", "auto");
}

bool decision_log_read(struct decision_log *log, const char *dir)
{
	SCOPED_JSON struct json *plan = run_file_json(dir, RUNDIR_PLAN);
	const struct json *list = json_get(plan, "decisions");
	bool changed;

	if (!list || !still_adapts(dir))
		list = json_get(plan, "replans");
	changed = !same_steps(log->list, list);
	if (changed)
		decision_log_release(log);
	if (changed && json_size(list)) {
		log->list = json_clone(list);
		log->steps = xcalloc(json_size(list), sizeof(*log->steps));
	}
	return changed;
}

void decision_log_step(struct decision_log *log, const struct json *row)
{
	uint64_t step = json_get_count(row, "step", 0);

	for (size_t i = json_size(log->list); i-- > 0;)
		if (first_step(json_at(log->list, i)) < step) {
			log->steps[i].count++;
			log->steps[i].sum_s += json_get_real(row, "step_s", 0);
			return;
		}
}

static double measured_s(const struct decision_steps *steps)
{
	return steps->count > 0 ? steps->sum_s / steps->count : NAN;
}

bool decision_log_strategy(const struct decision_log *log, char name[DECISION_NAME])
{
	const struct json *last = json_at(log->list, json_size(log->list) - 1);

	return sscanf(json_get_text_or(last, "settings", ""), "sync=%31s", name) == 1;
}

struct json *decision_log_json(const struct decision_log *log)
{
	size_t count = json_size(log->list);
	struct json *list = count ? json_array_new() : NULL;

	for (size_t i = count > IN_REPORT ? count - IN_REPORT : 0; i < count; i++) {
		const struct json *decision = json_at(log->list, i);
		struct json *json = json_add_object(list, NULL);
		SCOPED_FREE char *summary = plan_label(json_get_text_or(decision, "summary", ""));
		SCOPED_FREE char *why = plan_label(json_get_text_or(decision, "why", ""));

		json_add_count(json, "step", json_get_count(decision, "step", 0));
		json_add_text(json, "summary", summary);
		json_add_text(json, "why", why);
		json_add_text(json, "flags", json_get_text_or(decision, "flags", ""));
		json_add_real(json, "step_s", json_get_real(decision, "step_s", NAN));
		json_add_real(json, "measured_s", measured_s(&log->steps[i]));
		json_add_real(json, "step_factor", json_get_real(decision, "step_factor", 1));
	}
	return list;
}

static void add_time(struct table *table, double seconds)
{
	table_add(table, "%s", isnan(seconds) ? "-" : units_show_step(seconds).text);
}

void decision_log_print(const struct decision_log *log)
{
	size_t count = json_size(log->list), first = count > IN_TABLE ? count - IN_TABLE : 0;
	struct table table = { .align = "rlrrrl" };

	if (count == 0)
		return;
	table_head(&table, (const char *const[]){ "after step", "choice", "predicted", "measured",
						  "extra steps", "reason", NULL });
	for (size_t i = first; i < count; i++) {
		const struct json *decision = json_at(log->list, i);
		double factor = json_get_real(decision, "step_factor", 1);
		SCOPED_FREE char *summary = plan_label(json_get_text_or(decision, "summary", ""));
		SCOPED_FREE char *why = plan_label(json_get_text_or(decision, "why", ""));
		bool drops = json_size(json_get(decision, "keeps")) > 0;

		table_add(&table, "%llu", json_get_count(decision, "step", 0));
		table_add(&table, "%s", summary);
		add_time(&table, json_get_real(decision, "step_s", NAN));
		add_time(&table, measured_s(&log->steps[i]));
		table_add(&table, factor < CHOICE_FREE ? "none" : "%.0f %%", 100 * (factor - 1));
		table_add(&table, "%s%s", drops ? "before dropping hosts: " : "", why);
	}
	printf("\n");
	output_table(&table);
	if (first)
		printf("showing the last %d of %zu decisions\n", IN_TABLE, count);
}

void decision_log_release(struct decision_log *log)
{
	json_free(log->list);
	free(log->steps);
	*log = (struct decision_log){ 0 };
}
