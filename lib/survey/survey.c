/*
 * Survey of a network. After every trial, a tree of links is fitted to all readings, and the next
 * trial tries to refute it: an overload shows whether a link exists, and a check with random flows
 * whether one is missing. Flows that the tree cannot explain are repeated. The survey is complete
 * when all links have held, and enough checks have passed.
 */
#include "lib/survey/survey.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

#define OVERHEAD_S   0.09 /* start and end of a step's flows, agreement of the ranks */
#define PING_S	     0.02
#define FAR_S	     0.01 /* round trip from which concurrent pings do not disturb each other */
#define WINDOW_BYTES 6e4  /* at least: on a slower link, single packets matter */
#define SUSPECT	     0.8  /* usage of its fullest channel below which a flow is unexplained */

enum { STEP_TRIPS = 12 }; /* round trips of a trial apart from its window */
enum { PING_ROUNDS = 24 };
enum { FAR_PINGS = 16 };  /* at once; busy hosts also seem far, and more would overwhelm them */
enum { FEW_HOSTS = 5 };	  /* all of their pairs are measured */
enum { REPEATS = 3 };	  /* trials in which a flow must be slow to rule out noise */
enum { ODD_PAIRS = 3 };	  /* pairs with limits of their own that make a network irregular */
enum { MORE_CHECKS = 4 }; /* factor by which supposed links can extend the checks */
enum { SETBACKS = 12 };	  /* plus two per host, after which the survey gives up */
/* An adaptive limit allows so many trials and seconds for each host, and for EXTRA_HOSTS more. */
enum { HOST_TRIALS = 6, HOST_SECONDS = 10, EXTRA_HOSTS = 10 };

static const char *const purposes[] = {
	[SURVEY_TRIPS] = "round trips",	    [SURVEY_OPENING] = "pairs",
	[SURVEY_OVERLOAD] = "shared links", [SURVEY_PAIRS] = "pairs",
	[SURVEY_CHECK] = "spot checks",	    [SURVEY_REPEAT] = "slow flows",
	[SURVEY_ALONE] = "slow flows",
};

static void order_by_group(struct survey *survey)
{
	SCOPED_FREE bool *placed = xcalloc(survey->hosts, sizeof(*placed));
	char **groups = survey->groups;
	size_t count = 0;

	for (size_t first = 0; first < survey->hosts; first++)
		for (size_t host = first; host < survey->hosts; host++) {
			bool same = groups[first] && groups[host] &&
				    strcmp(groups[first], groups[host]) == 0;

			if (placed[host] || (host != first && !same))
				continue;
			placed[host] = true;
			survey->order[count++] = (int)host;
		}
}

struct survey *survey_new(const char *const *names, size_t hosts,
			  const struct survey_params *params)
{
	struct survey *survey = xmalloc(sizeof(*survey));

	*survey = (struct survey){ .hosts = hosts,
				   .params = *params,
				   .ceiling = INFINITY,
				   .groups = xcalloc(hosts, sizeof(*survey->groups)),
				   .order = xcalloc(hosts, sizeof(*survey->order)),
				   .pairs = xcalloc(hosts * hosts, sizeof(*survey->pairs)),
				   .streams = xcalloc(hosts * hosts, sizeof(*survey->streams)),
				   .suspects = xcalloc(hosts * hosts, sizeof(bool)) };
	if (params->precision <= 0)
		survey->params.precision = 0.05;
	for (size_t host = 0; host < hosts; host++) {
		if (params->groups && params->groups[host])
			survey->groups[host] = xstrdup(params->groups[host]);
		survey_add_link(survey, SURVEY_NIC)->inside[host] = true;
	}
	survey_add_link(survey, SURVEY_MACHINE);
	survey_add_link(survey, SURVEY_RELAY);
	order_by_group(survey);
	links_init(&survey->links, names, hosts);
	survey->links.incomplete = !params->compute_only;
	return survey;
}

static size_t opening_trials(const struct survey *survey)
{
	return 2 * (size_t)ceil(log2((double)survey->hosts));
}

/* Three hosts have no cut that could be missing. */
static size_t needed_checks(const struct survey *survey)
{
	return survey->hosts < 4 || survey->params.pairs_only ? 0 : opening_trials(survey) - 2;
}

/* A precision of 3 % takes longer on a slow link, though in fewer packets: 60 ms at 100 Mbit/s,
 * 30 ms at 1 Gbit/s. A lost packet delays delivery by a round trip, so a window spans several. */
static double window_for(double bytes_per_s, double rtt_s)
{
	double window = fmax(0.06 * pow(12.5e6 / bytes_per_s, 0.35), WINDOW_BYTES / bytes_per_s);

	window = fmin(fmax(window, 0.03), 0.6);
	return fmax(window, fmax(4 * rtt_s, fmin(12 * rtt_s, 0.6)));
}

static double step_window(const struct survey *survey)
{
	double window = 0;

	for (size_t i = 0; i < survey->step.count; i++) {
		struct survey_flow flow = survey->step.flows[i];
		const struct survey_channel *narrowest = survey_narrowest(survey, flow);
		double rtt_s = links_pair(&survey->links, flow.from, flow.to)->rtt_min_s;

		window = fmax(window, window_for(narrowest ? narrowest->capacity : 6e6,
						 isnan(rtt_s) ? survey->longest_rtt_s : rtt_s));
	}
	return window;
}

/* Continues a round-robin tournament (circle method), of which many hosts play only some rounds. */
static void choose_pings(struct survey *survey)
{
	size_t hosts = survey->hosts, tables = (hosts + 1) / 2, turn = 2 * tables - 1;
	size_t rounds = numbers_min(turn, PING_ROUNDS);
	struct survey_step *step = &survey->step;

	while (survey->pinged < rounds * tables) {
		size_t round = survey->pinged / tables * turn / rounds,
		       table = survey->pinged++ % tables;
		size_t a = table == 0 ? turn : (round + table) % turn;
		size_t b = (round + turn - table) % turn;

		if (a == hosts)
			continue;
		ARRAY_APPEND(step->flows, step->count, (struct survey_flow){ (int)a, (int)b });
		if (step->count == survey->params.concurrent ||
		    (table + 1 == tables &&
		     (survey->longest_rtt_s < FAR_S || step->count >= FAR_PINGS)))
			return;
	}
}

/* Leaves the step empty if the survey is complete. */
static enum survey_purpose choose_step(struct survey *survey)
{
	struct survey_step *step = &survey->step;

	if (survey->repeats > 0 && survey->repeats < REPEATS)
		return SURVEY_REPEAT;
	free(step->flows);
	*step = (struct survey_step){ 0 };
	if (survey->repeats == REPEATS) {
		ARRAY_APPEND(step->flows, step->count, survey->worst);
		return SURVEY_ALONE;
	}
	choose_pings(survey);
	if (step->count > 0)
		return SURVEY_TRIPS;
	for (; step->count == 0 && survey->openings < opening_trials(survey); survey->openings++)
		survey_choose_opening(survey, survey->openings / 2,
				      survey->openings % 2 ? SURVEY_DOWN : SURVEY_UP);
	if (step->count > 0)
		return SURVEY_OPENING;
	survey_choose_pairs(survey, survey->hosts <= FEW_HOSTS || survey->irregular ||
					    survey->params.pairs_only);
	if (step->count > 0)
		return SURVEY_PAIRS;
	survey_choose_overload(survey);
	if (step->count > 0)
		return SURVEY_OVERLOAD;
	if (survey->checks < MORE_CHECKS * needed_checks(survey))
		survey_choose_check(survey, survey->checks < needed_checks(survey));
	return SURVEY_CHECK;
}

/* An adaptive limit counts trials, whose duration follows the slowest links. */
static bool is_over_limit(const struct survey *survey)
{
	const struct survey_params *params = &survey->params;
	size_t scale = survey->hosts + EXTRA_HOSTS;
	double next_s = survey->step.seconds + OVERHEAD_S + STEP_TRIPS * survey->longest_rtt_s;

	if (survey->setbacks >= SETBACKS + 2 * survey->hosts ||
	    (params->bytes > 0 && survey->bytes >= params->bytes))
		return true;
	if (params->adaptive && survey->done_s < (double)(HOST_SECONDS * scale) &&
	    (survey->trials < HOST_TRIALS * scale || params->concurrent || survey->irregular))
		return false;
	return params->seconds > 0 && survey->done_s + next_s / 2 >= params->seconds;
}

bool survey_next(struct survey *survey, struct survey_step *step)
{
	if (survey->ended)
		return false;
	survey->purpose = choose_step(survey);
	survey->step.why = purposes[survey->purpose];
	survey->step.kind = survey->purpose == SURVEY_TRIPS ? SURVEY_PING : SURVEY_FLOWS;
	survey->step.seconds = survey->purpose == SURVEY_TRIPS ? PING_S : step_window(survey);
	if (survey->step.count > 0 && !is_over_limit(survey)) {
		*step = survey->step;
		return true;
	}
	survey->ended = true;
	survey->links.incomplete = survey->step.count > 0 || !survey_is_tree(survey) ||
				   (survey->params.concurrent == 1 && needed_checks(survey) > 0);
	survey_write_result(survey);
	return false;
}

static void take_ping(struct survey *survey, struct survey_flow flow,
		      const struct survey_result *result)
{
	struct link_pair *pair = links_pair(&survey->links, flow.from, flow.to);

	pair->rtt_s = result->rtt_s;
	pair->rtt_min_s = result->rtt_min_s;
	survey_pair(survey, flow)->failed = isnan(result->rtt_s);
	survey_pair(survey, flow)->relayed = result->relayed;
	survey->longest_rtt_s = fmax(survey->longest_rtt_s, result->rtt_min_s);
}

static void take_rate(struct survey *survey, struct survey_flow flow,
		      const struct survey_result *result)
{
	struct survey_pair *pair = survey_pair(survey, flow);
	struct survey_reading reading = { .flow = flow,
					  .trial = survey->trials,
					  .rate = result->bytes_per_s,
					  .spread = result->spread };

	pair->tries += survey->purpose == SURVEY_PAIRS || survey->purpose == SURVEY_ALONE;
	if (!isfinite(reading.rate) || reading.rate <= 0)
		return;
	ARRAY_APPEND(survey->readings, survey->reading_count, reading);
	pair->second = fmax(pair->second, fmin(pair->best, reading.rate));
	pair->best = fmax(pair->best, reading.rate);
	pair->relayed = result->relayed;
	pair->tested |= survey->purpose == SURVEY_ALONE ||
			(survey->purpose == SURVEY_PAIRS && survey->irregular);
	survey->fastest = fmax(survey->fastest, reading.rate);
	survey->streams[pair - survey->pairs] = result->streams;
	survey->links.pairs[pair - survey->pairs].bytes_per_s = pair->best;
}

/* The readings of the last trial start at `first`. */
static void judge_overloads(struct survey *survey, size_t first)
{
	for (size_t c = 0; c < 2 * survey->link_count; c++) {
		struct survey_channel *channel = survey_channel(survey, c);
		double load = 0;

		for (size_t r = first; r < survey->reading_count; r++)
			if (survey_crossing(survey, &survey->model[c / 2],
					    survey->readings[r].flow) == c % 2)
				load += survey->readings[r].rate;
		if (SURVEY_FULL * load > channel->capacity) {
			channel->tries = channel->held = 0;
		} else if (channel->under_test) {
			channel->tries++;
			channel->held += load > SURVEY_FULL * channel->capacity;
		}
		channel->under_test = false;
	}
}

/* True if the last trial has unexplained flows; in a repetition, if the same ones remain so. */
static bool has_suspects(struct survey *survey, size_t first)
{
	double least = SUSPECT;

	for (size_t r = first; r < survey->reading_count; r++) {
		const struct survey_reading *reading = &survey->readings[r];
		bool *suspect =
			&survey->suspects[survey_pair(survey, reading->flow) - survey->pairs];

		*suspect = (*suspect || survey->repeats == 0) && reading->usage[0] < SUSPECT;
		if (*suspect && reading->usage[0] < least) {
			least = reading->usage[0];
			survey->worst = reading->flow;
		}
	}
	return least < SUSPECT;
}

static bool is_steadily_slow(const struct survey *survey, struct survey_flow flow)
{
	const struct survey_pair *pair = survey_pair(survey, flow);

	return !pair->tested && survey_pair_agrees(pair) && survey_is_slow(survey, flow);
}

static bool is_irregular(const struct survey *survey)
{
	size_t odd = 0;

	for (int from = 0; from < (int)survey->hosts; from++)
		for (int to = 0; to < (int)survey->hosts; to++) {
			struct survey_flow flow = { from, to };

			odd += isfinite(survey_own_limit(survey_pair(survey, flow))) &&
			       survey_is_slow(survey, flow);
		}
	return odd >= ODD_PAIRS;
}

/* A cut that was unknown may have made other channels seem slow, so they are tested once more. */
static void reopen_tests(struct survey *survey)
{
	survey->setbacks += survey->purpose != SURVEY_PAIRS;
	survey->checks /= 2;
	for (size_t c = 0; c < 2 * survey->link_count; c++) {
		struct survey_channel *channel = survey_channel(survey, c);

		if (channel->evidence < 1 && channel->tries > 1)
			channel->tries = channel->held = 1;
	}
}

/* An overload is not repeated, because the channels that it left in doubt get another anyway. */
static unsigned count_repeats(struct survey *survey, size_t first)
{
	enum survey_purpose purpose = survey->purpose;

	if (purpose == SURVEY_OPENING || purpose == SURVEY_ALONE ||
	    (purpose == SURVEY_PAIRS && survey->irregular) || !has_suspects(survey, first))
		return 0;
	if (purpose != SURVEY_OVERLOAD)
		return survey->repeats + 1;
	return is_steadily_slow(survey, survey->worst) ? REPEATS : 0;
}

static void judge_trial(struct survey *survey, size_t first)
{
	judge_overloads(survey, first);
	if (survey_fit(survey))
		reopen_tests(survey);
	survey->irregular = is_irregular(survey);
	survey->checks += survey->purpose == SURVEY_CHECK;
	survey->repeats = count_repeats(survey, first);
	if (survey->purpose == SURVEY_REPEAT && survey->repeats == REPEATS) {
		survey->setbacks++;
		survey->checks /= 2;
	}
}

void survey_take(struct survey *survey, const struct survey_result *results)
{
	size_t first = survey->reading_count;

	for (size_t i = 0; i < survey->step.count; i++) {
		struct survey_flow flow = survey->step.flows[i];

		if (survey->step.kind == SURVEY_FLOWS) {
			take_rate(survey, flow, &results[i]);
		} else {
			take_ping(survey, flow, &results[i]);
			take_ping(survey, (struct survey_flow){ flow.to, flow.from }, &results[i]);
		}
	}
	if (survey->step.kind == SURVEY_FLOWS) {
		survey->trials++;
		judge_trial(survey, first);
	}
}

void survey_clock(struct survey *survey, double seconds, double bytes)
{
	survey->done_s = seconds;
	survey->bytes = bytes;
}

const struct links *survey_links(const struct survey *survey)
{
	return &survey->links;
}

const int *survey_streams(const struct survey *survey)
{
	return survey->streams;
}

bool survey_searched(const struct survey *survey)
{
	return !survey->links.incomplete && !survey->params.pairs_only;
}

/* Remaining trials if the model holds. A trial tests about a third of the hosts, or one cut. */
static size_t trials_left(const struct survey *survey)
{
	size_t nics = 0, cuts = 0, checks = needed_checks(survey);

	for (size_t c = 0; c < 2 * survey->link_count; c++) {
		if (c / 2 < survey->hosts)
			nics += survey_channel(survey, c)->tries == 0;
		else
			cuts += survey_is_unconfirmed(survey, c);
	}
	return opening_trials(survey) - survey->openings + 4 * nics / survey->hosts + 2 * cuts +
	       checks - numbers_min(checks, survey->checks);
}

struct survey_cost survey_cost(const struct survey *survey, double bytes_per_s, double rtt_s)
{
	const struct survey_params *params = &survey->params;
	size_t pings = numbers_min(survey->hosts - 1, PING_ROUNDS), at_once = survey->hosts / 2;
	double trip_s = isfinite(rtt_s) ? rtt_s : 0, window = window_for(bytes_per_s, trip_s);
	double trials = at_once ? (double)trials_left(survey) : 0;
	struct survey_cost cost = { 0 };

	if (params->pairs_only)
		trials += 2 * (double)(survey->hosts - 1);
	cost.seconds = (double)pings * (2 * PING_S + 4 * trip_s) +
		       trials * (window + OVERHEAD_S + STEP_TRIPS * trip_s);
	if (!params->adaptive && params->seconds > 0 && cost.seconds > params->seconds) {
		trials *= params->seconds / cost.seconds;
		cost.seconds = params->seconds;
	}
	if (params->concurrent)
		at_once = numbers_min(at_once, params->concurrent);
	cost.steps = pings + (size_t)trials;
	cost.flows = cost.steps * at_once;
	cost.bytes = trials * (double)at_once * 2 * window * bytes_per_s;
	if (params->bytes > 0)
		cost.bytes = fmin(cost.bytes, params->bytes);
	return cost;
}

double survey_left(const struct survey *survey)
{
	double each = survey->trials ? survey->done_s / (double)survey->trials : 2 * OVERHEAD_S;
	double left = survey->ended ? 0 : each * (double)(trials_left(survey) + 1);

	if (!survey->params.adaptive && survey->params.seconds > 0)
		left = fmin(left, fmax(survey->params.seconds - survey->done_s, 0));
	return left;
}

void survey_free(struct survey *survey)
{
	if (!survey)
		return;
	for (size_t link = 0; link < survey->link_count; link++)
		free(survey->model[link].inside);
	texts_free(survey->groups, survey->hosts);
	free(survey->order);
	free(survey->readings);
	free(survey->pairs);
	free(survey->streams);
	free(survey->suspects);
	free(survey->model);
	free(survey->step.flows);
	links_release(&survey->links);
	free(survey);
}
