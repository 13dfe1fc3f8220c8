/* Prints the decision that `--auto` would make on a network, and its alternatives. */
#include "cmd/plan/query.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "cmd/train/auto/decisions.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/links/links.h"
#include "lib/plan/plan.h"
#include "runtime/job/job_pattern.h"

enum { TERM_WIDTH = 16 };

static const double PLANNED_GAIN = 1.5; /* of a planned allreduce, required for a note */

/* Steps after which the loss is expected to equal that of bsp; 0: unknown. */
static uint64_t equivalent_steps(const struct choice *choice, const struct choice_env *env)
{
	return (uint64_t)round((double)env->steps * choice->factor);
}

/* Returns the choice as in plan.json, without its groups unless `groups` is set. */
static struct json *candidate_json(const struct choices *choices, size_t i,
				   const struct choice_env *env, bool groups)
{
	const struct choice *choice = &choices->entries[i];
	struct decision decision = { .choice = *choice,
				     .hosts = xcalloc((size_t)env->world, sizeof(char *)) };
	struct json *json;

	for (int rank = 0; rank < env->world; rank++)
		decision.hosts[rank] = env->links->names[env->host_of[rank]];
	json = decision_json(&decision, groups);
	json_add_real(json, "relative_time",
		      choice_seconds(choice) / choice_seconds(choices->entries));
	if (env->steps)
		json_add_count(json, "equivalent_steps", equivalent_steps(choice, env));
	free(decision.hosts);
	return json;
}

static void add_json(struct json *to, const struct query *query)
{
	const struct choices *choices = &query->survey.choices;
	const struct choice_env *env = &query->workload.choice;
	struct json *others = json_array_new();

	for (size_t i = 1; i < choices->count; i++)
		json_add(others, NULL, candidate_json(choices, i, env, false));
	json_add(to, "decision", candidate_json(choices, 0, env, true));
	json_add(to, "alternatives", others);
}

static void fill_table(struct table *table, const struct query *query)
{
	const struct choices *choices = &query->survey.choices;

	table->align = "rrrl";
	table_head(table, (const char *const[]){ "step ms", "step factor", "time to loss", "choice",
						 NULL });
	for (size_t i = 0; i < choices->count; i++) {
		const struct choice *choice = &choices->entries[i];
		bool baseline = choice == choices_baseline(choices);

		if (i >= QUERY_ROWS && !baseline && !query->all)
			continue;
		table_add(table, choice->step_s < 0.1 ? "%.2f" : "%.1f", choice->step_s * 1e3);
		table_add(table, "%.2f", choice->factor);
		table_add(table, "%.2f", choice_seconds(choice) / choice_seconds(choices->entries));
		table_add(table, "%s%s", choice->summary, baseline ? " (baseline)" : "");
	}
}

static void print_reason(const struct query *query, const struct choice *exact)
{
	query_print(query,
		    "reason: exchanging uncompressed gradients takes %s per step, compared with %s "
		    "of compute",
		    units_show_step(exact->comm_s).text, units_show_step(exact->compute_s).text);
	query_print(query, "baseline %s", exact->why);
}

static void print_quality(const struct query *query, const struct choice *choice)
{
	const struct choice_env *env = &query->workload.choice;
	SCOPED_BUF struct buf remedy = { 0 };

	if (choice->factor < CHOICE_FREE) {
		printf("quality: no loss expected\n");
		return;
	}
	if (env->steps)
		buf_addf(&remedy, "; to make up for it, train for %llu steps instead of %zu",
			 (unsigned long long)equivalent_steps(choice, env), env->steps);
	query_print(query,
		    "quality: expect about %.0f %% more steps than bsp needs for the same loss%s",
		    100 * (choice->factor - 1), buf_text(&remedy));
}

/* The gain is relative to the bsp of `--auto`, which a planned allreduce may beat, too. */
static void print_planned_bsp(const struct query *query, double exact_s)
{
	const struct plan_list *plans = &query->survey.list;
	const struct plan *best = NULL;
	SCOPED_FREE char *label = NULL;

	for (const struct plan *plan = plans->plans; plan < plans->plans + plans->count; plan++)
		if (plan_is_allreduce(plan) && !plan->compressed &&
		    (!best || plan->step_s < best->step_s))
			best = plan;
	if (!best || PLANNED_GAIN * best->step_s >= exact_s)
		return;
	label = plan_label(best->name);
	query_print(
		query,
		"note: uncompressed bsp needs only %s per step with the plan '%s', which --auto "
		"does not consider; run plan without --auto to compare",
		units_show_step(best->step_s).text, label);
}

static void print_legend(void)
{
	printf("\nColumns:\n");
	output_definition(2, TERM_WIDTH, "step ms", "predicted time per training step");
	output_definition(2, TERM_WIDTH, "step factor",
			  "expected steps to reach a given loss, relative to bsp");
	output_definition(2, TERM_WIDTH, "time to loss",
			  "step time, plus any averages for evaluations, multiplied by step factor "
			  "and relative to the first row; a safer "
			  "choice is preferred if it is nearly as fast");
}

static void print_choice(const struct query *query)
{
	const struct choices *choices = &query->survey.choices;
	const struct choice_env *env = &query->workload.choice;
	const struct choice *choice = &choices->entries[0];
	SCOPED_JSON struct json *json = candidate_json(choices, 0, env, false);
	double gain = choice->exact_s / choice_seconds(choice);
	struct table flags = { .align = "ll" };

	printf("\n");
	query_print(query, "chosen: %s", choice->summary);
	if (isfinite(gain) && gain >= 1.05)
		query_print(
			query,
			"gain: reaches the same loss %.*f times sooner than uncompressed bsp on "
			"all hosts",
			gain < 10, gain);
	print_planned_bsp(query, choice->exact_s);
	print_reason(query, choices_baseline(choices));
	print_quality(query, choice);
	for (int rank = 0; choice->shares && rank < choice->world; rank++)
		printf("%s %zu%s", rank ? "" : "samples per rank:", choice->shares[rank],
		       rank + 1 == choice->world ? "\n" : "");
	table_add_pair(&flags, "to repeat this choice:", "%s", json_get_text(json, "flags"));
	output_table(&flags);
	if (!query->common->quiet)
		print_legend();
	if (!query->common->quiet && !query->all && choices->count > QUERY_ROWS)
		printf("\nAdd --all for every choice.\n");
}

static void print_diagram(const struct query *query)
{
	struct compress_network network = query_network(query);
	SCOPED(pattern_release)
	struct pattern pattern =
		job_pattern_chosen(&query->load.job, &query->survey.choices.entries[0], &network);

	query_print_diagram(query, &pattern, NULL);
}

const struct query_report plan_auto_report = { .print_diagram = print_diagram,
					       .table = fill_table,
					       .print_choice = print_choice,
					       .add_json = add_json };
