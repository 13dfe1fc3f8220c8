/*
 * Pairs of a wide-area network. A step takes many round trips there, so there is time for few
 * steps: the round trips show which hosts are at one site, and each pair is read once, concurrently
 * only with flows that leave and enter other sites. This precedes all tests with competing flows,
 * after which congestion control needs many round trips to return to the full rate.
 */
#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

bool survey_is_far(const struct survey *survey, int from, int to)
{
	return links_pair(&survey->links, from, to)->rtt_min_s >= SURVEY_FAR_S;
}

bool survey_is_wide(const struct survey *survey)
{
	return survey->longest_rtt_s >= SURVEY_FAR_S && survey->hosts <= SURVEY_LARGE;
}

/* Hosts are at one site if their round trip is short, also compared with the longest one. */
static void find_sites(struct survey *survey)
{
	int hosts = (int)survey->hosts, *sites = survey->sites;
	double near_s = fmin(SURVEY_FAR_S, survey->longest_rtt_s / 4);
	SCOPED_FREE bool *members = xcalloc(survey->hosts, sizeof(*members));

	for (int host = 0; host < hosts; host++) {
		sites[host] = host;
		for (int other = 0; other < host && sites[host] == host; other++)
			if (links_pair(&survey->links, host, other)->rtt_min_s < near_s)
				sites[host] = sites[other];
	}
	for (int site = 0; site < hosts; site++) {
		for (int host = 0; host < hosts; host++)
			members[host] = sites[host] == site;
		survey_suspect(survey, members, SUSPECT_SLOW);
	}
}

/* True if both flows leave, or both enter, the set of hosts. */
static bool cross_together(const bool *members, struct survey_flow a, struct survey_flow b)
{
	return members[a.from] != members[a.to] && members[a.from] == members[b.from] &&
	       members[a.to] == members[b.to];
}

bool survey_may_compete(const struct survey *survey, const struct survey_flow *flows, size_t count)
{
	static const bool first_two[] = { true, true, false, false };

	for (size_t i = 0; i < count; i++) {
		/* Four hosts need no more steps if their two halves are kept apart as well. */
		if (survey->hosts == ARRAY_SIZE(first_two) && survey->suspect_count == 0 &&
		    cross_together(first_two, flows[i], flows[count]))
			return true;
		for (size_t s = 0; s < survey->suspect_count; s++)
			if (cross_together(survey->suspects[s].members, flows[i], flows[count]))
				return true;
	}
	return false;
}

double survey_site_rate(const struct survey *survey, int from, int to)
{
	const int *sites = survey->sites;
	double best = NAN;

	for (int a = 0; a < (int)survey->hosts; a++)
		for (int b = 0; sites[a] == sites[from] && b < (int)survey->hosts; b++)
			if (sites[b] == sites[to])
				best = fmax(best, survey_measured(survey, a, b)->best);
	return best;
}

static bool is_unread(const struct survey *survey, int from, int to)
{
	return survey_works(survey, from, to) && survey_measured(survey, from, to)->count == 0;
}

/* Adds unread pairs to a step, by increasing distance in the list of hosts. `essential`: only pairs
 * whose sites have no reading yet. Returns the new number of flows. */
static size_t add_unread(const struct survey *survey, bool essential, bool *busy,
			 struct survey_flow *flows, size_t count)
{
	int hosts = (int)survey->hosts;

	for (int i = hosts; i < hosts * hosts && count < survey->at_once; i++) {
		int from = i % hosts, to = (from + i / hosts) % hosts;

		flows[count] = (struct survey_flow){ from, to };
		if (busy[from] || busy[to] || !is_unread(survey, from, to) ||
		    (essential && isfinite(survey_site_rate(survey, from, to))) ||
		    survey_may_compete(survey, flows, count))
			continue;
		busy[from] = busy[to] = true;
		count++;
	}
	return count;
}

/* Beyond half of the time, pairs are left to the last stage unless their sites have no reading. */
bool survey_sites(struct survey *survey)
{
	SCOPED_FREE struct survey_flow *flows = xcalloc(survey->hosts + 1, sizeof(*flows));
	SCOPED_FREE bool *busy = xcalloc(survey->hosts, sizeof(*busy));
	size_t count;

	if (survey->passes++ == 0)
		find_sites(survey);
	count = add_unread(survey, true, busy, flows, 0);
	if (count > 0 || survey->hosts <= 4 || !survey_time_is_up(survey, 0.5))
		count = add_unread(survey, false, busy, flows, count);
	count = survey_add(survey, SURVEY_FLOWS, flows, count, "pairs");
	if (survey->params.adaptive) /* leaves time for one more step */
		survey->least_s = survey->spent_s + (survey->spent_s - survey->done_s);
	return count > 0;
}
