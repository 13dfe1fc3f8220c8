/* Steps of a survey: their queue, estimated durations, and expected rates of concurrent flows. */
#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/survey/survey_inside.h"

#define OVERHEAD_S   0.09 /* start and end of a step's flows, agreement of the ranks */
#define PING_S	     0.02
#define WINDOW_BYTES 1e5 /* at least: on a slower link, single packets matter */
#define LOCAL_STEP_S 0.2 /* duration of a step on a fast local network, at most */
#define HOST_MOST_S  6.0 /* adaptive time limit for each host, at most */

/* Round trips of a step apart from its window. The first flow of a pair is in slow start longer. */
enum { PING_TRIPS = 4, FLOW_TRIPS = 8, SLOW_START_TRIPS = 7 };
enum { THOROUGH_HOSTS = 16 };
enum { APART = 6 }; /* number of hosts from which none has to both send and receive */

/* A precision of 3 % takes longer on a slow link, though in fewer packets: 60 ms at 100 Mbit/s,
 * 30 ms at 1 Gbit/s. A lost packet delays delivery by a round trip, so a window spans several. */
double survey_window(double bytes_per_s, double rtt_s)
{
	double rate = isfinite(bytes_per_s) && bytes_per_s > 0 ? bytes_per_s : 6e6;
	double window = 0.06 * pow(12.5e6 / rate, 0.35);

	window = fmin(fmax(fmax(window, WINDOW_BYTES / rate), 0.03), 1.5);
	return isfinite(rtt_s) ? fmax(window, fmax(4 * rtt_s, fmin(12 * rtt_s, 0.6))) : window;
}

double survey_step_cost(const struct survey_step *step, double rtt_s)
{
	double trip = isfinite(rtt_s) ? rtt_s : 0;

	return step->seconds + (step->kind == SURVEY_PING ? PING_S + PING_TRIPS * trip
							  : OVERHEAD_S + FLOW_TRIPS * trip);
}

static double slowest(const struct survey *survey, const struct survey_trial *trial)
{
	double least = INFINITY;

	for (size_t i = 0; i < trial->step.count; i++) {
		const struct survey_flow *flow = &trial->step.flows[i];
		double rate = links_pair(&survey->model, flow->from, flow->to)->bytes_per_s;

		if (rate > 0 && rate < SURVEY_UNKNOWN)
			least = fmin(least, rate);
	}
	return least;
}

static double longest_trip(const struct survey *survey, const struct survey_step *step)
{
	double longest = 0;

	for (size_t i = 0; i < step->count; i++) {
		const struct survey_flow *flow = &step->flows[i];
		double rtt = links_pair(&survey->links, flow->from, flow->to)->rtt_min_s;

		longest = fmax(longest, isnan(rtt) ? survey->longest_rtt_s : rtt);
	}
	return longest;
}

void survey_estimate(struct survey *survey, struct survey_trial *trial)
{
	const struct survey_step *step = &trial->step;
	double rtt_s = longest_trip(survey, step);
	bool first = false;

	for (size_t i = 0; i < step->count && step->kind == SURVEY_FLOWS; i++)
		first |=
			survey_measured(survey, step->flows[i].from, step->flows[i].to)->count == 0;
	trial->cost_s = survey_step_cost(step, rtt_s) + (first ? SLOW_START_TRIPS * rtt_s : 0);
}

size_t survey_add(struct survey *survey, enum survey_kind kind, const struct survey_flow *flows,
		  size_t count, const char *why)
{
	SCOPED_FREE struct survey_flow *kept = xcalloc(count + 1, sizeof(*kept));
	struct survey_trial *trial;
	size_t n = 0;

	for (size_t i = 0; i < count; i++)
		if (survey_works(survey, flows[i].from, flows[i].to))
			kept[n++] = flows[i];
	if (n == 0)
		return 0;
	survey->trials = xgrow(survey->trials, survey->trial_count, sizeof(*survey->trials));
	trial = &survey->trials[survey->trial_count++];
	*trial = (struct survey_trial){
		{ kind, TAKE(kept), n, 0.02, why }, xcalloc(n, sizeof(double)), false, 0
	};
	if (kind == SURVEY_FLOWS)
		trial->step.seconds =
			survey_window(slowest(survey, trial), longest_trip(survey, &trial->step));
	survey_estimate(survey, trial);
	survey->spent_s += trial->cost_s * survey->slower;
	return n;
}

double *survey_expect(struct survey *survey, const struct survey_trial *trial)
{
	size_t count = trial->step.count;
	double *rates = xcalloc(count, sizeof(*rates));
	SCOPED_FREE struct flow_hop *hops = xcalloc(count, sizeof(*hops));
	SCOPED_FREE struct flow *flows = xcalloc(count, sizeof(*flows));

	for (size_t i = 0; i < count; i++) {
		hops[i] = (struct flow_hop){ trial->step.flows[i].from, trial->step.flows[i].to };
		flows[i] = (struct flow){ &hops[i], 1, 1, INFINITY };
		if (isnan(trial->rates[i]))
			flows[i].most = 0;
	}
	if (!survey->net)
		survey->net = flow_net_new(&survey->model);
	flow_rates(survey->net, flows, count, rates, NULL);
	return rates;
}

struct survey_sums survey_sums(struct survey *survey, const struct survey_trial *trial)
{
	SCOPED_FREE double *rates = survey_expect(survey, trial);
	struct survey_sums sums = { 0 };

	for (size_t i = 0; i < trial->step.count; i++) {
		if (isnan(trial->rates[i]))
			continue;
		sums.got += trial->rates[i];
		sums.expected += rates[i];
		sums.flows++;
	}
	return sums;
}

/* SplitMix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014). */
uint64_t survey_draw(struct survey *survey, uint64_t bound)
{
	uint64_t z = ++survey->draws * 0x9E3779B97F4A7C15u;

	z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9u;
	z = (z ^ z >> 27) * 0x94D049BB133111EBu;
	return (z ^ z >> 31) % bound;
}

static void survey_shuffle(struct survey *survey, int *items, size_t count)
{
	for (size_t i = count; i > 1; i--) {
		size_t j = survey_draw(survey, i);
		int item = items[i - 1];

		items[i - 1] = items[j];
		items[j] = item;
	}
}

int *survey_alive_hosts(struct survey *survey, size_t *count)
{
	int *hosts = xcalloc(survey->hosts, sizeof(*hosts));

	*count = 0;
	for (int host = 0; host < (int)survey->hosts; host++)
		if (survey_alive(survey, host))
			hosts[(*count)++] = host;
	survey_shuffle(survey, hosts, *count);
	return hosts;
}

/* True if an earlier flow is the reverse of flows[count]. Each would delay the other's requests. */
static bool has_reverse(const struct survey_flow *flows, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (flows[i].from == flows[count].to && flows[i].to == flows[count].from)
			return true;
	return false;
}

/* No host has two flows, except that of few hosts on a local network some both send and receive. */
size_t survey_random_flows(struct survey *survey, struct survey_flow *flows)
{
	size_t senders, receivers, count = 0;
	SCOPED_FREE int *from = survey_alive_hosts(survey, &senders);
	SCOPED_FREE int *to = survey_alive_hosts(survey, &receivers);
	SCOPED_FREE bool *busy = xcalloc(survey->hosts, sizeof(*busy));
	bool apart = survey->hosts >= APART || survey_is_wide(survey);

	for (size_t i = 0; i < senders && count < survey->at_once; i++)
		for (size_t j = 0; j < receivers; j++) {
			flows[count] = (struct survey_flow){ from[i], to[j] };
			if (apart && (busy[from[i]] || busy[to[j]]))
				continue;
			if (!survey_works(survey, from[i], to[j]) || has_reverse(flows, count) ||
			    survey_crowded(survey, flows, count + 1, count, SURVEY_NONE))
				continue;
			busy[from[i]] = busy[to[j]] = true;
			count++;
			break;
		}
	return count;
}

/* Ratio of the measured to the expected sum; 1 if a known segment limits a flow. */
static double yield(struct survey *survey, const struct survey_trial *trial)
{
	const struct survey_step *step = &trial->step;
	struct survey_sums sums;

	if (step->kind != SURVEY_FLOWS || step->count < 2 || step->count > survey->at_once)
		return 1;
	sums = survey_sums(survey, trial);
	for (size_t i = 0; i < step->count && sums.got < sums.expected; i++)
		if (survey_crowded(survey, step->flows, step->count, i, SURVEY_NONE))
			return 1;
	return sums.got / sums.expected;
}

size_t survey_short_flows(struct survey *survey, size_t trials, struct survey_flow *flows)
{
	struct survey_trial *worst = NULL;
	double least = SURVEY_DEFICIT;

	for (size_t t = 0; t < trials; t++) {
		double its = survey->trials[t].repeated ? 1 : yield(survey, &survey->trials[t]);

		if (its < least) {
			least = its;
			worst = &survey->trials[t];
		}
	}
	if (!worst)
		return 0;
	worst->repeated = true;
	memcpy(flows, worst->step.flows, worst->step.count * sizeof(*flows));
	return worst->step.count;
}

/* True if a small network has a shared link, and a pair that is unread or may have competed for it.
 * Such a pair would pass for the bottleneck. */
static bool has_doubtful_pair(const struct survey *survey)
{
	if (survey->hosts > THOROUGH_HOSTS || survey_is_wide(survey) ||
	    survey->model.segment_count == 2 * survey->hosts)
		return false;
	for (int from = 0; from < (int)survey->hosts; from++)
		for (int to = 0; to < (int)survey->hosts; to++) {
			const struct measured *measured = survey_measured(survey, from, to);

			if (survey_works(survey, from, to) && !measured->settled &&
			    !(measured->best >= SURVEY_FULL * survey_room(survey, from, to)))
				return true;
		}
	return false;
}

/* An adaptive limit allows about as many steps as on a fast local network, up to a maximum. */
void survey_set_limit(struct survey *survey)
{
	double seconds = survey->params.seconds, rate = 0, scale;
	struct survey_step step = { .kind = SURVEY_FLOWS };

	if (!survey->params.adaptive || seconds == 0)
		return;
	for (size_t i = 0; i < survey->hosts * survey->hosts; i++)
		rate = fmax(rate, survey->measured[i].best);
	step.seconds = survey_window(rate, survey->longest_rtt_s);
	scale = survey_step_cost(&step, survey->longest_rtt_s) / LOCAL_STEP_S;
	if (has_doubtful_pair(survey))
		scale = INFINITY;
	survey->limit_s = fmin(scale * seconds, HOST_MOST_S * (double)survey->hosts);
	survey->limit_s = fmax(survey->limit_s, fmax(seconds, survey->least_s));
}

void survey_extend(struct survey *survey, double factor)
{
	survey->least_s = fmax(survey->least_s,
			       fmin(factor * survey->spent_s, HOST_MOST_S * (double)survey->hosts));
}

bool survey_time_is_up(const struct survey *survey, double part)
{
	const struct survey_params *params = &survey->params;

	return (survey->limit_s > 0 && survey->spent_s >= part * survey->limit_s) ||
	       (params->bytes > 0 && survey->spent_bytes >= part * params->bytes);
}

bool survey_must_stop(struct survey *survey, double part)
{
	bool stop = survey_time_is_up(survey, part);

	survey->cut_short |= stop;
	return stop;
}

/* True unless at least half of the next step fits into the limits. */
bool survey_is_over(const struct survey *survey)
{
	const struct survey_params *params = &survey->params;
	double next = survey->trials[survey->taken].cost_s * survey->slower;

	return (survey->limit_s > 0 && survey->done_s + next / 2 >= survey->limit_s) ||
	       (params->bytes > 0 && survey->spent_bytes >= params->bytes);
}
