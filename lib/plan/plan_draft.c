/* Shared functions of the files that build plans. */
#include "lib/plan/plan_draft.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/links/links.h"

bool plan_orders_equal(const struct plan_draft *draft, const struct plan_order *a,
		       const struct plan_order *b)
{
	return memcmp(a->ranks, b->ranks, (size_t)draft->env->world * sizeof(int)) == 0;
}

double plan_exposed(const struct plan_draft *draft, double comm_s, double overlap)
{
	return fmax(comm_s - overlap * draft->compute_s, 0);
}

char *plan_bottleneck(const struct cost_env *env, const struct cost *cost)
{
	const struct links *links = env->links;

	if (cost->seconds <= 0)
		return xstrdup("none: nothing is sent");
	if (cost->latency_s > cost->seconds / 2)
		return cost->latency_s < 1 ? xasprintf("latency, %.3g ms of successive messages",
						       cost->latency_s * 1e3)
					   : xasprintf("latency, %.3g s of successive messages",
						       cost->latency_s);
	if (cost->limit >= 0) {
		const struct link_segment *segment = &links->segments[cost->limit];

		return xasprintf("%s, %s, crossed by %d flow%s", segment->name,
				 units_show_bits(segment->bytes_per_s).text, cost->crossing,
				 cost->crossing == 1 ? "" : "s");
	}
	return xasprintf("%s to %s, %s", links->names[cost->from], links->names[cost->to],
			 units_show_bits(links_rate(links, cost->from, cost->to)).text);
}

void plan_list_add(struct plan_list *list, const struct plan *plan)
{
	ARRAY_APPEND(list->plans, list->count, *plan);
}
