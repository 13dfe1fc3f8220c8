/* Repeats imprecise measurements: pairs whose readings other flows may have disturbed, or whose
 * interval is wide, and segments. Starts with the worst, and combines flows that share nothing. */
#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

enum { PASSES = 8, PASSES_LARGE = 3 };

struct candidate {
	struct survey_flow flow;
	double spread; /* INFINITY: no undisturbed reading */
};

static int wider(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->spread != y->spread)
		return (x->spread < y->spread) - (x->spread > y->spread);
	return x->flow.from != y->flow.from ? x->flow.from - y->flow.from : x->flow.to - y->flow.to;
}

/* True if a pair is slower than its known path, perhaps because of an unknown shared segment. */
static bool doubtful(const struct survey *survey, const struct survey_flow *flow)
{
	return survey_measured(survey, flow->from, flow->to)->best <
	       SURVEY_FULL * survey_room(survey, flow->from, flow->to);
}

/* Selects independent flows: no host twice, no segment overfull, and, the second time, at most one
 * doubtful flow. The others stay in the list. */
static size_t pack(const struct survey *survey, struct candidate *waiting, size_t *left,
		   struct survey_flow *flows)
{
	SCOPED_FREE bool *busy = xcalloc(survey->hosts, sizeof(*busy));
	size_t count = 0, kept = 0, in_doubt = 0;

	for (size_t i = 0; i < *left; i++) {
		struct candidate candidate = waiting[i];
		bool fits = count < survey->at_once && !busy[candidate.flow.from] &&
			    !busy[candidate.flow.to];

		flows[count] = candidate.flow;
		fits = fits && !survey_crowded(survey, flows, count + 1, count, SURVEY_NONE) &&
		       !(survey_is_wide(survey) && survey_may_compete(survey, flows, count));
		if (fits && survey->passes > 1 && survey->hosts <= SURVEY_LARGE &&
		    doubtful(survey, &candidate.flow))
			fits = in_doubt++ == 0;
		if (!fits) {
			waiting[kept++] = candidate;
			continue;
		}
		busy[candidate.flow.from] = busy[candidate.flow.to] = true;
		count++;
	}
	*left = kept;
	return count;
}

/* True if many of the latest readings differ from earlier ones, which were then disturbed. */
static bool unsteady(const struct survey *survey)
{
	size_t again = 0, other = 0;

	for (size_t t = survey->batch; t < survey->trial_count; t++)
		for (size_t i = 0; i < survey->trials[t].step.count; i++) {
			const struct survey_flow *flow = &survey->trials[t].step.flows[i];
			double rate = survey->trials[t].rates[i];
			double best = survey_measured(survey, flow->from, flow->to)->best;

			if (isnan(rate))
				continue;
			again++;
			other += rate < SURVEY_FULL * best;
		}
	return other * 4 > again;
}

/* Lists pairs round by round, wide intervals first. */
static struct candidate *list_pairs(const struct survey *survey, size_t *count)
{
	size_t hosts = survey->hosts;
	struct candidate *list = NULL;

	*count = 0;
	for (size_t i = 0; i < hosts * hosts; i++) {
		int from = (int)(i % hosts), to = (int)((i / hosts + i % hosts) % hosts);
		double spread = links_pair(&survey->links, from, to)->spread;

		if (!survey_unsettled(survey, from, to))
			continue;
		ARRAY_APPEND(list, *count,
			     (struct candidate){ { from, to }, isnan(spread) ? INFINITY : spread });
	}
	return list;
}

/* Queues a step that fills as many imprecise segments as fit together. */
static void read_segments(struct survey *survey)
{
	size_t first = 2 * survey->hosts, count = 0;
	SCOPED_FREE struct survey_flow *flows = xcalloc(survey->hosts + 1, sizeof(*flows));
	SCOPED_FREE bool *busy = xcalloc(survey->hosts, sizeof(*busy));

	for (size_t s = first; s < survey->model.segment_count; s++) {
		if (survey->model.segments[s].spread <= survey->params.precision)
			continue;
		count += survey_fill(survey, s, busy, flows + count);
	}
	if (count > 1 && !survey_time_is_up(survey, 1))
		survey_add(survey, SURVEY_FLOWS, flows, count, "rechecking shared links");
}

bool survey_settle(struct survey *survey)
{
	size_t hosts = survey->hosts, left, count, before = survey->trial_count;
	SCOPED_FREE struct survey_flow *flows = NULL;
	SCOPED_FREE struct candidate *waiting = NULL;

	if (survey->passes++ == (hosts > SURVEY_LARGE ? PASSES_LARGE : PASSES))
		return false;
	if (survey->passes == 1)
		survey_climb_again(survey);
	else if (unsteady(survey))
		survey->at_once = (survey->at_once + 1) / 2;
	if (!survey->params.pairs_only) {
		survey_refine(survey);
		read_segments(survey);
	}
	waiting = list_pairs(survey, &left);
	if (waiting && survey->passes > 1)
		qsort(waiting, left, sizeof(*waiting), wider);
	flows = xcalloc(hosts + 1, sizeof(*flows));
	while (!survey_time_is_up(survey, 1) && left > 0 &&
	       (count = pack(survey, waiting, &left, flows)) > 0)
		survey_add(survey, SURVEY_FLOWS, flows, count, "rechecking pairs");
	return survey->trial_count > before;
}
