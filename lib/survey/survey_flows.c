/*
 * Chooses the flows of a trial. Each flow reserves its rate on the channels of its path, so tests
 * in different parts of the network run concurrently. No link is used in both directions, because
 * the queue of one would delay the acknowledgements of the other.
 */
#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

#define OVERLOAD   1.8 /* offered rate, relative to the capacity under test */
#define CLEARLY	   1.3 /* ratio of two rates that noise does not explain */
#define LEAST_PART 0.4 /* of its own rate, for which a random flow must have room */
#define BUSY_END   0.7 /* worth of a flow whose host has another, relative */

enum { MOST_TRIES = 4 }; /* overloads of a channel whose capacity does not rise */
enum { WITNESSES = 6 };	 /* branches whose side one overload tests, at most */

struct choice {
	struct survey *survey;
	double *reserved; /* [channels] */
	struct survey_flow *flows;
	size_t count;
	size_t target; /* channel to overload; SIZE_MAX: none */
};

static struct choice choice_new(struct survey *survey, size_t target)
{
	return (struct choice){ .survey = survey,
				.reserved = xcalloc(2 * survey->link_count, sizeof(double)),
				.target = target };
}

static void choice_release(struct choice *choice)
{
	free(choice->reserved);
	free(choice->flows);
}

/* Adds the flows to the current step. */
static void choice_commit(const struct choice *choice)
{
	struct survey_step *step = &choice->survey->step;

	for (size_t i = 0; i < choice->count; i++)
		ARRAY_APPEND(step->flows, step->count, choice->flows[i]);
}

static bool is_used(const double *reserved, size_t channel)
{
	return reserved[channel] > 0 || reserved[channel ^ 1] > 0;
}

static double channel_room(const struct choice *choice, size_t number)
{
	const struct survey *survey = choice->survey;
	double capacity = survey_channel(survey, number)->capacity;

	if (number == choice->target)
		return INFINITY;
	if (choice->reserved[number ^ 1] > 0)
		return 0;
	if (number / 2 == survey->hosts && choice->reserved[number] > 0)
		capacity *= SURVEY_FULL; /* a machine at its limit disturbs all readings */
	return (capacity > 0 ? capacity : fmax(survey->fastest, 1)) - choice->reserved[number];
}

/* Rate that is left for one more flow. */
static double flow_room(const struct choice *choice, struct survey_flow flow)
{
	const struct survey *survey = choice->survey;
	size_t path[SURVEY_PATH], length, most = survey->params.concurrent;
	double room = survey_own_limit(survey_pair(survey, flow));

	if (flow.from == flow.to || survey_pair(survey, flow)->failed ||
	    (most && survey->step.count + choice->count >= most))
		return 0;
	length = survey_path(survey, flow, path);
	for (size_t i = 0; i < length && room > 0; i++)
		room = fmin(room, channel_room(choice, path[i]));
	for (size_t i = 0; i < choice->count && room > 0; i++)
		if (choice->flows[i].from == flow.from && choice->flows[i].to == flow.to)
			return 0;
	return room;
}

static void reserve_flow(struct choice *choice, struct survey_flow flow, double rate)
{
	size_t path[SURVEY_PATH], length = survey_path(choice->survey, flow, path);

	for (size_t i = 0; i < length; i++)
		choice->reserved[path[i]] += rate;
	ARRAY_APPEND(choice->flows, choice->count, flow);
}

static bool has_busy_end(const struct choice *choice, struct survey_flow flow)
{
	size_t up = 2 * (size_t)flow.from + SURVEY_UP, down = 2 * (size_t)flow.to + SURVEY_DOWN;

	return (up != choice->target && choice->reserved[up] > 0) ||
	       (down != choice->target && choice->reserved[down] > 0);
}

/* Adds a flow if there is room for the given part of the rate that it would have alone. */
static void offer_flow(struct choice *choice, struct survey_flow flow, double part)
{
	double room = flow_room(choice, flow);
	const struct survey_channel *narrowest;

	if (room <= 0)
		return;
	narrowest = survey_narrowest(choice->survey, flow);
	if (!narrowest || choice->survey->step.count + choice->count == 0 ||
	    room >= part * fmin(narrowest->capacity,
				survey_own_limit(survey_pair(choice->survey, flow))))
		reserve_flow(choice, flow, room);
}

static bool is_unsettled(const struct survey *survey, struct survey_flow flow)
{
	const struct survey_pair *pair = survey_pair(survey, flow);

	return pair->tries < MOST_TRIES && isinf(survey_own_limit(pair)) &&
	       (survey->irregular || survey_is_slow(survey, flow));
}

static bool is_unread(const struct survey *survey, struct survey_flow flow)
{
	return survey_pair(survey, flow)->best == 0 && is_unsettled(survey, flow);
}

static bool was_slow_alone(const struct survey *survey, struct survey_flow flow)
{
	return survey_pair(survey, flow)->tested && is_unsettled(survey, flow);
}

static bool has_unused_channel(const struct survey *survey, struct survey_flow flow)
{
	size_t path[SURVEY_PATH], length = survey_path(survey, flow, path);

	for (size_t i = 0; i < length; i++)
		if (survey_channel(survey, path[i])->capacity == 0)
			return is_unread(survey, flow);
	return false;
}

/* Adds random flows between idle hosts. If `wanted` selects them, they do not compete. */
static void offer_pairs(struct choice *choice,
			bool (*wanted)(const struct survey *, struct survey_flow))
{
	struct survey *survey = choice->survey;
	int hosts = (int)survey->hosts;
	SCOPED_FREE int *order = survey_shuffled(survey, survey->hosts * survey->hosts);

	for (int i = 0; i < hosts * hosts; i++) {
		struct survey_flow flow = { order[i] / hosts, order[i] % hosts };

		if (!has_busy_end(choice, flow) && (!wanted || wanted(survey, flow)))
			offer_flow(choice, flow, wanted ? 1 - SURVEY_ALIKE : LEAST_PART);
	}
}

void survey_choose_opening(struct survey *survey, size_t bit, enum survey_direction way)
{
	SCOPED(choice_release) struct choice choice = choice_new(survey, SIZE_MAX);

	for (size_t i = 0; i < survey->hosts; i++) {
		size_t other = i ^ (size_t)1 << bit;

		if (other < survey->hosts && (i < other) == (way == SURVEY_UP))
			offer_flow(&choice,
				   (struct survey_flow){ survey->order[i], survey->order[other] },
				   LEAST_PART);
	}
	offer_pairs(&choice, is_unread);
	choice_commit(&choice);
}

void survey_choose_pairs(struct survey *survey, bool all)
{
	SCOPED(choice_release) struct choice choice = choice_new(survey, SIZE_MAX);

	offer_pairs(&choice, has_unused_channel);
	offer_pairs(&choice, was_slow_alone);
	if (all) {
		offer_pairs(&choice, is_unread);
		offer_pairs(&choice, is_unsettled);
	}
	choice_commit(&choice);
}

/* Returns the flows that cross a channel, in random order. Caller frees. */
static struct survey_flow *list_crossing(struct survey *survey, size_t channel, size_t *count)
{
	const struct survey_link *link = &survey->model[channel / 2];
	SCOPED_FREE struct survey_flow *flows = NULL;
	SCOPED_FREE int *order = NULL;
	struct survey_flow *shuffled;

	*count = 0;
	for (int host = 0; host < (int)survey->hosts; host++) {
		if (link->kind == SURVEY_NIC && !link->inside[host])
			continue;
		for (int other = 0; other < (int)survey->hosts; other++) {
			struct survey_flow flow = channel % 2 == SURVEY_UP
							  ? (struct survey_flow){ host, other }
							  : (struct survey_flow){ other, host };

			if (survey_crossing(survey, link, flow) == channel % 2)
				ARRAY_APPEND(flows, *count, flow);
		}
	}
	order = survey_shuffled(survey, *count);
	shuffled = xcalloc(*count, sizeof(*shuffled));
	for (size_t i = 0; i < *count; i++)
		shuffled[i] = flows[order[i]];
	return shuffled;
}

/* Adds the fastest of the flows that also cross the link `via`, unless it is negligible. */
static bool add_fastest(struct choice *choice, const struct survey_flow *flows, size_t count,
			const struct survey_link *via)
{
	const struct survey *survey = choice->survey;
	double capacity = survey_channel(survey, choice->target)->capacity;
	double ideal = fmin(capacity, survey->fastest), best = SURVEY_ALIKE * ideal, rate = 0;
	size_t chosen = count;

	for (size_t i = 0; i < count && best < SURVEY_FULL * ideal; i++) {
		double room, value;

		if (survey_crossing(survey, via, flows[i]) == SURVEY_NEITHER)
			continue;
		room = fmin(flow_room(choice, flows[i]), ideal);
		if (via->kind == SURVEY_MACHINE) /* must not depend on unknown cuts */
			room = fmin(room, survey_pair(survey, flows[i])->best);
		value = has_busy_end(choice, flows[i]) ? BUSY_END * room : room;
		if (value > (1 + SURVEY_ALIKE) * best) {
			best = value;
			rate = room;
			chosen = i;
		}
	}
	if (chosen < count)
		reserve_flow(choice, flows[chosen], rate);
	return chosen < count;
}

/* True if two NICs or cuts meet at a switch. */
static bool are_adjacent(const struct survey *survey, size_t a, size_t b)
{
	size_t above_a = survey->model[a].parent, above_b = survey->model[b].parent;

	return a != b && above_a != a && above_b != b &&
	       (above_a == above_b || above_a == b || above_b == a);
}

/* True if the link is next to the target, and so slow that its rates do not show on which side. */
static bool is_witness(const struct choice *choice, size_t link)
{
	const struct survey *survey = choice->survey;
	size_t cut = choice->target / 2, way = choice->target % 2;
	bool sibling = survey->model[link].parent == survey->model[cut].parent;
	size_t channel = 2 * link + (sibling ? way ^ 1 : way);

	return are_adjacent(survey, link, cut) && choice->reserved[channel] == 0 &&
	       survey_channel(survey, channel)->capacity <
		       CLEARLY * survey_channel(survey, choice->target)->capacity;
}

/* A witness on the wrong side of a cut raises its load above the capacity, which corrects it. */
static void overload_target(struct choice *choice, const struct survey_flow *flows, size_t count)
{
	struct survey *survey = choice->survey;
	const struct survey_link *link = &survey->model[choice->target / 2];
	double wanted = OVERLOAD * survey_channel(survey, choice->target)->capacity;
	SCOPED_FREE int *order = survey_shuffled(survey, survey->link_count);

	for (size_t i = 0; link->kind == SURVEY_CUT && i < survey->link_count; i++)
		if (choice->count < WITNESSES && is_witness(choice, (size_t)order[i]))
			add_fastest(choice, flows, count, &survey->model[order[i]]);
	while (choice->reserved[choice->target] < wanted && add_fastest(choice, flows, count, link))
		;
}

/* Adds the overload of a channel to the step, unless the earlier flows would weaken it. */
static void add_overload(struct survey *survey, size_t target, double *reserved)
{
	SCOPED(choice_release) struct choice shared = choice_new(survey, target);
	SCOPED(choice_release) struct choice alone = choice_new(survey, target);
	struct survey_channel *channel = survey_channel(survey, target);
	size_t count, bytes = 2 * survey->link_count * sizeof(*reserved);
	SCOPED_FREE struct survey_flow *flows = list_crossing(survey, target, &count);

	memcpy(shared.reserved, reserved, bytes);
	overload_target(&shared, flows, count);
	if (survey->step.count > 0) {
		if (shared.count == 0 ||
		    survey->step.count + shared.count == survey->params.concurrent)
			return;
		overload_target(&alone, flows, count);
		if (shared.reserved[target] <
		    SURVEY_FULL * fmin(alone.reserved[target], OVERLOAD * channel->capacity))
			return;
	}
	memcpy(reserved, shared.reserved, bytes);
	choice_commit(&shared);
	channel->offered = shared.reserved[target];
	channel->under_test = true;
}

bool survey_is_unconfirmed(const struct survey *survey, size_t number)
{
	const struct survey_channel *channel = survey_channel(survey, number);
	bool is_fast_nic =
		number / 2 < survey->hosts && channel->capacity > SURVEY_FULL * survey->top_rate;

	if (channel->capacity == 0 || channel->capacity > survey->ceiling ||
	    channel->tries >= MOST_TRIES)
		return false;
	return channel->held < (is_fast_nic ? 1 : 2) || channel->spread > survey->params.precision;
}

void survey_choose_overload(struct survey *survey)
{
	SCOPED_FREE double *reserved = xcalloc(2 * survey->link_count, sizeof(*reserved));
	size_t machine = 2 * survey->hosts;

	if (survey_is_unconfirmed(survey, machine))
		add_overload(survey, machine, reserved);
	for (size_t c = 2 * survey->link_count; c-- > 0;)
		if (survey_is_unconfirmed(survey, c) && !is_used(reserved, c))
			add_overload(survey, c, reserved);
}

/* Highest load of a channel in any trial, or the first that reaches `enough`. */
static double highest_load(const struct survey *survey, size_t channel, double enough)
{
	double highest = 0, load = 0;

	for (size_t r = 0; r < survey->reading_count && highest < enough; r++) {
		const struct survey_reading *reading = &survey->readings[r];

		if (r > 0 && reading->trial != reading[-1].trial)
			load = 0;
		if (survey_crossing(survey, &survey->model[channel / 2], reading->flow) !=
		    channel % 2)
			continue;
		load += reading->rate;
		highest = fmax(highest, load);
	}
	return highest;
}

/* Overloads the supposed link, which is the model's last, if the model allows clearly more than it
 * has ever carried. The model allows at most `most`. */
static void add_supposition(struct survey *survey, size_t way, double most, double *reserved)
{
	struct survey_link *supposed = &survey->model[survey->link_count - 1];
	size_t target = 2 * (survey->link_count - 1) + way, count;
	SCOPED(choice_release) struct choice choice = { 0 };
	SCOPED_FREE struct survey_flow *flows = NULL;

	most = fmin(most, survey->ceiling);
	supposed->ways[way].capacity = highest_load(survey, target, most / CLEARLY);
	if (supposed->ways[way].capacity >= most / CLEARLY)
		return;
	flows = list_crossing(survey, target, &count);
	choice = choice_new(survey, target);
	memcpy(choice.reserved, reserved, (target - way) * sizeof(*reserved));
	overload_target(&choice, flows, count);
	if (choice.reserved[target] <= CLEARLY * supposed->ways[way].capacity)
		return;
	memcpy(reserved, choice.reserved, (target - way) * sizeof(*reserved));
	choice_commit(&choice);
}

/* Supposes that two adjacent links lie behind one more. */
static void suppose_pair(struct survey *survey, size_t a, size_t b, size_t way, double *reserved)
{
	const struct survey_link *model = survey->model;
	size_t first = 2 * a + (model[a].parent == b ? way ^ 1 : way);
	size_t second = 2 * b + (model[b].parent == a ? way ^ 1 : way);
	double most =
		survey_channel(survey, first)->capacity + survey_channel(survey, second)->capacity;

	if (!are_adjacent(survey, a, b) || is_used(reserved, first) || is_used(reserved, second))
		return;
	for (size_t host = 0; host < survey->hosts; host++)
		model[survey->link_count - 1].inside[host] =
			model[a].inside[host] != model[b].inside[host];
	add_supposition(survey, way, most, reserved);
}

/* Supposes a link between the faster and the slower branches of the switch above `link`. Pairs do
 * not find it, because a pair of either kind can reach its full rate without crossing it. */
static void suppose_faster(struct survey *survey, size_t link, size_t way, double *reserved)
{
	const struct survey_link *model = survey->model;
	bool *inside = model[survey->link_count - 1].inside;
	size_t parent = model[link].parent;
	double most = parent == SIZE_MAX ? 0 : model[parent].ways[way].capacity;

	if (parent == link || is_used(reserved, 2 * link))
		return;
	memset(inside, 0, survey->hosts * sizeof(*inside));
	for (size_t other = 0; other + 1 < survey->link_count; other++) {
		if (model[other].parent != parent)
			continue;
		if (CLEARLY * model[other].ways[way].capacity < model[link].ways[way].capacity)
			most += model[other].ways[way ^ 1].capacity;
		else
			for (size_t host = 0; host < survey->hosts; host++)
				inside[host] |= model[other].inside[host];
	}
	add_supposition(survey, way, most, reserved);
}

/* Supposes that `size` neighbours in the list of hosts form a rack, if they are at one switch. Its
 * uplink may be too fast for a pair to fill. */
static void suppose_block(struct survey *survey, const int *hosts, size_t size, size_t way,
			  double *reserved)
{
	const struct survey_link *model = survey->model;
	bool *inside = model[survey->link_count - 1].inside;
	double most = 0;

	memset(inside, 0, survey->hosts * sizeof(*inside));
	for (size_t i = 0; i < size; i++) {
		if (model[hosts[i]].parent != model[hosts[0]].parent)
			return;
		inside[hosts[i]] = true;
		most += model[hosts[i]].ways[way].capacity;
	}
	add_supposition(survey, way, most, reserved);
}

void survey_choose_check(struct survey *survey, bool always)
{
	SCOPED(choice_release) struct choice choice = choice_new(survey, SIZE_MAX);
	size_t links = survey->link_count;
	SCOPED_FREE int *order = survey_shuffled(survey, links * links);

	survey_add_link(survey, SURVEY_SUPPOSED);
	for (size_t channel = 0; channel < 2 * links; channel++)
		suppose_faster(survey, channel / 2, channel % 2, choice.reserved);
	for (size_t size = 4; 2 * size <= survey->hosts; size *= 2)
		for (size_t i = 0; i < survey->hosts / size * 2; i++)
			suppose_block(survey, survey->order + i / 2 * size, size, i % 2,
				      choice.reserved);
	for (size_t i = 0; i < links * links; i++) {
		size_t a = (size_t)order[i] / links, b = (size_t)order[i] % links;

		suppose_pair(survey, a, b, a < b ? SURVEY_UP : SURVEY_DOWN, choice.reserved);
	}
	free(survey->model[--survey->link_count].inside);
	if (always)
		offer_pairs(&choice, NULL);
	choice_commit(&choice);
}
