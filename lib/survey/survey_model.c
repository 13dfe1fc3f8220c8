/*
 * The model of a survey: links, and the capacities that the readings imply for them.
 *
 * It rests on two facts that hold however unfairly flows share a link. A channel's capacity is at
 * least its highest load. And every flow crosses a full channel, or else it would be faster. Busy
 * hosts only lower readings, so they cannot hide a load that refutes a supposed bottleneck.
 */
#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

#define NOISE	    0.02 /* relative standard deviation of a reading on idle hosts */
#define CLEAR_SLACK 0.25 /* unused part of the other channels that rules them out */
#define NEAR	    0.2	 /* relative distance from a capacity at which a load is no evidence */
#define BURST	    1.6	 /* factor by which a single load can overstate a capacity */
/* Framing and the acknowledgements of other flows lower all readings of a link alike, so repeated
 * readings do not narrow an interval below this. */
#define LEAST_SPREAD 0.03

#define CALM_SPREAD   0.1 /* of flows that only a link limits, at most */
#define WIDEST_SPREAD 0.5
/* Range of the ratio between the fastest reading and the ceiling. */
#define LEAST_HIDDEN 1.5
#define MOST_HIDDEN  3.0

enum { OUTVOTING = 4 }; /* equal loads that make a single higher one a burst */

struct survey_link *survey_add_link(struct survey *survey, enum survey_link_kind kind)
{
	struct survey_link link = { .kind = kind, .inside = xcalloc(survey->hosts, sizeof(bool)) };

	ARRAY_APPEND(survey->model, survey->link_count, link);
	return &survey->model[survey->link_count - 1];
}

size_t survey_count_inside(const struct survey *survey, const bool *inside)
{
	size_t count = 0;

	for (size_t host = 0; host < survey->hosts; host++)
		count += inside[host];
	return count;
}

int *survey_shuffled(struct survey *survey, size_t count)
{
	int *items = xcalloc(count, sizeof(*items));

	for (size_t i = 0; i < count; i++)
		items[i] = (int)i;
	survey->draw.stream++;
	draw_shuffle(&survey->draw, items, count);
	return items;
}

enum survey_direction survey_crossing(const struct survey *survey, const struct survey_link *link,
				      struct survey_flow flow)
{
	if (link->kind == SURVEY_MACHINE)
		return SURVEY_UP;
	if (link->kind != SURVEY_NIC && survey_pair(survey, flow)->relayed)
		return link->kind == SURVEY_RELAY ? SURVEY_UP : SURVEY_NEITHER;
	if (link->inside[flow.from] == link->inside[flow.to])
		return SURVEY_NEITHER;
	return link->inside[flow.from] ? SURVEY_UP : SURVEY_DOWN;
}

size_t survey_path(const struct survey *survey, struct survey_flow flow, size_t path[SURVEY_PATH])
{
	size_t count = 0, first = survey->machine_limits ? survey->hosts : survey->hosts + 1;

	path[count++] = 2 * (size_t)flow.from + SURVEY_UP;
	path[count++] = 2 * (size_t)flow.to + SURVEY_DOWN;
	for (size_t link = first; link < survey->link_count && count < SURVEY_PATH; link++) {
		enum survey_direction way = survey_crossing(survey, &survey->model[link], flow);

		if (way != SURVEY_NEITHER)
			path[count++] = 2 * link + way;
	}
	return count;
}

const struct survey_channel *survey_narrowest(const struct survey *survey, struct survey_flow flow)
{
	size_t path[SURVEY_PATH], length = survey_path(survey, flow, path);
	const struct survey_channel *narrowest = NULL;

	for (size_t i = 0; i < length; i++) {
		const struct survey_channel *channel = survey_channel(survey, path[i]);

		if (channel->capacity > 0 &&
		    (!narrowest || channel->capacity < narrowest->capacity))
			narrowest = channel;
	}
	return narrowest;
}

double survey_own_limit(const struct survey_pair *pair)
{
	if (pair->tested && (survey_pair_agrees(pair) || pair->tries > 2))
		return pair->best;
	return INFINITY;
}

/* A flow at this rate needs no explanation. */
static double good_rate(const struct survey *survey)
{
	return fmin(survey->top_rate, survey->ceiling);
}

bool survey_is_slow(const struct survey *survey, struct survey_flow flow)
{
	double best = survey_pair(survey, flow)->best;

	return best == 0 || best < SURVEY_FULL * fmin(survey_narrowest(survey, flow)->capacity,
						      good_rate(survey));
}

/* The loads that are alike a given one. */
struct plateau {
	double count, mean, squares; /* squares: sum of the squared deviations */
};

static struct plateau plateau_at(const struct survey_load *loads, size_t trials, double top)
{
	struct plateau plateau = { 0 };

	for (size_t t = 0; t < trials; t++) {
		double rate = loads[t].rate, off = rate - plateau.mean;

		if (fabs(rate - top) > SURVEY_ALIKE * top)
			continue;
		plateau.mean += off / ++plateau.count;
		plateau.squares += off * (rate - plateau.mean);
	}
	return plateau;
}

static struct plateau highest_plateau(const struct survey_load *loads, size_t trials)
{
	double first = 0, second = 0;
	struct plateau lower;

	for (size_t t = 0; t < trials; t++) {
		if (loads[t].rate <= second)
			continue;
		second = fmin(first, loads[t].rate);
		first = fmax(first, loads[t].rate);
	}
	lower = plateau_at(loads, trials, second);
	if (first <= second * (lower.count >= OUTVOTING ? BURST : 1 + SURVEY_ALIKE))
		return lower;
	return plateau_at(loads, trials, first);
}

void survey_add_load(struct survey_load *load, const struct survey_reading *reading, size_t link,
		     double sign)
{
	double usage = reading->fullest == link ? reading->usage[1] : reading->usage[0];

	load->rate += sign * reading->rate;
	load->slack += sign * reading->rate * (1 - usage);
}

/* A trial counts if the channel was full while its flows had room elsewhere. The first does not,
 * because any channel is full at its highest load. A load above the capacity counts against it. */
double survey_evidence(const struct survey *survey, const struct survey_load *loads)
{
	size_t trials = survey->trials;
	double capacity = highest_plateau(loads, trials).mean, sum = 0, most = 0;

	if (capacity < 1 || capacity > survey->ceiling)
		return 0;
	for (size_t t = 0; t < trials; t++) {
		double off, slack, weight;

		if (loads[t].rate < (1 - NEAR) * capacity)
			continue;
		off = (loads[t].rate / capacity - 1) / NEAR;
		if (off > 1) {
			sum -= off - 1;
			continue;
		}
		slack = loads[t].slack / loads[t].rate;
		weight = fmin(fmax(slack - SURVEY_ALIKE, 0) / (CLEAR_SLACK - SURVEY_ALIKE), 1);
		weight *= (1 - off * off) * (1 - off * off);
		sum += weight;
		most = fmax(most, weight);
	}
	return fmax(sum - most, 0);
}

/* Returns the loads [channels][trials]. Caller frees. */
static struct survey_load *sum_loads(const struct survey *survey)
{
	struct survey_load *loads =
		xcalloc(2 * survey->link_count * survey->trials, sizeof(*loads));

	for (size_t r = 0; r < survey->reading_count; r++) {
		const struct survey_reading *reading = &survey->readings[r];
		size_t path[SURVEY_PATH], length = survey_path(survey, reading->flow, path);

		for (size_t i = 0; i < length; i++)
			survey_add_load(&loads[path[i] * survey->trials + reading->trial], reading,
					path[i] / 2, 1);
	}
	return loads;
}

static void set_usage(const struct survey *survey, struct survey_reading *reading,
		      const struct survey_load *loads)
{
	size_t path[SURVEY_PATH], length = survey_path(survey, reading->flow, path);

	reading->usage[0] = reading->rate / survey_own_limit(survey_pair(survey, reading->flow));
	reading->usage[0] = fmax(reading->usage[0], fmin(reading->rate / good_rate(survey), 1));
	reading->usage[1] = 0;
	reading->fullest = SIZE_MAX;
	for (size_t i = 0; i < length; i++) {
		double usage = loads[path[i] * survey->trials + reading->trial].rate /
			       survey_channel(survey, path[i])->capacity;

		if (usage > reading->usage[0]) {
			reading->usage[1] = reading->usage[0];
			reading->usage[0] = usage;
			reading->fullest = path[i] / 2;
		} else if (usage > reading->usage[1]) {
			reading->usage[1] = usage;
		}
	}
}

/* Half of the relative 95 % interval. The usual noise counts as one more deviation. */
static double plateau_spread(struct plateau plateau)
{
	double squares = plateau.squares / (plateau.mean * plateau.mean) + NOISE * NOISE;

	return fmax((2 + 1 / plateau.count) * sqrt(squares) / plateau.count, LEAST_SPREAD);
}

/* Flows that wait for a CPU are unsteady, and differ far more between trials than within one. */
static void estimate_noise(struct survey *survey)
{
	double sum = 0, weight = 0, factor;

	for (size_t r = 0; r < survey->reading_count; r++) {
		sum += survey->readings[r].rate * fmin(survey->readings[r].spread, WIDEST_SPREAD);
		weight += survey->readings[r].rate;
	}
	survey->noise = weight > 0 ? sum / weight : 0;
	factor = fmin(survey->noise / CALM_SPREAD, MOST_HIDDEN);
	survey->ceiling = factor > LEAST_HIDDEN ? survey->fastest / factor : HUGE_VAL;
}

static void estimate_top_rate(struct survey *survey)
{
	SCOPED_FREE struct survey_load *flows = xcalloc(survey->reading_count, sizeof(*flows));

	for (size_t r = 0; r < survey->reading_count; r++)
		flows[r].rate = survey->readings[r].rate;
	survey->top_rate = plateau_at(flows, survey->reading_count, survey->fastest).mean;
}

void survey_update(struct survey *survey)
{
	SCOPED_FREE struct survey_load *loads = sum_loads(survey);
	size_t trials = survey->trials;

	estimate_noise(survey);
	estimate_top_rate(survey);
	for (size_t c = 0; c < 2 * survey->link_count; c++) {
		double top = highest_plateau(loads + c * trials, trials).mean; /* biased upwards */
		struct plateau plateau = plateau_at(loads + c * trials, trials, top);

		survey_channel(survey, c)->capacity = plateau.mean;
		if (plateau.mean > 0)
			survey_channel(survey, c)->spread = plateau_spread(plateau);
	}
	for (size_t r = 0; r < survey->reading_count; r++)
		set_usage(survey, &survey->readings[r], loads);
	free(loads);
	loads = sum_loads(survey); /* with the new slack */
	for (size_t c = 0; c < 2 * survey->link_count; c++)
		survey_channel(survey, c)->evidence = survey_evidence(survey, loads + c * trials);
}
