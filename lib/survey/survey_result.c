/* Turns the model of a survey into links. */
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

#define LEAST_EVIDENCE 0.25

/* The group that has exactly the hosts on one side of a cut; NULL: none. */
static const char *group_on_side(const struct survey *survey, const bool *inside, bool side)
{
	const char *name = NULL;

	for (size_t host = 0; host < survey->hosts; host++)
		if (inside[host] == side)
			name = survey->groups[host];
	for (size_t host = 0; name && host < survey->hosts; host++) {
		const char *group = survey->groups[host];

		if ((inside[host] == side) != (group && strcmp(group, name) == 0))
			return NULL;
	}
	return name;
}

static char *channel_name(const struct survey *survey, size_t channel)
{
	static const char *const ways[] = { "up", "down" };
	const bool *inside = survey->model[channel / 2].inside;
	const char *inner = group_on_side(survey, inside, true);
	const char *outer = group_on_side(survey, inside, false);
	size_t way = channel % 2;
	struct buf name = { 0 };

	if (channel / 2 < survey->hosts)
		return xasprintf("%s.%s", survey->links.names[channel / 2], ways[way]);
	if (inner || outer)
		return xasprintf("%s.%s", inner ? inner : outer, ways[inner ? way : way ^ 1]);
	for (size_t host = 0; host < survey->hosts; host++)
		if (inside[host])
			buf_addf(&name, "%s%s", name.length ? "," : "{", survey->links.names[host]);
	buf_addf(&name, "}.%s", ways[way]);
	return buf_take(&name);
}

/* False if the channel has carried all that the others let through, except for an ordinary NIC. */
static bool is_segment(const struct survey *survey, size_t number)
{
	const struct survey_channel *channel = survey_channel(survey, number);
	bool limits = channel->evidence >= LEAST_EVIDENCE ||
		      (channel->held > 0 && SURVEY_FULL * channel->offered > channel->capacity);

	if (number / 2 < survey->hosts)
		return channel->capacity > 0 &&
		       (limits || SURVEY_FULL * channel->capacity < survey->fastest);
	return survey->model[number / 2].kind == SURVEY_CUT && limits && !survey->params.pairs_only;
}

static void write_segment(struct survey *survey, size_t number)
{
	const struct survey_channel *channel = survey_channel(survey, number);
	SCOPED_FREE char *name = channel_name(survey, number);
	struct link_segment *segment = links_add_segment(&survey->links, name, channel->capacity);

	if (channel->held > 0)
		segment->spread = channel->spread;
	for (size_t host = 0; host < survey->hosts; host++) {
		segment->from[host] =
			survey->model[number / 2].inside[host] == (number % 2 == SURVEY_UP);
		segment->to[host] = !segment->from[host];
	}
}

/* Only a complete model predicts the pairs that were not measured. */
static void write_pair(struct survey *survey, struct survey_flow flow)
{
	const struct survey_pair *pair = survey_pair(survey, flow);
	const struct survey_channel *narrowest = survey_narrowest(survey, flow);
	struct link_pair *out = links_pair(&survey->links, (size_t)flow.from, (size_t)flow.to);
	bool slow = survey_is_slow(survey, flow);

	if (!narrowest || pair->failed || (pair->best == 0 && survey->links.incomplete))
		return;
	if (pair->tested && (slow || survey->irregular)) {
		if (survey_pair_agrees(pair))
			out->bytes_per_s = (pair->best + pair->second) / 2;
		out->spread = fmax(1 - pair->second / pair->best, narrowest->spread);
	} else if (!slow || !survey->links.incomplete) {
		out->bytes_per_s = fmin(narrowest->capacity, survey->top_rate);
		out->spread = narrowest->spread;
	}
}

/* Gives the NICs above the ceiling one rate, so that noise does not pass for structure. */
static void level_nics(struct survey *survey)
{
	double sum = 0, count = 0;

	for (size_t c = 0; c < 2 * survey->hosts; c++)
		if (survey_channel(survey, c)->capacity > survey->ceiling) {
			sum += survey_channel(survey, c)->capacity;
			count++;
		}
	for (size_t c = 0; c < 2 * survey->hosts; c++)
		if (survey_channel(survey, c)->capacity > survey->ceiling)
			*survey_channel(survey, c) =
				(struct survey_channel){ .capacity =
								 fmin(sum / count, survey->fastest),
							 .spread = survey->noise,
							 .held = 1 };
}

void survey_write_result(struct survey *survey)
{
	level_nics(survey);
	for (size_t channel = 0; channel < 2 * survey->link_count; channel++)
		if (is_segment(survey, channel))
			write_segment(survey, channel);
	for (int from = 0; from < (int)survey->hosts; from++)
		for (int to = 0; to < (int)survey->hosts; to++)
			if (from != to)
				write_pair(survey, (struct survey_flow){ from, to });
}
