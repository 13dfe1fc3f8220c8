/* Tests whether a cluster's hosts share an uplink or downlink: all send to others at once, and the
 * sum falls short of their single rates. TCP shares unfairly, so only sums are meaningful. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

bool survey_suspect(struct survey *survey, const bool *members, enum suspect_kind kind)
{
	struct suspect suspect = { .kind = kind };

	for (size_t host = 0; host < survey->hosts; host++)
		suspect.size += members[host];
	if (suspect.size == 0 || suspect.size == survey->hosts ||
	    (suspect.size == 1 && kind != SUSPECT_DOUBTFUL))
		return false;
	for (size_t i = 0; i < survey->suspect_count; i++)
		if (memcmp(survey->suspects[i].members, members, survey->hosts) == 0)
			return false;
	suspect.members = xcalloc(survey->hosts, sizeof(bool));
	memcpy(suspect.members, members, survey->hosts * sizeof(bool));
	ARRAY_APPEND(survey->suspects, survey->suspect_count, suspect);
	return true;
}

/* Name of the group that has exactly these hosts; NULL if there is none. */
static const char *group_name(const struct survey *survey, const bool *members)
{
	const char *name = NULL;

	for (size_t host = 0; survey->groups && host < survey->hosts; host++)
		if (members[host] && !name)
			name = survey->groups[host];
	for (size_t host = 0; name && host < survey->hosts; host++) {
		const char *group = survey->groups[host];

		if (members[host] != (group && strcmp(group, name) == 0))
			return NULL;
	}
	return name;
}

static char *segment_name(const struct survey *survey, const bool *members,
			  enum survey_direction way)
{
	static const char *const ways[] = { "up", "down" };
	const char *group = group_name(survey, members);
	struct buf name = { 0 };

	if (group)
		return xasprintf("%s.%s", group, ways[way]);
	for (size_t host = 0; host < survey->hosts; host++)
		if (members[host])
			buf_addf(&name, "%s%s", name.length ? "," : "{", survey->links.names[host]);
	buf_addf(&name, "}.%s", ways[way]);
	return buf_take(&name);
}

size_t survey_add_segment(struct survey *survey, const bool *members, enum survey_direction way,
			  double bytes_per_s)
{
	SCOPED_FREE char *name = segment_name(survey, members, way);
	struct link_segment *segment = links_add_segment(&survey->model, name, bytes_per_s);

	for (size_t host = 0; host < survey->hosts; host++) {
		segment->from[host] = members[host] == (way == SURVEY_UP);
		segment->to[host] = !segment->from[host];
	}
	survey_remodel(survey);
	return survey->model.segment_count - 1;
}

/* Smallest cluster of a host, whose hosts may share a segment; -1 - host: none. */
static int home_cluster(const struct survey *survey, int host)
{
	int best = -1 - host;

	for (size_t i = 0; i < survey->suspect_count; i++) {
		const struct suspect *suspect = &survey->suspects[i];

		if (suspect->members[host] && suspect->kind != SUSPECT_DOUBTFUL &&
		    (best < 0 || suspect->size < survey->suspects[best].size))
			best = (int)i;
	}
	return best;
}

/* Flows of a test under construction. */
struct draft {
	struct survey_flow *flows; /* [hosts + 1] */
	size_t count;
	bool *used;	  /* [hosts] */
	int *homes;	  /* [hosts] */
	unsigned *visits; /* [hosts] flows so far to hosts of its cluster */
};

static struct draft draft_new(const struct survey *survey)
{
	struct draft draft = { .flows = xcalloc(survey->hosts + 1, sizeof(*draft.flows)),
			       .used = xcalloc(survey->hosts, sizeof(*draft.used)),
			       .homes = xcalloc(survey->hosts, sizeof(*draft.homes)),
			       .visits = xcalloc(survey->hosts, sizeof(*draft.visits)) };

	for (int host = 0; host < (int)survey->hosts; host++)
		draft.homes[host] = home_cluster(survey, host);
	return draft;
}

static void draft_release(struct draft *draft)
{
	free(draft->flows);
	free(draft->used);
	free(draft->homes);
	free(draft->visits);
}

/* Rates a peer for a member's flow: preferably no known segment limits it, few flows go there
 * already, and it is fast. */
static double peer_merit(const struct survey *survey, struct draft *draft,
			 enum survey_direction way, int inner, int outer)
{
	struct survey_flow flow = survey_flow_of(way, inner, outer);
	double merit = links_pair(&survey->model, flow.from, flow.to)->bytes_per_s;

	draft->flows[draft->count] = flow;
	if (survey_crowded(survey, draft->flows, draft->count + 1, draft->count, SURVEY_NONE))
		merit *= 1e-9;
	return merit * pow(1e-3, draft->visits[outer]);
}

/* Chooses the peer for a member's flow, at random among equals, as neighbours may share another
 * segment. */
static int partner(struct survey *survey, struct draft *draft, enum survey_direction way, int inner)
{
	int hosts = (int)survey->hosts, best = -1, first = (int)survey_draw(survey, survey->hosts);
	double most = 0;

	for (int i = 0; i < hosts; i++) {
		int outer = (i + first) % hosts;
		struct survey_flow flow = survey_flow_of(way, inner, outer);
		double its;

		if (draft->used[outer] || !survey_works(survey, flow.from, flow.to))
			continue;
		its = peer_merit(survey, draft, way, inner, outer);
		if (best >= 0 && its <= 1.1 * most)
			continue;
		best = outer;
		most = its;
	}
	return best;
}

static void draft_add(const struct survey *survey, struct draft *draft, enum survey_direction way,
		      int inner, int outer)
{
	draft->flows[draft->count++] = survey_flow_of(way, inner, outer);
	draft->used[outer] = true;
	for (size_t host = 0; host < survey->hosts; host++)
		draft->visits[host] += draft->homes[host] == draft->homes[outer];
}

/* Adds a flow of each member; `spread`: no two go to the same cluster. */
static void draft_members(struct survey *survey, struct draft *draft, const struct suspect *suspect,
			  enum survey_direction way, bool spread)
{
	int hosts = (int)survey->hosts, first = (int)survey_draw(survey, survey->hosts);

	for (int i = 0; i < hosts; i++) {
		int inner = (i + first) % hosts, outer;

		if (!suspect->members[inner] || !survey_alive(survey, inner))
			continue;
		outer = partner(survey, draft, way, inner);
		if (outer < 0 || (spread && draft->visits[outer] > 0))
			continue;
		draft_add(survey, draft, way, inner, outer);
	}
}

/* Keeps the first half of a test's flows, or every other one. */
static void halve(struct draft *draft, enum survey_direction way, bool other)
{
	size_t half = (draft->count + 1) / 2;

	for (size_t i = 1; i < draft->count; i++)
		for (size_t j = i; j > 0; j--) {
			struct survey_flow *a = &draft->flows[j - 1], *b = &draft->flows[j],
					   old = *a;

			if (way == SURVEY_UP ? a->from < b->from : a->to < b->to)
				break;
			*a = *b;
			*b = old;
		}
	for (size_t i = 0; i < half; i++)
		draft->flows[i] = draft->flows[other ? 2 * i : i];
	draft->count = half;
}

static void hide(const struct survey *survey, struct draft *draft, const struct suspect *suspect)
{
	for (size_t host = 0; host < survey->hosts; host++)
		draft->used[host] = draft->used[host] || suspect->members[host];
}

/* Queues a step of the current test. Returns false if it has no flows. */
static bool add_turn(struct survey *survey, size_t turn)
{
	struct segment_test *test = &survey->test;
	const struct suspect *suspect = &survey->suspects[test->suspect];
	SCOPED(draft_release) struct draft draft = draft_new(survey);

	hide(survey, &draft, suspect);
	test->tail = 0;
	if (test->kind == TEST_JOIN)
		hide(survey, &draft, &survey->suspects[test->joining]);
	draft_members(survey, &draft, suspect, test->way, test->kind == TEST_SPREAD);
	if (test->kind == TEST_HALVES)
		halve(&draft, test->way, turn % 2 == 1);
	if (test->kind == TEST_JOIN) {
		size_t before = draft.count;

		draft_members(survey, &draft, &survey->suspects[test->joining], test->way, false);
		test->tail = draft.count - before;
	}
	return draft.count > 1 && (test->kind != TEST_JOIN || test->tail > 0) &&
	       survey_add(survey, SURVEY_FLOWS, draft.flows, draft.count, "shared links") > 1;
}

static bool survey_segments_start(struct survey *survey, enum segment_test_kind kind, size_t turns)
{
	struct segment_test *test = &survey->test;
	size_t before = survey->trial_count;
	bool useful = true;

	test->kind = kind;
	test->short_count = test->fine_count = 0;
	for (size_t i = 0; i < turns && useful; i++)
		useful = add_turn(survey, i);
	if (survey->trial_count > before)
		return true;
	test->kind = TEST_NONE;
	return false;
}

/* Threshold of the sum below which a trial falls short. */
static double least(struct survey *survey, const struct survey_trial *trial)
{
	const struct segment_test *test = &survey->test;
	size_t count = trial->step.count;
	SCOPED_FREE double *rates = survey_expect(survey, trial);
	double all = 0, tail = 0;

	for (size_t i = 0; i < count; i++) {
		all += rates[i];
		if (i + test->tail >= count)
			tail += rates[i];
	}
	if (test->kind == TEST_JOIN)
		return tail > 0.12 * all ? all - 0.5 * tail : 0;
	return SURVEY_DEFICIT * all;
}

static void count_short(struct survey *survey)
{
	struct segment_test *test = &survey->test;

	for (size_t t = survey->batch; t < survey->trial_count; t++) {
		const struct survey_trial *trial = &survey->trials[t];
		double got = survey_sums(survey, trial).got;

		if (got < least(survey, trial) && got < 0.75 * survey->ceiling)
			test->sums[test->short_count++ % ARRAY_SIZE(test->sums)] = got;
		else
			test->fine_count++;
		test->evident = survey_is_wide(survey) && got < 0.75 * least(survey, trial);
	}
}

/* True if, with the new segment in the model, both halves of its members reach the expected sum,
 * each in one of two trials. */
static bool halves_fill(struct survey *survey)
{
	bool fills[2] = { false, false };

	for (size_t t = survey->batch; t < survey->trial_count; t++) {
		struct survey_sums sums = survey_sums(survey, &survey->trials[t]);

		if (sums.got >= SURVEY_FULL * sums.expected)
			fills[(t - survey->batch) % 2] = true;
	}
	return fills[0] && fills[1];
}

void survey_drop_segment(struct survey *survey, size_t number)
{
	links_drop_segment(&survey->model, number);
	survey_remodel(survey);
}

static bool apart(const struct survey *survey, const struct suspect *a, const struct suspect *b)
{
	for (size_t host = 0; host < survey->hosts; host++)
		if (a->members[host] && b->members[host])
			return false;
	return true;
}

/* Next suspect that may belong to the segment just found. */
static bool next_join(struct survey *survey, size_t first)
{
	struct segment_test *test = &survey->test;

	for (test->joining = first; test->joining < survey->suspect_count; test->joining++)
		if (survey->suspects[test->joining].kind == SUSPECT_DOUBTFUL &&
		    apart(survey, &survey->suspects[test->suspect],
			  &survey->suspects[test->joining]) &&
		    survey_segments_start(survey, TEST_JOIN, 2))
			return true;
	test->kind = TEST_NONE;
	return false;
}

void survey_join(struct survey *survey, size_t number, enum survey_direction way,
		 const bool *joining)
{
	struct link_segment *segment = &survey->model.segments[number];

	for (size_t host = 0; host < survey->hosts; host++)
		if (joining[host]) {
			segment->from[host] = way == SURVEY_UP;
			segment->to[host] = way != SURVEY_UP;
		}
	free(segment->name);
	segment->name = segment_name(survey, way == SURVEY_UP ? segment->from : segment->to, way);
	survey_remodel(survey);
}

/*
 * True if the test needs more steps. A suspect from rates is decided by the majority of three. One
 * that was found or guessed must fall short with any peers, by the same amount, as the peers could
 * be the reason.
 */
static bool undecided(const struct survey *survey)
{
	const struct segment_test *test = &survey->test;

	if (test->kind == TEST_HALVES)
		return false;
	switch (test->kind == TEST_JOIN ? SUSPECT_SLOW : survey->suspects[test->suspect].kind) {
	case SUSPECT_GUESSED: return test->fine_count == 0 && test->short_count < 3;
	case SUSPECT_FOUND: return test->fine_count == 0 && test->short_count < 5;
	default:
		return test->short_count < (test->evident ? 1 : 2) &&
		       test->fine_count <= test->short_count;
	}
}

static bool believed(struct survey *survey)
{
	struct segment_test *test = &survey->test;
	enum suspect_kind kind = survey->suspects[test->suspect].kind;
	unsigned count = test->short_count;

	if (test->kind == TEST_JOIN || (kind != SUSPECT_GUESSED && kind != SUSPECT_FOUND))
		return test->short_count > test->fine_count;
	if (test->fine_count > 0 || count < 2)
		return false;
	survey_plateau(test->sums, count); /* sorts */
	return test->sums[count > 2 ? count - 2 : count - 1] >= SURVEY_FULL * test->sums[0];
}

/* Evaluates the completed test. Returns true if it has started another one. */
static bool conclude(struct survey *survey)
{
	struct segment_test *test = &survey->test;
	struct suspect *suspect = &survey->suspects[test->suspect];
	bool is_short = believed(survey);

	if (test->kind == TEST_JOIN) {
		if (is_short)
			survey_join(survey, test->segment, test->way,
				    survey->suspects[test->joining].members);
		return next_join(survey, test->joining + 1);
	}
	if (test->kind == TEST_HALVES) {
		if (halves_fill(survey))
			return next_join(survey, 0);
		survey_drop_segment(survey, survey->model.segment_count - 1);
		suspect->proven = false;
		return false;
	}
	if (!is_short)
		return false;
	test->segment = survey_add_segment(survey, suspect->members, test->way,
					   survey_plateau(test->sums, test->short_count));
	suspect->tried[test->way] = TEST_SPREAD | TEST_ALL;
	suspect->proven = true;
	survey_extend(survey, suspect->kind == SUSPECT_FOUND ? 2 : 1.25);
	if (suspect->kind == SUSPECT_GUESSED && survey_segments_start(survey, TEST_HALVES, 4))
		return true;
	return next_join(survey, 0);
}

/* Selects the smallest cluster without this kind of test. */
static bool next_suspect(struct survey *survey, enum segment_test_kind kind,
			 enum survey_direction way)
{
	for (;;) {
		struct suspect *best = NULL;

		for (size_t i = 0; i < survey->suspect_count; i++) {
			struct suspect *it = &survey->suspects[i];

			if (it->kind != SUSPECT_DOUBTFUL && !(it->tried[way] & kind) &&
			    (!best || it->size < best->size))
				best = it;
		}
		if (!best)
			return false;
		best->tried[way] |= kind;
		survey->test.suspect = (size_t)(best - survey->suspects);
		survey->test.way = way;
		if (!survey_segments_start(survey, kind, survey_is_wide(survey) ? 1 : 2))
			continue;
		if (survey->trials[survey->trial_count - 1].step.count == best->size)
			best->tried[way] |= TEST_ALL;
		return true;
	}
}

bool survey_segments(struct survey *survey)
{
	struct segment_test *test = &survey->test;

	if (survey->hosts < 3)
		return false;
	if (test->kind != TEST_NONE) {
		count_short(survey);
		if (undecided(survey) && add_turn(survey, 0))
			return true;
		if (conclude(survey))
			return true;
		test->kind = TEST_NONE;
	}
	for (enum segment_test_kind kind = TEST_SPREAD; kind <= TEST_ALL; kind++)
		for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++)
			if (next_suspect(survey, kind, way))
				return true;
	return survey_suspect_again(survey) && survey_segments(survey);
}
