/* The table of candidates that `dstrain plan` prints. */
#include "cmd/plan/plan_candidates.h"

#include <stdlib.h>

#include "cmd/cli/plan_label.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/plan/plan.h"

static void add_milliseconds(struct table *table, double seconds)
{
	table_add(table, seconds < 0.1 ? "%.2f" : "%.1f", seconds * 1e3);
}

static void add_candidate(struct table *table, const struct plan *plan, bool coded)
{
	char text[32], *label = plan_label(plan->name);

	table_add(table, "%s", label);
	free(label);
	add_milliseconds(table, plan->step_s);
	add_milliseconds(table, plan->comm_s);
	if (coded)
		add_milliseconds(table, plan->codec_s);
	table_add(table, "%s", units_show_bytes(text, sizeof(text), plan->bytes_sent));
	if (plan->exact_after)
		table_add(table, "%d", plan->exact_after);
	else
		table_add(table, "never");
	table_add(table, "%.1f", plan->distance);
	table_add(table, "%.2f", plan->factor);
	table_add(table, "%s", plan->bottleneck);
}

void plan_candidates_table(struct table *table, const struct plan_list *list, bool coded)
{
	static const char *const head[] = { "plan",	   "step ms",	 "comm ms",
					    "sent/step",   "sync steps", "drift",
					    "step factor", "bottleneck", NULL };
	static const char *const coded_head[] = { "plan",     "step ms",     "comm ms",
						  "codec ms", "sent/step",   "sync steps",
						  "drift",    "step factor", "bottleneck",
						  NULL };

	table->align = coded ? "lrrrrrrrl" : "lrrrrrrl";
	table_head(table, coded ? coded_head : head);
	for (size_t i = 0; i < list->count; i++)
		add_candidate(table, &list->plans[i], coded);
}
