/* Candidate clusters from the order of the hosts, which are usually listed rack by rack, and from
 * the clusters that are proven. */
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

static bool suspect_block(struct survey *survey, size_t first, size_t size, enum suspect_kind kind)
{
	SCOPED_FREE bool *members = xcalloc(survey->hosts, sizeof(*members));

	for (size_t host = first; host < first + size; host++)
		members[host] = true;
	return survey_suspect(survey, members, kind);
}

static bool in_a_row(const bool *members, size_t hosts)
{
	size_t edges = members[0];

	for (size_t host = 1; host < hosts; host++)
		edges += members[host] != members[host - 1];
	return edges + members[hosts - 1] == 2;
}

/* If one block is a cluster the others are probably, too, and need less evidence. */
void survey_suspect_siblings(struct survey *survey, size_t number)
{
	size_t first = 0, size = survey->suspects[number].size;
	enum suspect_kind kind = 2 * size < survey->hosts ? SUSPECT_SLOW : SUSPECT_GUESSED;

	if (!in_a_row(survey->suspects[number].members, survey->hosts))
		return;
	while (!survey->suspects[number].members[first])
		first++;
	for (first %= size; first + size <= survey->hosts; first += size)
		suspect_block(survey, first, size, kind);
}

/* The hosts outside all proven clusters are probably a cluster, too, once they are few enough. */
void survey_suspect_rest(struct survey *survey, size_t number)
{
	SCOPED_FREE bool *rest = xcalloc(survey->hosts, sizeof(*rest));
	size_t size = 0;

	for (size_t host = 0; host < survey->hosts; host++) {
		rest[host] = true;
		for (size_t i = 0; i < survey->suspect_count; i++)
			if (survey->suspects[i].proven && survey->suspects[i].members[host])
				rest[host] = false;
		size += rest[host];
	}
	if (size < 2 * survey->suspects[number].size)
		survey_suspect(survey, rest, SUSPECT_GUESSED);
}

static bool has_segment(const struct survey *survey, const bool *members, enum survey_direction way)
{
	for (size_t s = 2 * survey->hosts; s < survey->model.segment_count; s++) {
		const struct link_segment *segment = &survey->model.segments[s];

		if (!memcmp(way == SURVEY_UP ? segment->from : segment->to, members, survey->hosts))
			return true;
	}
	return false;
}

/* Most uplinks are symmetric, and other segments may have hidden one direction from its test. */
bool survey_suspect_again(struct survey *survey)
{
	for (size_t i = 0; i < survey->suspect_count; i++) {
		struct suspect *suspect = &survey->suspects[i];

		if (suspect->kind != SUSPECT_SLOW || !suspect->proven || suspect->retried)
			continue;
		for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++)
			if (!has_segment(survey, suspect->members, way)) {
				suspect->tried[way] = TEST_SPREAD;
				suspect->retried = true;
				return true;
			}
	}
	return false;
}

/* Tests the first half, third and so on of the hosts, for the largest that shares an uplink. */
bool survey_blocks(struct survey *survey)
{
	struct blocks *blocks = &survey->blocks;

	if (survey->hosts < 4 || survey_must_stop(survey, survey->passes == 0 ? 0.6 : 0.95))
		return false;
	if (survey->passes++ == 0)
		blocks->size = survey->hosts;
	else if (survey_segments(survey))
		return true;
	if (blocks->under_test && survey->suspects[blocks->suspect].proven) {
		survey->suspects[blocks->suspect].tried[SURVEY_DOWN] = 0;
		survey->suspects[blocks->suspect].kind = SUSPECT_SLOW;
		survey_suspect_siblings(survey, blocks->suspect);
		blocks->size = 0;
	}
	blocks->under_test = false;
	while (blocks->size > 2) {
		if (survey->hosts % --blocks->size != 0 ||
		    !suspect_block(survey, 0, blocks->size, SUSPECT_GUESSED))
			continue;
		blocks->under_test = true;
		blocks->suspect = survey->suspect_count - 1;
		survey->suspects[blocks->suspect].tried[SURVEY_DOWN] = TEST_SPREAD | TEST_ALL;
		break;
	}
	return survey_segments(survey);
}
