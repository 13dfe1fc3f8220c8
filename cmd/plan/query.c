/* The request and the result of `dstrain plan`. */
#include "cmd/plan/query.h"

#include <stdarg.h>
#include <stdio.h>

#include "cmd/cli/diagram.h"
#include "cmd/cli/flags.h"
#include "cmd/cli/output.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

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

const struct plan *query_followed(const struct query *query)
{
	const struct job *job = query->workload.job;
	const struct plan *plan;

	if (!job)
		return &query->survey.list.plans[0];
	plan = job_choose_plan(job, &query->survey.list);
	return plan && planning_predicts(plan, job) ? plan : NULL;
}

struct compress_network query_network(const struct query *query)
{
	return job_network(&query->load.job, &query->network, query->network.world,
			   (size_t)query->workload.plan.bytes / sizeof(float));
}

void query_print_diagram(const struct query *query, const struct pattern *pattern,
			 const struct pattern *faster)
{
	diagram_print(&(struct diagram){ .links = &query->network.links,
					 .pattern = pattern,
					 .faster = faster,
					 .host_of = query->network.host_of,
					 .world = query->network.world,
					 .complete = query->common->verbose });
}
