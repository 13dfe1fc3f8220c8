/* Result of a policy. */
#include "cmd/simulate/outcome.h"

#include "cmd/report/series.h"
#include "lib/base/json.h"
#include "lib/base/numbers.h"
#include "lib/base/table.h"
#include "lib/base/units.h"

enum { PERCENTS = 101 };

/* Sorts the values. */
static struct outcome_spread spread_of(double *values, size_t count)
{
	double sum = 0, median = numbers_median(values, count);

	for (size_t i = 0; i < count; i++)
		sum += values[i];
	return (struct outcome_spread){ sum / (double)count, median, values[count * 95 / 100] };
}

void outcome_make(struct simulation_outcome *outcome, const struct replay_env *env)
{
	*outcome = (struct simulation_outcome){ .policy = env->policy->entry.name };
	replay_run(&outcome->replay, env);
	outcome->waited = spread_of(outcome->replay.waited_s, env->job_count);
	outcome->took = spread_of(outcome->replay.took_s, env->job_count);
}

static void add_spread(struct table *table, const struct outcome_spread *spread)
{
	table_add(table, "%s", units_show_seconds(spread->mean).text);
	table_add(table, "%s", units_show_seconds(spread->median).text);
	table_add(table, "%s", units_show_seconds(spread->p95).text);
}

void outcome_table(struct table *table, const struct simulation_outcome *outcomes, size_t count)
{
	static const char *const head[] = { "policy",	   "mean wait", "median",  "p95",
					    "mean JCT",	   "median",	"p95",	   "speedup",
					    "utilisation", "pauses",	"resizes", NULL };

	table->align = "lrrrrrrrrrr";
	table_head(table, head);
	for (size_t i = 0; i < count; i++) {
		const struct simulation_outcome *outcome = &outcomes[i];

		table_add(table, "%s", outcome->policy);
		add_spread(table, &outcome->waited);
		add_spread(table, &outcome->took);
		if (outcome->took.mean > 0)
			table_add(table, "%.2fx", outcomes[0].took.mean / outcome->took.mean);
		else
			table_add(table, "-");
		table_add(table, "%.0f %%", 100 * outcome->replay.used);
		table_add(table, "%zu", outcome->replay.pauses);
		table_add(table, "%zu", outcome->replay.resizes);
	}
}

static struct json *spread_json(const struct outcome_spread *spread)
{
	struct json *json = json_object_new();

	json_add_real(json, "mean", spread->mean);
	json_add_real(json, "median", spread->median);
	json_add_real(json, "p95", spread->p95);
	return json;
}

struct json *outcome_json(const struct simulation_outcome *outcomes, size_t count)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < count; i++) {
		const struct simulation_outcome *outcome = &outcomes[i];
		struct json *json = json_add_object(list, NULL);

		json_add_text(json, "policy", outcome->policy);
		json_add(json, "queued_s", spread_json(&outcome->waited));
		json_add(json, "completion_s", spread_json(&outcome->took));
		json_add_real(json, "used", outcome->replay.used);
		json_add_real(json, "busy_slots", outcome->replay.busy_slots);
		json_add_count(json, "pauses", outcome->replay.pauses);
		json_add_count(json, "resizes", outcome->replay.resizes);
		json_add_count(json, "hosts_returned", outcome->replay.returned);
	}
	return list;
}

static struct json *curve_json(const double *values, size_t count, size_t points)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < points; i++)
		series_add_number(list, values[i * (count - 1) / (points - 1)]);
	return list;
}

struct json *outcome_curves(const struct simulation_outcome *outcomes, size_t count, size_t jobs)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < count; i++) {
		const struct replay *replay = &outcomes[i].replay;
		struct json *json = json_add_object(list, NULL);

		json_add_text(json, "name", outcomes[i].policy);
		json_add_real(json, "queued_s", outcomes[i].waited.mean);
		json_add_real(json, "completion_s", outcomes[i].took.mean);
		json_add_real(json, "point_s", replay->points_s);
		json_add(json, "waiting",
			 curve_json(replay->waiting, REPLAY_POINTS, REPLAY_POINTS));
		json_add(json, "busy", curve_json(replay->busy, REPLAY_POINTS, REPLAY_POINTS));
		json_add(json, "completion", curve_json(replay->took_s, jobs, PERCENTS));
	}
	return list;
}
