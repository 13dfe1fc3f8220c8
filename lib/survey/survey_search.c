/*
 * Search for segments that no single pair reveals, such as a rack's uplink that two hosts do not
 * fill: measures random sets of flows, reduces a set whose sum falls short to the flows that share
 * a segment, and finds the other hosts behind it.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

enum { BARREN = 6, SLOW_PAIRS = 3 };

/* True if a flow that no known segment limits, or the sum of these, falls short. */
static bool falls_short(struct survey *survey, const struct survey_trial *trial)
{
	size_t count = trial->step.count;
	SCOPED_FREE double *rates = survey_expect(survey, trial);
	double got = 0, expected = 0;
	bool is_short = false;

	for (size_t i = 0; i < count; i++) {
		if (isnan(trial->rates[i]))
			continue;
		got += trial->rates[i];
		expected += rates[i];
		is_short = is_short || trial->rates[i] < SURVEY_FULL * rates[i];
	}
	return (is_short || got < 0.92 * expected) && got < 0.75 * survey->ceiling;
}

static bool last_is_short(struct survey *survey)
{
	return falls_short(survey, &survey->trials[survey->trial_count - 1]);
}

static bool survey_search_ask(struct survey *survey, const struct survey_flow *flows, size_t count)
{
	return survey_add(survey, SURVEY_FLOWS, flows, count, "searching for more shared links") >
	       0;
}

/* Queues a set of flows: in turn one that fell short before the search, and a random one. */
static bool hunt(struct survey *survey)
{
	struct search *search = &survey->search;

	search->phase = SEARCH_HUNT;
	search->again = false;
	search->flows = xrealloc(search->flows, survey->hosts + 1, sizeof(*search->flows));
	search->count =
		search->clean % 2 ? 0 : survey_short_flows(survey, search->earlier, search->flows);
	if (search->count == 0)
		search->count = survey_random_flows(survey, search->flows);
	return search->count > 1 && survey_search_ask(survey, search->flows, search->count);
}

static unsigned hunts_needed(const struct survey *survey)
{
	size_t needed = 5 * survey->hosts / survey->at_once;

	return needed < 4 ? 4 : needed > 12 ? 12 : (unsigned)needed;
}

struct ranked {
	struct survey_flow flow;
	double part;
};

static int lower(const void *a, const void *b)
{
	const struct ranked *x = a, *y = b;

	if (x->part != y->part)
		return (x->part > y->part) - (x->part < y->part);
	return x->flow.from - y->flow.from;
}

/* Sorts flows by their fraction of the expected rate, lowest first: those share the segment. */
static void rank_flows(struct survey *survey)
{
	struct search *search = &survey->search;
	const struct survey_trial *trial = &survey->trials[survey->trial_count - 1];
	SCOPED_FREE struct ranked *ranked = xcalloc(trial->step.count, sizeof(*ranked));
	SCOPED_FREE double *rates = survey_expect(survey, trial);

	search->count = 0;
	for (size_t i = 0; i < trial->step.count; i++)
		if (!isnan(trial->rates[i]))
			ranked[search->count++] =
				(struct ranked){ trial->step.flows[i], trial->rates[i] / rates[i] };
	qsort(ranked, search->count, sizeof(*ranked), lower);
	for (size_t i = 0; i < search->count; i++)
		search->flows[i] = ranked[i].flow;
}

static bool ask_first(struct survey *survey, size_t count)
{
	struct search *search = &survey->search;

	search->tested = count;
	return survey_search_ask(survey, search->flows, count);
}

static bool begin_reduce(struct survey *survey)
{
	struct search *search = &survey->search;

	rank_flows(survey);
	search->phase = SEARCH_REDUCE;
	search->again = false;
	search->fixed = 0;
	search->low = 0;
	search->high = search->count;
	return search->count > 0 && ask_first(survey, (search->count + 1) / 2);
}

/* Moves the flow that turns too few into enough to the front: it is needed. */
static void fix_flow(struct search *search)
{
	struct survey_flow needed = search->flows[search->high - 1];

	memmove(&search->flows[search->fixed + 1], &search->flows[search->fixed],
		(search->high - 1 - search->fixed) * sizeof(needed));
	search->flows[search->fixed++] = needed;
	search->count = search->high;
	search->low = search->fixed - 1;
}

/* Lists the hosts outside the set, then those in it. */
static int *other_hosts(struct survey *survey, size_t *count)
{
	const struct search *search = &survey->search;
	int *hosts = survey_alive_hosts(survey, count);
	SCOPED_FREE bool *used = xcalloc(survey->hosts, sizeof(*used));
	size_t outside = 0;

	for (size_t i = 0; i < search->fixed; i++)
		used[search->flows[i].from] = used[search->flows[i].to] = true;
	for (size_t i = 0; i < *count; i++)
		if (!used[hosts[i]]) {
			int host = hosts[i];

			hosts[i] = hosts[outside];
			hosts[outside++] = host;
		}
	return hosts;
}

static int *end_of(struct survey_flow *flow, enum survey_direction way)
{
	return way == SURVEY_UP ? &flow->from : &flow->to;
}

/* Queues the set with the same hosts on one side, and others on the other side. */
static void ask_side(struct survey *survey, enum survey_direction way)
{
	struct search *search = &survey->search;
	SCOPED_FREE struct survey_flow *flows = xcalloc(search->fixed, sizeof(*flows));
	size_t others, next = 0, count = 0;
	SCOPED_FREE int *hosts = other_hosts(survey, &others);
	SCOPED_FREE bool *near = xcalloc(survey->hosts, sizeof(*near));

	for (size_t i = 0; i < search->fixed; i++)
		near[*end_of(&search->flows[i], way)] = true;
	for (size_t i = 0; i < search->fixed; i++) {
		while (next < others && near[hosts[next]])
			next++;
		if (next == others)
			break;
		flows[count] = search->flows[i];
		*end_of(&flows[count++], !way) = hosts[next++];
	}
	survey_search_ask(survey, flows, count);
}

static bool begin_sides(struct survey *survey)
{
	size_t before = survey->trial_count;

	survey->search.phase = SEARCH_SIDES;
	for (int turn = 0; turn < 2; turn++)
		for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++)
			ask_side(survey, way);
	return survey->trial_count > before;
}

static bool reduce(struct survey *survey)
{
	struct search *search = &survey->search;
	bool is_short = last_is_short(survey);

	if (is_short && !search->again) {
		search->again = true;
		return ask_first(survey, search->tested);
	}
	search->again = false;
	if (is_short)
		search->high = search->tested;
	else
		search->low = search->tested;
	if (search->high - search->low == 1) {
		if (search->high == search->fixed)
			return begin_sides(survey);
		fix_flow(search);
		search->high = search->count;
		if (search->count == search->fixed)
			return begin_sides(survey);
	}
	return ask_first(survey, search->low + (search->high - search->low + 1) / 2);
}

/* A single flow that falls short means that its pair is slower than assumed. After some of these,
 * no pair is assumed to be faster than measured. */
static void lower_hints(struct survey *survey)
{
	const struct survey_flow *flow = &survey->search.flows[0];
	bool all = ++survey->search.slow_pairs >= SLOW_PAIRS;

	for (int from = 0; from < (int)survey->hosts; from++)
		for (int to = 0; to < (int)survey->hosts; to++)
			if (all || (from == flow->from && to == flow->to))
				survey_measured(survey, from, to)->hint =
					survey_measured(survey, from, to)->best;
}

static bool survey_search_give_up(struct survey *survey)
{
	return ++survey->search.barren < BARREN && hunt(survey);
}

/* Peers for tests: the other ends of the set, in random order, then known non-members, then all
 * others. hosts[*count], caller frees. */
static int *far_ends(struct survey *survey, size_t *count)
{
	struct search *search = &survey->search;
	SCOPED_FREE int *hosts = survey_alive_hosts(survey, count);
	int *ends = xcalloc(*count, sizeof(*ends));
	SCOPED_FREE int *rank = xcalloc(survey->hosts, sizeof(*rank));
	size_t used = 0;

	for (size_t host = 0; host < survey->hosts; host++)
		rank[host] = search->members[host] ? 3 : 2;
	for (size_t i = 0; i < search->candidate; i++)
		if (!search->members[search->candidates[i]])
			rank[search->candidates[i]] = 1;
	for (size_t i = 0; i < search->fixed; i++)
		rank[*end_of(&search->flows[i], !search->way)] = 0;
	for (int wanted = 0; wanted < 3; wanted++)
		for (size_t i = 0; i < *count; i++)
			if (rank[hosts[i]] == wanted)
				ends[used++] = hosts[i];
	*count = used;
	return ends;
}

/* Chooses the peer for flows[made] from `near`: the first that no known segment except the new one
 * limits, else the first at all. Returns its index; far_count: none. */
static size_t pick_end(struct survey *survey, struct survey_flow *flows, size_t made, int near,
		       const int *far, size_t far_count)
{
	struct search *search = &survey->search;
	size_t but = search->phase == SEARCH_BESIDE ? search->segments : SURVEY_NONE;
	size_t first = far_count;

	*end_of(&flows[made], search->way) = near;
	for (size_t i = 0; i < far_count; i++) {
		if (far[i] == near)
			continue;
		*end_of(&flows[made], !search->way) = far[i];
		if (!survey_crowded(survey, flows, made + 1, made, but))
			return i;
		first = first < i ? first : i;
	}
	if (first < far_count)
		*end_of(&flows[made], !search->way) = far[first];
	return first;
}

/* Queues flows from `near` [count] to distinct peers, in the order of far_ends. */
static bool ask_ends(struct survey *survey, const int *near, size_t count)
{
	size_t far_count;
	SCOPED_FREE int *far = far_ends(survey, &far_count);
	SCOPED_FREE struct survey_flow *flows = xcalloc(count + 1, sizeof(*flows));
	size_t made = 0;

	for (; made < count && far_count > 0; made++) {
		size_t i = pick_end(survey, flows, made, near[made], far, far_count);

		if (i == far_count)
			break;
		memmove(&far[i], &far[i + 1], (far_count - i - 1) * sizeof(*far));
		far_count--;
	}
	return made == count && survey_search_ask(survey, flows, count);
}

/* Tests the next candidates: in place of one flow of the set, without which it is too small (if the
 * sum is not short, none is a member), or together with all members. */
static bool ask_members(struct survey *survey)
{
	struct search *search = &survey->search;
	size_t left = search->candidate_count - search->candidate, count = 0, out;
	size_t room = survey->at_once > search->fixed ? survey->at_once - search->fixed : 1;
	SCOPED_FREE int *near = xcalloc(survey->hosts + 1, sizeof(*near));

	search->batch = search->batch < left ? search->batch : left;
	search->batch = search->batch < room ? search->batch : room;
	out = survey_draw(survey, search->fixed);
	for (size_t i = 0; search->phase == SEARCH_MEMBERS && i < search->fixed; i++)
		if (i != out)
			near[count++] = *end_of(&search->flows[i], search->way);
	for (int host = 0; search->phase == SEARCH_BESIDE && host < (int)survey->hosts; host++)
		if (search->members[host] && survey_alive(survey, host))
			near[count++] = host;
	for (size_t i = 0; i < search->batch; i++)
		near[count++] = search->candidates[search->candidate + i];
	return ask_ends(survey, near, count);
}

/* Lists hosts that are not members yet, in random order. */
static void list_candidates(struct survey *survey)
{
	struct search *search = &survey->search;
	size_t hosts;

	free(search->candidates);
	search->candidates = survey_alive_hosts(survey, &hosts);
	search->candidate_count = 0;
	for (size_t i = 0; i < hosts; i++)
		if (!search->members[search->candidates[i]])
			search->candidates[search->candidate_count++] = search->candidates[i];
	search->candidate = 0;
	search->agreed = 0;
	search->batch = 2;
}

static bool after_members(struct survey *survey);
static bool more(struct survey *survey);

static bool next_members(struct survey *survey)
{
	struct search *search = &survey->search;

	while (search->candidate < search->candidate_count) {
		if (ask_members(survey))
			return true;
		if (search->batch == 1)
			search->candidate++;
		search->batch = 1;
	}
	return after_members(survey);
}

/* True if at least one of the tested hosts added nothing. */
static bool some_add_nothing(struct survey *survey)
{
	const struct survey_trial *trial = &survey->trials[survey->trial_count - 1];
	size_t count = trial->step.count;
	SCOPED_FREE double *rates = survey_expect(survey, trial);
	double got = 0, expected = 0, least = INFINITY;

	for (size_t i = 0; i < count; i++) {
		if (isnan(trial->rates[i]))
			continue;
		got += trial->rates[i];
		expected += rates[i];
		if (i + survey->search.batch >= count)
			least = fmin(least, rates[i]);
	}
	return got < expected - 0.5 * fmin(least, 0.25 * expected);
}

static void take_in(struct survey *survey, int host)
{
	struct search *search = &survey->search;
	SCOPED_FREE bool *joining = NULL;

	search->members[host] = true;
	if (search->phase == SEARCH_MEMBERS)
		return;
	joining = xcalloc(survey->hosts, sizeof(*joining));
	joining[host] = true;
	survey->suspects[search->suspect].members[host] = true;
	survey->suspects[search->suspect].size++;
	survey_join(survey, search->segments, search->way, joining);
}

/* Number of trials that prove a member. A non-member may fall short because of another segment,
 * more often if its flow does not go to one of the known ends. */
static unsigned needed(const struct search *search, int host)
{
	if (search->phase == SEARCH_BESIDE)
		return 5;
	for (size_t i = 0; i < search->fixed; i++)
		if (*end_of((struct survey_flow *)&search->flows[i], !search->way) == host)
			return 5;
	return 2;
}

static bool members(struct survey *survey)
{
	struct search *search = &survey->search;
	bool is_short =
		search->phase == SEARCH_MEMBERS ? last_is_short(survey) : some_add_nothing(survey);

	if (is_short && search->batch > 1) {
		search->batch = (search->batch + 1) / 2;
		return next_members(survey);
	}
	if (is_short && ++search->agreed < needed(search, search->candidates[search->candidate]))
		return next_members(survey);
	search->agreed = 0;
	if (is_short)
		take_in(survey, search->candidates[search->candidate]);
	search->candidate += search->batch;
	search->batch = is_short ? 1 : 2 * search->batch;
	if (search->batch > 4 && search->batch > survey->hosts / 8)
		search->batch = survey->hosts / 8 > 4 ? survey->hosts / 8 : 4;
	return next_members(survey);
}

static bool begin_members(struct survey *survey, enum survey_direction way)
{
	struct search *search = &survey->search;

	survey_extend(survey, 1.5);
	search->phase = SEARCH_MEMBERS;
	search->way = way;
	search->members = xrealloc(search->members, survey->hosts, sizeof(bool));
	memset(search->members, 0, survey->hosts * sizeof(bool));
	for (size_t i = 0; i < search->fixed; i++)
		search->members[*end_of(&search->flows[i], way)] = true;
	list_candidates(survey);
	return next_members(survey);
}

static bool sides(struct survey *survey)
{
	unsigned is_short[SURVEY_DIRECTIONS] = { 0, 0 };

	if (survey->search.fixed == 1) {
		lower_hints(survey);
		return hunt(survey);
	}
	for (size_t t = survey->batch; t < survey->trial_count; t++)
		is_short[(t - survey->batch) % 2] += falls_short(survey, &survey->trials[t]);
	return begin_members(survey, is_short[SURVEY_DOWN] > is_short[SURVEY_UP]);
}

static bool prove(struct survey *survey)
{
	struct search *search = &survey->search;

	search->phase = SEARCH_PROVE;
	search->segments = survey->model.segment_count;
	search->suspect = survey->suspect_count;
	if (!survey_suspect(survey, search->members, SUSPECT_FOUND))
		return survey_search_give_up(survey);
	survey->suspects[search->suspect].tried[!search->way] = TEST_SPREAD | TEST_ALL;
	return survey_segments(survey) || survey_search_give_up(survey);
}

/* True if the first set fell so short that no member can have been missed. */
static bool fills_easily(const struct survey *survey)
{
	const struct search *search = &survey->search;
	double alone = 0;

	for (size_t i = 0; i < search->fixed; i++)
		alone += links_pair(&survey->model, search->flows[i].from, search->flows[i].to)
				 ->bytes_per_s;
	return survey->model.segments[search->segments].bytes_per_s < 0.8 * alone;
}

static bool proved(struct survey *survey)
{
	struct search *search = &survey->search;

	if (survey->test.kind != TEST_NONE && survey_segments(survey))
		return true;
	if (survey->model.segment_count == search->segments)
		return survey_search_give_up(survey);
	search->phase = SEARCH_BESIDE;
	list_candidates(survey);
	return fills_easily(survey) ? more(survey) : next_members(survey);
}

static bool more(struct survey *survey)
{
	struct search *search = &survey->search;

	search->phase = SEARCH_MORE;
	search->barren = 0;
	search->clean = 0;
	survey->suspects[search->suspect].tried[!search->way] = TEST_SPREAD;
	survey_suspect_siblings(survey, search->suspect);
	survey_suspect_rest(survey, search->suspect);
	return survey_segments(survey) || hunt(survey);
}

static bool after_members(struct survey *survey)
{
	return survey->search.phase == SEARCH_MEMBERS ? prove(survey) : more(survey);
}

static bool done_more(struct survey *survey)
{
	if (survey->test.kind != TEST_NONE && survey_segments(survey))
		return true;
	return hunt(survey);
}

/* One of many flows is often disturbed, but rarely the same one twice. */
static bool short_twice(struct survey *survey)
{
	const struct survey_trial *last = &survey->trials[survey->trial_count - 1],
				  *before = last - 1;
	SCOPED_FREE double *rates = survey_expect(survey, last);
	double expected = 0, got = 0;
	bool twice = false;

	for (size_t i = 0; i < last->step.count && i < before->step.count; i++) {
		double best = fmax(last->rates[i], before->rates[i]);

		if (isnan(best))
			continue;
		twice = twice || best < SURVEY_FULL * rates[i];
		got += 0.5 * (last->rates[i] + before->rates[i]);
		expected += rates[i];
	}
	return twice || got < 0.92 * expected;
}

static bool hunted(struct survey *survey)
{
	struct search *search = &survey->search;

	if (!last_is_short(survey)) {
		if (++search->clean >= hunts_needed(survey))
			return false;
		return hunt(survey);
	}
	if (!search->again) {
		search->again = true;
		return survey_search_ask(survey, search->flows, search->count);
	}
	return short_twice(survey) ? begin_reduce(survey) : hunt(survey);
}

bool survey_search(struct survey *survey)
{
	static bool (*const phases[])(struct survey *) = {
		[SEARCH_HUNT] = hunted,	    [SEARCH_REDUCE] = reduce, [SEARCH_SIDES] = sides,
		[SEARCH_MEMBERS] = members, [SEARCH_PROVE] = proved,  [SEARCH_BESIDE] = members,
		[SEARCH_MORE] = done_more,
	};

	if (survey->hosts < 3 ||
	    survey_must_stop(survey, survey->search.phase == SEARCH_HUNT ? 0.7 : 0.95))
		return false;
	if (survey->passes++ > 0)
		return phases[survey->search.phase](survey);
	survey->search.earlier = survey->trial_count;
	return hunt(survey);
}
