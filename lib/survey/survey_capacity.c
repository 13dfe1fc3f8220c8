/* Estimates the capacities of shared segments from all steps that should have filled them. */
#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

/* Sums of the flows over a segment, measured and expected. */
static struct survey_sums segment_sums(struct survey *survey, const struct survey_trial *trial,
				       size_t s, double *alone)
{
	const struct link_segment *segment = &survey->model.segments[s];
	SCOPED_FREE double *rates = survey_expect(survey, trial);
	struct survey_sums sums = { 0 };

	*alone = 0;
	for (size_t i = 0; i < trial->step.count; i++) {
		const struct survey_flow *flow = &trial->step.flows[i];

		if (isnan(trial->rates[i]) || !link_crosses(segment, flow->from, flow->to))
			continue;
		sums.expected += rates[i];
		sums.got += trial->rates[i];
		sums.flows++;
		*alone += links_rate(&survey->model, flow->from, flow->to);
	}
	return sums;
}

/* True if a trial should have filled a segment: its sum is then a reading of the capacity. */
static bool filled(struct survey *survey, const struct survey_trial *trial, size_t s,
		   struct survey_sums *sums)
{
	double alone;

	if (trial->step.kind != SURVEY_FLOWS || trial->step.count < 2)
		return false;
	*sums = segment_sums(survey, trial, s, &alone);
	return sums->expected >= 0.98 * survey->model.segments[s].bytes_per_s &&
	       alone > 1.1 * sums->expected;
}

/* Takes readings from every step that should have filled the segment. Returns false if the steps do
 * not distinguish a model with the segment from one without it, or favour the latter. */
static bool keep_segment(struct survey *survey, size_t s, double *readings)
{
	double *capacity = &survey->model.segments[s].bytes_per_s, was = *capacity, alone;
	double got = 0, with = 0, without = 0;
	size_t count = 0;

	for (size_t t = 0; t < survey->taken; t++) {
		struct survey_sums sums, other;

		if (!filled(survey, &survey->trials[t], s, &sums))
			continue;
		readings[count++] = sums.got;
		*capacity = INFINITY;
		other = segment_sums(survey, &survey->trials[t], s, &alone);
		*capacity = was;
		if (other.expected < 1.1 * sums.expected)
			continue;
		got += sums.got;
		with += sums.expected;
		without += other.expected;
	}
	if (count > 2)
		*capacity = survey_plateau(readings, count);
	survey->model.segments[s].spread =
		count > 1 ? survey_interval(survey, readings, count, *capacity) : NAN;
	return got < 0.5 * (with + without);
}

size_t survey_fill(struct survey *survey, size_t number, bool *busy, struct survey_flow *flows)
{
	const struct link_segment *segment = &survey->model.segments[number];
	double wanted = 1.3 * segment->bytes_per_s;
	size_t hosts = survey->hosts, count = 0, first = survey_draw(survey, hosts * hosts);

	for (size_t i = 0; i < hosts * hosts && wanted > 0; i++) {
		size_t at = (first + i * (hosts + 1)) % (hosts * hosts);
		size_t from = at / hosts, to = at % hosts;

		if (busy[from] || busy[to] || !link_crosses(segment, from, to) ||
		    !survey_works(survey, (int)from, (int)to))
			continue;
		flows[count] = (struct survey_flow){ (int)from, (int)to };
		if (survey_crowded(survey, flows, count + 1, count, number))
			continue;
		wanted -= links_rate(&survey->model, from, to);
		busy[from] = busy[to] = true;
		count++;
	}
	for (size_t i = 0; i < count && wanted > 0; i++)
		busy[flows[i].from] = busy[flows[i].to] = false;
	return wanted > 0 ? 0 : count;
}

void survey_assume_segments(struct survey *survey)
{
	for (size_t i = 0; i < survey->suspect_count; i++) {
		const bool *members = survey->suspects[i].members;
		double up = 0, down = 0;

		for (int from = 0; from < (int)survey->hosts; from++)
			for (int to = 0; to < (int)survey->hosts; to++) {
				double rate = links_pair(&survey->model, from, to)->bytes_per_s;

				if (members[from] && !members[to])
					up = fmax(up, rate);
				if (!members[from] && members[to])
					down = fmax(down, rate);
			}
		survey_add_segment(survey, members, SURVEY_UP, up);
		survey_add_segment(survey, members, SURVEY_DOWN, down);
	}
}

void survey_refine(struct survey *survey)
{
	SCOPED_FREE double *sums = xcalloc(survey->trial_count, sizeof(*sums));

	for (size_t s = survey->model.segment_count; s-- > 2 * survey->hosts;)
		if (!keep_segment(survey, s, sums))
			survey_drop_segment(survey, s);
}
