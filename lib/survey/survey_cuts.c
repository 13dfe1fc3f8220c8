/*
 * Search for the cuts that explain the readings. Every link of a tree divides the hosts in two, so
 * a tree is a set of cuts of which no two overlap. Hill climbing improves the known cuts and some
 * candidates, by moving a host or a whole branch to the other side.
 */
#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

/* Amounts of evidence. */
#define TO_ADD	0.8
#define TO_KEEP 0.5
#define TO_MOVE 0.25
#define OVERLAP 0.6 /* cost of each host that keeps two cuts from nesting */

enum { CANDIDATES = 24 }; /* for each trial */

/* A cut that is being improved. */
struct climb {
	struct survey *survey;
	size_t link; /* its number, or link_count if it is new */
	bool *inside;
	struct survey_load *loads; /* [2][trials] */
	struct host_readings {
		size_t *numbers, count;
	} * of; /* [hosts] without relayed flows */
};

static struct climb climb_new(struct survey *survey)
{
	struct climb climb = { .survey = survey,
			       .inside = xcalloc(survey->hosts, sizeof(bool)),
			       .loads = xcalloc(2 * survey->trials, sizeof(*climb.loads)),
			       .of = xcalloc(survey->hosts, sizeof(*climb.of)) };

	for (size_t r = 0; r < survey->reading_count; r++) {
		struct survey_flow flow = survey->readings[r].flow;

		if (survey_pair(survey, flow)->relayed)
			continue;
		ARRAY_APPEND(climb.of[flow.from].numbers, climb.of[flow.from].count, r);
		ARRAY_APPEND(climb.of[flow.to].numbers, climb.of[flow.to].count, r);
	}
	return climb;
}

static void climb_release(struct climb *climb)
{
	for (size_t host = 0; host < climb->survey->hosts; host++)
		free(climb->of[host].numbers);
	free(climb->of);
	free(climb->loads);
	free(climb->inside);
}

static void flip_host(struct climb *climb, size_t host)
{
	const struct survey *survey = climb->survey;

	for (size_t i = 0; i < climb->of[host].count; i++) {
		const struct survey_reading *reading =
			&survey->readings[climb->of[host].numbers[i]];
		bool from = climb->inside[reading->flow.from], to = climb->inside[reading->flow.to];
		bool up = (size_t)reading->flow.from == host ? !to : from;

		survey_add_load(&climb->loads[(up ? 0 : survey->trials) + reading->trial], reading,
				climb->link, from == to ? 1 : -1);
	}
	climb->inside[host] = !climb->inside[host];
}

static void flip_hosts(struct climb *climb, const bool *hosts)
{
	for (size_t host = 0; host < climb->survey->hosts; host++)
		if (hosts[host])
			flip_host(climb, host);
}

/* Number of hosts that would have to move for the cut to nest with all cuts other than `link`. */
static size_t count_overlap(const struct survey *survey, const bool *inside, size_t link)
{
	size_t overlap = 0;

	for (size_t other = survey_first_cut(survey); other < survey->link_count; other++) {
		size_t parts[2][2] = { 0 };

		for (size_t host = 0; other != link && host < survey->hosts; host++)
			parts[inside[host]][survey->model[other].inside[host]]++;
		overlap += numbers_min(numbers_min(parts[0][0], parts[0][1]),
				       numbers_min(parts[1][0], parts[1][1]));
	}
	return overlap;
}

/* The result is exact only if it exceeds `least`. */
static double climb_score(const struct climb *climb, double least)
{
	size_t trials = climb->survey->trials;
	double evidence = survey_evidence(climb->survey, climb->loads) +
			  survey_evidence(climb->survey, climb->loads + trials);

	if (evidence <= least)
		return evidence;
	return evidence -
	       OVERLAP * (double)count_overlap(climb->survey, climb->inside, climb->link);
}

/* Returns the score of the cut that it reaches. */
static double climb_from(struct climb *climb, const bool *start, size_t link)
{
	const struct survey *survey = climb->survey;
	double score;

	climb->link = link;
	memset(climb->inside, 0, survey->hosts * sizeof(bool));
	memset(climb->loads, 0, 2 * survey->trials * sizeof(*climb->loads));
	flip_hosts(climb, start);
	score = climb_score(climb, -INFINITY);
	for (;;) {
		double best = score + TO_MOVE;
		const bool *move = NULL;

		for (size_t other = 0; other < survey->link_count; other++) {
			const bool *branch = survey->model[other].inside;
			double its;

			flip_hosts(climb, branch);
			its = climb_score(climb, best);
			flip_hosts(climb, branch);
			if (its > best) {
				best = its;
				move = branch;
			}
		}
		if (!move)
			return score;
		flip_hosts(climb, move);
		score = best;
	}
}

/* Stores a cut with the smaller side inside, or else that of the first host. */
static void set_cut(struct survey *survey, struct survey_link *link, const bool *inside)
{
	size_t twice = 2 * survey_count_inside(survey, inside);
	bool side = twice == survey->hosts ? inside[0] : twice < survey->hosts;

	for (size_t host = 0; host < survey->hosts; host++)
		link->inside[host] = inside[host] == side;
	memset(link->ways, 0, sizeof(link->ways));
	survey_update(survey);
}

static bool revise_cuts(struct climb *climb)
{
	struct survey *survey = climb->survey;
	bool moved = false;

	for (size_t number = survey->link_count; number-- > survey_first_cut(survey);) {
		struct survey_link *link = &survey->model[number];

		if (climb_from(climb, link->inside, number) < TO_KEEP) {
			free(link->inside);
			memmove(link, link + 1, (--survey->link_count - number) * sizeof(*link));
			survey_update(survey);
		} else if (memcmp(link->inside, climb->inside, survey->hosts * sizeof(bool)) != 0) {
			set_cut(survey, link, climb->inside);
			moved = true;
		}
	}
	return moved;
}

static size_t draw_number(struct survey *survey, size_t bound)
{
	survey->draw.stream++;
	return draw_below(&survey->draw, 0, bound);
}

/* Adds the hosts that `host` reaches over pairs faster than `rate`. */
static void add_connected(const struct survey *survey, bool *inside, int host, double rate)
{
	inside[host] = true;
	for (int other = 0; other < (int)survey->hosts; other++) {
		double out = survey_pair(survey, (struct survey_flow){ host, other })->best;
		double in = survey_pair(survey, (struct survey_flow){ other, host })->best;

		if (!inside[other] && (out > rate || in > rate))
			add_connected(survey, inside, other, rate);
	}
}

static int end_of(struct survey_flow flow, bool sender)
{
	return sender ? flow.from : flow.to;
}

/* Adds a host, and a random branch that contains it. */
static void add_branch(struct survey *survey, bool *inside, int host)
{
	inside[host] = true;
	for (size_t link = survey_first_cut(survey); link < survey->link_count; link++) {
		const bool *branch = survey->model[link].inside;

		if (!branch[host] || draw_number(survey, 2))
			continue;
		for (size_t other = 0; other < survey->hosts; other++)
			inside[other] |= branch[other];
	}
}

enum candidate { FAST_PEERS, FELLOW_SUFFERERS, NEIGHBOURS, CANDIDATE_KINDS };

/* Proposes a cut around one end of an unexplained flow. */
static void propose_cut(struct survey *survey, const struct survey_reading *slow,
			enum candidate kind, bool *inside)
{
	bool sender = draw_number(survey, 2);
	int host = end_of(slow->flow, sender);
	size_t place = 0, size = 2 + draw_number(survey, survey->hosts / 2);
	size_t odds = 1 + draw_number(survey, 3);

	if (kind == FAST_PEERS) {
		add_connected(survey, inside, host,
			      slow->rate * pow(slow->usage[0], -(double)odds / 4));
	} else if (kind == FELLOW_SUFFERERS) {
		for (size_t r = 0; r < survey->reading_count; r++) {
			const struct survey_reading *other = &survey->readings[r];

			if (other->trial == slow->trial && other->usage[0] < SURVEY_FULL &&
			    (other == slow || draw_number(survey, odds) == 0))
				add_branch(survey, inside, end_of(other->flow, sender));
		}
	} else {
		while (survey->order[place] != host)
			place++;
		for (size_t i = 0; i < survey->hosts; i++)
			inside[survey->order[i]] = i / size == place / size;
	}
}

/* Adds the best candidate, if it has enough evidence. */
static bool add_cut(struct climb *climb)
{
	struct survey *survey = climb->survey;
	SCOPED_FREE int *order = survey_shuffled(survey, survey->reading_count);
	SCOPED_FREE bool *best = xcalloc(survey->hosts, sizeof(bool));
	double most = TO_ADD;

	for (size_t i = 0, tried = 0; i < survey->reading_count && tried < CANDIDATES; i++) {
		const struct survey_reading *reading = &survey->readings[order[i]];

		if (reading->usage[0] >= SURVEY_FULL)
			continue;
		for (enum candidate kind = 0; kind < CANDIDATE_KINDS; kind++, tried++) {
			SCOPED_FREE bool *start = xcalloc(survey->hosts, sizeof(bool));
			double score;

			propose_cut(survey, reading, kind, start);
			score = climb_from(climb, start, survey->link_count);
			if (score <= most)
				continue;
			most = score;
			memcpy(best, climb->inside, survey->hosts * sizeof(bool));
		}
	}
	if (most > TO_ADD)
		set_cut(survey, survey_add_link(survey, SURVEY_CUT), best);
	return most > TO_ADD;
}

/* Judges the machine's limit without the cuts, which could each imitate a part of it. */
static void fit_machine(struct survey *survey)
{
	size_t links = survey->link_count;

	survey->machine_limits = true;
	survey->link_count = survey_first_cut(survey);
	survey_update(survey);
	survey->machine_limits = survey->model[survey->hosts].ways[SURVEY_UP].evidence > TO_KEEP ||
				 isfinite(survey->ceiling);
	survey->link_count = links;
	survey_update(survey);
}

static size_t find_parent(const struct survey *survey, size_t link)
{
	size_t parent = SIZE_MAX, least = SIZE_MAX;
	const bool *inside = survey->model[link].inside;

	if (survey_count_inside(survey, inside) == 0)
		return link;
	for (size_t cut = survey_first_cut(survey); cut < survey->link_count; cut++) {
		const bool *around = survey->model[cut].inside;
		size_t host = 0;

		while (host < survey->hosts && (around[host] || !inside[host]))
			host++;
		if (cut != link && host == survey->hosts &&
		    survey_count_inside(survey, around) < least) {
			least = survey_count_inside(survey, around);
			parent = cut;
		}
	}
	return parent;
}

bool survey_fit(struct survey *survey)
{
	SCOPED(climb_release) struct climb climb = climb_new(survey);
	size_t most;
	bool changed;

	fit_machine(survey);
	changed = revise_cuts(&climb);
	/* A moved cut gets a trial first, or else its former self could displace it for ever. */
	most = changed ? 0 : survey->hosts / 4;
	for (size_t added = 0; added < most && add_cut(&climb); added++) {
		revise_cuts(&climb);
		changed = true;
	}
	for (size_t link = 0; link < survey->link_count; link++)
		survey->model[link].parent = find_parent(survey, link);
	return changed;
}

bool survey_is_tree(const struct survey *survey)
{
	for (size_t link = survey_first_cut(survey); link < survey->link_count; link++)
		if (count_overlap(survey, survey->model[link].inside, link) > 0)
			return false;
	return true;
}
