/* The output of `dstrain plan` for a run with a fixed plan. */
#include "cmd/plan/query.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cmd/cli/flags.h"
#include "cmd/cli/plan_label.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/plan/plan.h"
#include "runtime/job/job_pattern.h"

#define WORTH_NOTE 1.5 /* minimum gain of `--auto` for a note */

static void add_milliseconds(struct table *table, double seconds)
{
	table_add(table, seconds < 0.1 ? "%.2f" : "%.1f", seconds * 1e3);
}

static void add_candidate(struct table *table, const struct plan *plan, bool coded)
{
	SCOPED_FREE char *label = plan_label(plan->name);

	table_add(table, "%s", label);
	add_milliseconds(table, plan->step_s);
	add_milliseconds(table, plan->comm_s);
	if (coded)
		add_milliseconds(table, plan->codec_s);
	table_add(table, "%s", units_show_bytes(plan->bytes_sent).text);
	if (plan->exact_after)
		table_add(table, "%d", plan->exact_after);
	else
		table_add(table, "never");
	table_add(table, "%.1f", plan->distance);
	table_add(table, "%.2f", plan->factor);
	table_add(table, "%s", plan->bottleneck);
}

/* Different searches give plans with the same label, of which the first is the best. */
static bool repeats_label(const struct plan_list *list, size_t i)
{
	SCOPED_FREE char *label = plan_label(list->plans[i].name);

	for (size_t k = 0; k < i; k++) {
		SCOPED_FREE char *earlier = plan_label(list->plans[k].name);

		if (strcmp(earlier, label) == 0)
			return true;
	}
	return false;
}

/* Adds the best plans and the baseline. The name is last, so that it can wrap. */
static void fill_best(struct table *table, const struct plan_list *list)
{
	size_t shown = 0;

	table->align = "rrrl";
	table_head(table,
		   (const char *const[]){ "step ms", "sent/step", "step factor", "plan", NULL });
	for (size_t i = 0; i < list->count; i++) {
		const struct plan *plan = &list->plans[i];
		SCOPED_FREE char *label = plan_label(plan->name);
		bool baseline = query_is_reference(plan);

		if (repeats_label(list, i) ||
		    (i > 0 && !baseline && (shown >= QUERY_ROWS || plan->kind == PLAN_LOCAL_SGD)))
			continue;
		add_milliseconds(table, plan->step_s);
		table_add(table, "%s", units_show_bytes(plan->bytes_sent).text);
		table_add(table, "%.2f", plan->factor);
		table_add(table, "%s%s", label, baseline ? " (baseline)" : "");
		shown++;
	}
}

static void fill_table(struct table *table, const struct query *query)
{
	const struct plan_list *list = &query->survey.list;
	bool coded = query->survey.verdict; /* adds a column for the time of the codec */

	if (!query->all) {
		fill_best(table, list);
		return;
	}
	table->align = coded ? "lrrrrrrrl" : "lrrrrrrl";
	table_head(table, (const char *const[]){ "plan", "step ms", "comm ms", NULL });
	if (coded)
		table_add(table, "codec ms");
	table_head(table, (const char *const[]){ "sent/step", "sync steps", "drift", "step factor",
						 "bottleneck", NULL });
	for (size_t i = 0; i < list->count; i++)
		if (!repeats_label(list, i))
			add_candidate(table, &list->plans[i], coded);
}

/* Returns the gain of `--auto` over the recipe, as a run reports it, or NULL if it is small. Caller
 * frees. */
static char *find_speedup(const struct query *query)
{
	const struct planning_survey *survey = &query->survey;
	const struct plan *followed = query_followed(query);

	if (survey->choices.count == 0 || query->network.links.hosts == 1)
		return NULL;
	return choice_speedup(&survey->choices.entries[0],
			      plan_seconds(followed ? followed : &survey->list.plans[0]),
			      WORTH_NOTE, INFINITY);
}

static void print_diagram(const struct query *query)
{
	const struct plan_list *list = &query->survey.list;
	const struct job *job = query->workload.job;
	SCOPED(pattern_release)
	struct pattern best = job_pattern_planned(&list->plans[0]), own = { 0 };
	struct compress_network network;
	bool differs = query_followed(query) != &list->plans[0] && !query->survey.aggregation.world;

	if (!job || job_strategy(job)->chosen_by_plan) {
		query_print_diagram(query, &best, NULL);
		return;
	}
	network = query_network(query);
	own = job_pattern(job, job_choose_plan(job, list), &network);
	query_print_diagram(query, &own, differs ? &best : NULL);
}

static void print_best(const struct query *query, const char *title)
{
	const struct plan *best = &query->survey.list.plans[0];
	const struct plan *ring = plan_best_ring(&query->survey.list);
	SCOPED_FREE char *label = plan_label(best->name);
	SCOPED_BUF struct buf text = { 0 };

	if (!query_is_reference(best))
		buf_addf(&text, ", %.2f times as fast as a ring in the given order",
			 query_gain(query));
	if (ring != best && !query_is_reference(ring))
		buf_addf(&text, " (%.2f in its best order)", ring->step_s / best->step_s);
	query_print(query, "%s: %s%s", title, label, buf_text(&text));
}

static void print_choice(const struct query *query)
{
	const struct plan *chosen = &query->survey.list.plans[0], *followed = query_followed(query);
	SCOPED_FREE char *speedup = find_speedup(query);
	SCOPED_FREE char *label = followed ? plan_label(followed->name) : NULL;

	printf("\n");
	if (!followed)
		query_print(query, "the recipe runs: %s, whose step time is not predicted",
			    query->load.job.sync.entry->name);
	else if (followed != chosen)
		query_print(query, "the recipe runs: %s, %s per step", label,
			    units_show_step(followed->step_s).text);
	print_best(query, followed == chosen ? "chosen" : "fastest plan");
	if (!query->all && query->network.world > 1)
		query_print(query, "limited by: %s", chosen->bottleneck);
	if (chosen->factor >= CHOICE_FREE)
		printf("quality: expect about %.0f %% more steps than bsp needs for the same "
		       "loss\n",
		       100 * (chosen->factor - 1));
	if (query->overlay.length)
		query_print(query, "sync.graph: %s", query->overlay.data);
	if (query->survey.verdict)
		query_print(query, "note: %s", query->survey.verdict);
	if (query->survey.advice)
		query_print(query, "note: %s", query->survey.advice);
	if (speedup)
		query_print(query, "note: %s than %s; add --auto for details", speedup,
			    followed && followed != chosen ? "the recipe" : "this plan");
	if (query->common->quiet)
		return;
	if (query->all)
		plan_label_legend(&query->survey.list);
	else
		plan_label_brief_legend(chosen, label ? label : "");
}

static void add_json(struct json *to, const struct query *query)
{
	SCOPED_FREE char *speedup = find_speedup(query);

	if (speedup)
		json_add_text(to, "advice", speedup);
}

const struct query_report plan_candidates_report = { .print_diagram = print_diagram,
						     .table = fill_table,
						     .print_choice = print_choice,
						     .add_json = add_json };
