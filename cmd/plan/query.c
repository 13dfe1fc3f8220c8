/* The request and the result of `dstrain plan`. */
#include "cmd/plan/query.h"

#include <stdarg.h>
#include <stdio.h>

#include "cmd/cli/flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/plan_label.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

enum { GROUPS_SHOWN = 8, RANKS_SHOWN = 8 };

/* "h1", or "h1:0" where a host has several. */
static void add_rank(const struct query *query, int rank, struct buf *out)
{
	int host = query->network.host_of[rank], first = rank;

	buf_addf(out, "%s", query->network.links.names[host]);
	while (first > 0 && query->network.host_of[first - 1] == host)
		first--;
	if (query->slots[host] > 1)
		buf_addf(out, ":%d", rank - first);
}

/* "h1 h2 | h3 h4", truncated unless --verbose. */
static void add_groups(const struct query *query, const struct partition *phase, struct buf *out)
{
	const int *ranks = phase->ranks;
	bool all = query->common->verbose;

	PARTITION_GROUPS (phase, g, ranks) {
		if (g == GROUPS_SHOWN && !all) {
			buf_addf(out, " | and %d more", phase->groups - g);
			return;
		}
		buf_addf(out, "%s", g ? " | " : "");
		for (int i = 0; i < phase->sizes[g]; i++) {
			if (i == RANKS_SHOWN && phase->groups > 1 && !all) {
				buf_addf(out, " and %d more", phase->sizes[g] - i);
				break;
			}
			buf_addf(out, "%s", i ? " " : "");
			add_rank(query, ranks[i], out);
		}
	}
}

bool query_is_reference(const struct plan *plan)
{
	return plan->kind == PLAN_RING && !plan->compressed && plan_is_in_given_order(plan);
}

double query_gain(const struct query *query)
{
	const struct plan_list *list = &query->survey.list;

	for (size_t i = 0; i < list->count; i++)
		if (query_is_reference(&list->plans[i]))
			return list->plans[0].step_s > 0
				       ? list->plans[i].step_s / list->plans[0].step_s
				       : 1;
	return 1;
}

void query_print(const struct query *query, const char *format, ...)
{
	SCOPED_FREE char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	if (query->all)
		puts(text);
	else
		output_paragraph("%s", text);
}

void query_print_groups(const struct query *query, const struct plan *chosen)
{
	if (chosen->kind == PLAN_DS_SYNC)
		printf("averaging groups, separated by |:\n");
	for (int p = 0; p < chosen->schedule.phases; p++) {
		SCOPED_BUF struct buf out = { 0 };

		if (chosen->kind != PLAN_DS_SYNC)
			buf_addf(&out, "order: ");
		else if (!plan_label_steps(&chosen->schedule, p, &out))
			continue;
		add_groups(query, &chosen->schedule.phase[p], &out);
		query_print(query, "%s", buf_text(&out));
	}
}
