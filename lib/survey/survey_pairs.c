/* Readings of each pair, and the rates of the pair and of both NICs derived from them. */
#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/survey/survey_inside.h"

enum { TRIES = 2, SILENT = 6 }; /* failures after which a pair, or a host, is excluded */
#define CROWD 1.05		/* load of a segment, relative, that slows no flow down */
#define AGREE 0.05		/* relative difference between readings of the same rate */

/*
 * Confidence intervals of repeated readings. Few readings estimate their variance badly, so it is
 * combined with that of all readings, as in moderated statistics (Smyth, "Linear models and
 * empirical Bayes methods", 2004): the common variance counts as PRIOR earlier observations.
 */
enum { PRIOR = 8 };
#define USUAL	  0.025 /* relative standard deviation of a reading on idle hosts */
#define ALIKE	  0.12	/* readings further from the value were disturbed */
#define FAR_ALIKE 0.3	/* the same for pairs that are far apart */
#define FAR_NOISE 0.02	/* standard deviation of their readings that no window shows */

/* Student's t for 95 %, two-sided, from 8 degrees of freedom. */
static double student(double freedom)
{
	return 1.96 + 2.75 / freedom;
}

double survey_interval(const struct survey *survey, const double *readings, size_t count,
		       double figure)
{
	double noise = survey->noise > 0 ? survey->noise : USUAL, square = PRIOR * noise * noise;
	double alike = 0;

	for (size_t i = 0; i < count; i++) {
		double off = readings[i] / figure - 1;

		if (fabs(off) > ALIKE)
			continue;
		square += off * off;
		alike++;
	}
	if (alike == 0)
		return NAN;
	return student(PRIOR + alike - 1) * sqrt(square / (PRIOR + alike - 1) / alike);
}

/* Estimates the noise from pairs with several readings, for many hosts from some of them. */
static void survey_note_noise(struct survey *survey)
{
	size_t hosts = survey->hosts < SURVEY_LARGE ? survey->hosts : SURVEY_LARGE;
	double square = PRIOR * USUAL * USUAL, freedom = PRIOR;

	for (size_t i = 0; i < hosts * hosts; i++) {
		int from = (int)(i / hosts), to = (int)(i % hosts);
		const struct measured *measured = survey_measured(survey, from, to);
		double figure = links_pair(&survey->model, from, to)->bytes_per_s;

		if (from == to || !measured->settled)
			continue;
		for (unsigned r = 0; r < measured->count; r++) {
			double off = measured->readings[r].bytes_per_s / figure - 1;

			if (fabs(off) > ALIKE || measured->count < 2)
				continue;
			square += off * off;
			freedom += 1 - 1.0 / measured->count;
		}
	}
	survey->noise = sqrt(square / freedom);
}

struct survey_flow survey_flow_of(enum survey_direction way, int host, int other)
{
	return way == SURVEY_UP ? (struct survey_flow){ host, other }
				: (struct survey_flow){ other, host };
}

struct measured *survey_measured(const struct survey *survey, int from, int to)
{
	return &survey->measured[(size_t)from * survey->hosts + (size_t)to];
}

bool survey_alive(const struct survey *survey, int host)
{
	return survey->silent[host] < SILENT;
}

bool survey_works(const struct survey *survey, int from, int to)
{
	return from != to && survey_alive(survey, from) && survey_alive(survey, to) &&
	       survey_measured(survey, from, to)->failures < TRIES;
}

bool survey_unsettled(const struct survey *survey, int from, int to)
{
	const struct measured *measured = survey_measured(survey, from, to);
	double spread = links_pair(&survey->links, from, to)->spread;

	return survey_works(survey, from, to) &&
	       (survey->hosts <= SURVEY_LARGE || measured->count > 0) &&
	       !(measured->settled && spread <= survey->params.precision);
}

static void note_ping(struct survey *survey, const struct survey_flow *flow,
		      const struct survey_result *result)
{
	int ways[2][2] = { { flow->from, flow->to }, { flow->to, flow->from } };

	for (int i = 0; i < 2 && isfinite(result->rtt_s); i++) {
		struct link_pair *pair = links_pair(&survey->links, ways[i][0], ways[i][1]);

		pair->rtt_s = result->rtt_s;
		pair->rtt_min_s = result->rtt_min_s;
	}
	survey->longest_rtt_s = fmax(survey->longest_rtt_s, result->rtt_min_s);
}

static void note_flow(struct survey *survey, const struct survey_flow *flow,
		      const struct survey_result *result)
{
	struct measured *measured = survey_measured(survey, flow->from, flow->to);
	struct reading *reading;

	measured->readings = xgrow(measured->readings, measured->count, sizeof(*reading));
	reading = &measured->readings[measured->count++];
	*reading = (struct reading){ result->bytes_per_s, result->spread, survey->taken };
	measured->failures = 0;
	survey->streams[(size_t)flow->from * survey->hosts + (size_t)flow->to] = result->streams;
	measured->best = fmax(measured->best, result->bytes_per_s);
	if (!measured->settled)
		links_pair(&survey->links, flow->from, flow->to)->bytes_per_s = measured->best;
}

static bool worked(enum survey_kind kind, const struct survey_result *result)
{
	if (kind == SURVEY_PING)
		return isfinite(result->rtt_s);
	return isfinite(result->bytes_per_s) && result->bytes_per_s > 0;
}

void survey_note(struct survey *survey, const struct survey_trial *trial,
		 const struct survey_result *results)
{
	for (size_t i = 0; i < trial->step.count; i++) {
		const struct survey_flow *flow = &trial->step.flows[i];

		trial->rates[i] = NAN;
		if (!worked(trial->step.kind, &results[i])) {
			survey->silent[flow->from]++;
			survey->silent[flow->to]++;
			survey_measured(survey, flow->from, flow->to)->failures++;
			continue;
		}
		survey->silent[flow->from] = survey->silent[flow->to] = 0;
		if (trial->step.kind == SURVEY_PING) {
			note_ping(survey, flow, &results[i]);
			continue;
		}
		trial->rates[i] = results[i].bytes_per_s;
		survey->spent_bytes += trial->rates[i] * trial->step.seconds * 2;
		note_flow(survey, flow, &results[i]);
	}
}

static int falling(const void *a, const void *b)
{
	return numbers_compare(b, a);
}

/* Median of the readings within the fraction `band` of the highest, which has the largest noise. */
static double plateau(double *rates, size_t count, double band)
{
	size_t top = 0;

	if (count == 0)
		return NAN;
	qsort(rates, count, sizeof(*rates), falling);
	while (top < count && rates[top] >= rates[0] * (1 - band))
		top++;
	return (rates[(top - 1) / 2] + rates[top / 2]) / 2;
}

double survey_plateau(double *rates, size_t count)
{
	return plateau(rates, count, ALIKE);
}

/* Highest rate of a host over one flow. If that is to a far host, it has the interval of the pair.
 */
static double most_alone(const struct survey *survey, int host, enum survey_direction way,
			 double *spread)
{
	double *rates = xcalloc(survey->hosts, sizeof(*rates)), most;
	const struct link_pair *fastest = NULL;
	size_t count = 0;

	for (int other = 0; other < (int)survey->hosts; other++) {
		int from = way == SURVEY_UP ? host : other, to = way == SURVEY_UP ? other : host;
		const struct measured *measured = survey_measured(survey, from, to);
		const struct link_pair *pair = links_pair(&survey->links, from, to);

		if (measured->count == 0)
			continue;
		rates[count++] = measured->settled ? pair->bytes_per_s : measured->best;
		if (!fastest || pair->bytes_per_s > fastest->bytes_per_s)
			fastest = pair;
	}
	most = survey_plateau(rates, count);
	*spread = survey_interval(survey, rates, count, most);
	if (fastest && fastest->rtt_min_s >= SURVEY_FAR_S)
		*spread = fastest->spread;
	free(rates);
	return most;
}

static double survey_nic(const struct survey *survey, int host, enum survey_direction way)
{
	return survey->model.segments[2 * host + way].bytes_per_s;
}

static void model_nic(struct survey *survey, int host, enum survey_direction way)
{
	struct link_segment *nic = &survey->model.segments[2 * host + way];
	double spread, alone = most_alone(survey, host, way, &spread);
	double several = survey->nics[2 * host + way].most;

	nic->bytes_per_s = INFINITY;
	nic->spread = spread;
	if (!survey->nics[2 * host + way].boundless && isfinite(alone))
		nic->bytes_per_s = several > 1.1 * alone ? several : alone;
}

double survey_room(const struct survey *survey, int from, int to)
{
	double room =
		fmin(survey_nic(survey, from, SURVEY_UP), survey_nic(survey, to, SURVEY_DOWN));

	for (size_t i = 2 * survey->hosts; i < survey->model.segment_count; i++)
		if (link_crosses(&survey->model.segments[i], from, to))
			room = fmin(room, survey->model.segments[i].bytes_per_s);
	return room;
}

/* True if the flows, each at its highest possible rate, exceed the segment's capacity. */
static bool overfull(const struct survey *survey, const struct link_segment *segment,
		     const struct survey_flow *flows, size_t count)
{
	double asked = 0;
	size_t crossing = 0;

	for (size_t i = 0; i < count; i++) {
		if (!link_crosses(segment, flows[i].from, flows[i].to))
			continue;
		asked += survey_room(survey, flows[i].from, flows[i].to);
		crossing++;
	}
	return crossing > 1 && asked > CROWD * segment->bytes_per_s;
}

bool survey_crowded(const struct survey *survey, const struct survey_flow *flows, size_t count,
		    size_t flow, size_t but)
{
	const struct links *model = &survey->model;

	for (size_t i = 0; i < count; i++)
		if (i != flow &&
		    (flows[i].from == flows[flow].from || flows[i].to == flows[flow].to))
			return true;
	for (size_t i = 2 * survey->hosts; i < model->segment_count; i++)
		if (i != but &&
		    link_crosses(&model->segments[i], flows[flow].from, flows[flow].to) &&
		    overfull(survey, &model->segments[i], flows, count))
			return true;
	return false;
}

static bool was_crowded(const struct survey *survey, const struct reading *reading, int from,
			int to)
{
	const struct survey_trial *trial = &survey->trials[reading->trial];
	size_t i = 0;

	if (trial->step.count > survey->at_once &&
	    reading->bytes_per_s < SURVEY_FULL * survey_room(survey, from, to))
		return true;
	while (trial->step.flows[i].from != from || trial->step.flows[i].to != to)
		i++;
	return survey_crowded(survey, trial->step.flows, trial->step.count, i, SURVEY_NONE);
}

/* Upper bound of a pair's rate: the lowest possible capacity of the segments on its path. */
static double most_room(const struct survey *survey, int from, int to)
{
	double most = INFINITY;

	for (size_t i = 0; i < survey->model.segment_count; i++) {
		const struct link_segment *segment = &survey->model.segments[i];
		double spread = isfinite(segment->spread) ? segment->spread : 0.05;

		if (link_crosses(segment, (size_t)from, (size_t)to))
			most = fmin(most, segment->bytes_per_s * (1 + spread));
	}
	return most;
}

/* True if enough readings agree: one if it reaches the known limit of the path, else three; with
 * many hosts two, unless neighbours are faster. */
static bool survey_pairs_agree(const struct survey *survey, int from, int to, const double *rates,
			       size_t count, double rate)
{
	double hint = survey_measured(survey, from, to)->hint;
	size_t agreeing = 0, needed = 3;

	for (size_t i = 0; i < count; i++)
		agreeing += fabs(rates[i] - rate) <= AGREE * rate;
	if (survey->hosts > SURVEY_LARGE && !(rate < SURVEY_FULL * hint))
		needed = 2;
	if (rate >= (1 - AGREE) * survey_room(survey, from, to))
		needed = 1;
	return agreeing >= needed;
}

/* Interval of the steadiest reading of about this rate, narrowed by the number of such readings. */
static double steadiest(const struct measured *measured, double rate)
{
	double least = INFINITY, alike = 0;

	for (unsigned i = 0; i < measured->count; i++)
		if (fabs(measured->readings[i].bytes_per_s / rate - 1) <= ALIKE) {
			least = fmin(least, measured->readings[i].spread);
			alike++;
		}
	return alike > 0 ? least / sqrt(alike) : 0;
}

/* Rate of a pair: the median of the high readings without competing flows, as low ones were
 * disturbed. Until they agree, the limit of its path. */
static bool judge_alone(const struct survey *survey, int from, int to, double *rate, double *spread)
{
	const struct measured *measured = survey_measured(survey, from, to);
	double *rates = xcalloc(measured->count + 1, sizeof(*rates)), half, most;
	size_t count = 0;
	bool known;

	for (unsigned i = 0; i < measured->count; i++)
		if (!was_crowded(survey, &measured->readings[i], from, to))
			rates[count++] = measured->readings[i].bytes_per_s;
	*rate = survey_plateau(rates, count);
	*spread = NAN;
	known = count > 0 && survey_pairs_agree(survey, from, to, rates, count, *rate);
	if (count > 0) {
		half = survey_interval(survey, rates, count, *rate);
		most = fmax(most_room(survey, from, to), *rate);
		if (known)
			most = fmin(most, *rate * (1 + half));
		*spread = fmax((most / *rate - (1 - half)) / 2, steadiest(measured, *rate));
	}
	free(rates);
	*rate = fmin(*rate, 1.02 * survey_room(survey, from, to)); /* higher values are noise */
	return known;
}

/* True if no other flow of the step was between hosts that are far apart. */
static bool was_only_far(const struct survey *survey, const struct reading *reading)
{
	const struct survey_step *step = &survey->trials[reading->trial].step;
	size_t far = 0;

	for (size_t i = 0; i < step->count; i++)
		far += survey_is_far(survey, step->flows[i].from, step->flows[i].to);
	return far == 1;
}

/* Copies the readings without competing flows, and returns their number. On a long path, congestion
 * control recovers slowly from competition, so low readings after it are omitted as well. */
static size_t far_readings(const struct survey *survey, int from, int to, struct reading *usable)
{
	const struct measured *measured = survey_measured(survey, from, to);
	double least = 0;
	size_t count = 0;

	for (unsigned i = 0; i < measured->count; i++) {
		const struct reading *reading = &measured->readings[i];

		if (was_crowded(survey, reading, from, to))
			least = count ? usable[0].bytes_per_s * (1 - fmax(usable[0].spread, AGREE))
				      : 0;
		else if (reading->bytes_per_s >= least)
			usable[count++] = *reading;
	}
	if (count > 1 && usable[0].trial == measured->readings[0].trial &&
	    usable[0].bytes_per_s < (1 - AGREE) * usable[1].bytes_per_s)
		usable[0] = usable[--count]; /* the first flow was still in slow start */
	return count;
}

/*
 * Rate of a pair that is far apart. Such pairs have rates of their own, so the NICs do not narrow
 * the interval, and each has its own noise, mostly from lost packets. A reading is confirmed by the
 * limit of the path, by a second reading, or by the absence of other long flows.
 */
static bool judge_far(const struct survey *survey, int from, int to, double *rate, double *spread)
{
	const struct measured *measured = survey_measured(survey, from, to);
	SCOPED_FREE struct reading *usable = xcalloc(measured->count + 1, sizeof(*usable));
	SCOPED_FREE double *rates = xcalloc(measured->count + 1, sizeof(*rates));
	double room = survey_room(survey, from, to), within = 0, between = 0, alike = 0;
	size_t count = far_readings(survey, from, to, usable);
	bool known = false;

	for (size_t i = 0; i < count; i++)
		rates[i] = usable[i].bytes_per_s;
	*rate = plateau(rates, count, FAR_ALIKE);
	for (size_t i = 0; i < count; i++) {
		double off = usable[i].bytes_per_s / *rate - 1;

		if (fabs(off) > FAR_ALIKE)
			continue;
		within += usable[i].spread * usable[i].spread / 4 + FAR_NOISE * FAR_NOISE;
		between += off * off;
		known = known || alike > 0 || was_only_far(survey, &usable[i]);
		alike++;
	}
	/* The variance within the windows counts as two degrees of freedom. */
	*spread = count ? 2.2 * sqrt((2 * within / alike + between) / (alike + 1) / alike) : NAN;
	known = known || *rate * (1 + fmax(*spread, AGREE)) >= room;
	if (!known && isfinite(room))
		*spread = room / *rate - 1;
	return known;
}

/* Assumed rate of a pair without an undisturbed reading. */
static double assumed(const struct survey *survey, int from, int to)
{
	const struct measured *measured = survey_measured(survey, from, to);
	double rate = fmax(measured->best, measured->hint);

	if (isnan(rate))
		rate = fmin(survey_nic(survey, from, SURVEY_UP),
			    survey_nic(survey, to, SURVEY_DOWN));
	return isfinite(rate) ? rate : SURVEY_UNKNOWN;
}

/* True if a pair has no new readings, as most pairs of many hosts. */
static bool up_to_date(const struct survey *survey, const struct measured *measured)
{
	return survey->hosts > SURVEY_LARGE && measured->judged == measured->count &&
	       measured->version == survey->version;
}

static void model_pair(struct survey *survey, int from, int to)
{
	struct link_pair *model = links_pair(&survey->model, from, to);
	struct link_pair *known = links_pair(&survey->links, from, to);
	struct measured *measured = survey_measured(survey, from, to);
	double spread, alone;

	if (measured->count == 0)
		model->bytes_per_s = assumed(survey, from, to);
	if (measured->count == 0 || up_to_date(survey, measured))
		return;
	measured->judged = measured->count;
	measured->version = survey->version;
	measured->settled = survey_is_far(survey, from, to)
				    ? judge_far(survey, from, to, &alone, &spread)
				    : judge_alone(survey, from, to, &alone, &spread);
	model->bytes_per_s = measured->settled ? alone : assumed(survey, from, to);
	known->bytes_per_s = measured->settled ? alone : measured->best;
	known->spread = spread;
}

static void model_nics(struct survey *survey)
{
	for (int host = 0; host < (int)survey->hosts; host++)
		for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++)
			model_nic(survey, host, way);
}

void survey_model(struct survey *survey)
{
	model_nics(survey);
	for (int from = 0; from < (int)survey->hosts; from++)
		for (int to = 0; to < (int)survey->hosts; to++)
			if (from != to)
				model_pair(survey, from, to);
	survey_note_noise(survey);
	model_nics(survey); /* includes the new rates of the pairs */
}

void survey_remodel(struct survey *survey)
{
	flow_net_free(survey->net);
	survey->net = NULL;
	survey->version++;
}
