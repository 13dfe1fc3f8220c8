/* Rates of a host over several concurrent flows, to find the limit of its NIC. */
#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/survey/survey_inside.h"

static double alone(const struct survey *survey, int host, int other, enum survey_direction way)
{
	int from = way == SURVEY_UP ? host : other, to = way == SURVEY_UP ? other : host;

	return fmin(links_pair(&survey->model, from, to)->bytes_per_s,
		    survey_room(survey, from, to));
}

/* Fastest free peer; -1: none. */
static int partner(const struct survey *survey, int host, enum survey_direction way,
		   const bool *used)
{
	int hosts = (int)survey->hosts, best = -1;

	for (int i = 1; i < hosts; i++) {
		int other = (host + i) % hosts;
		struct survey_flow flow = survey_flow_of(way, host, other);

		if (used[other] || !survey_works(survey, flow.from, flow.to))
			continue;
		if (best < 0 ||
		    alone(survey, host, other, way) > 1.1 * alone(survey, host, best, way))
			best = other;
	}
	return best;
}

/* Adds the flows of one host if enough peers are free. Returns their number. */
static size_t add_fan(const struct survey *survey, int host, enum survey_direction way, bool *used,
		      struct survey_flow *flows)
{
	SCOPED_FREE bool *taken = xcalloc(survey->hosts, sizeof(*taken));
	size_t fan = survey->nics[2 * host + way].fan;

	memcpy(taken, used, survey->hosts * sizeof(*taken));
	taken[host] = true;
	for (size_t i = 0; i < fan; i++) {
		int other = partner(survey, host, way, taken);

		if (other < 0)
			return 0;
		taken[other] = true;
		flows[i] = survey_flow_of(way, host, other);
	}
	memcpy(used, taken, survey->hosts * sizeof(*used));
	return fan;
}

/* Adds a step with as many hosts as there are free peers for. */
static bool add_step(struct survey *survey)
{
	SCOPED_FREE struct survey_flow *flows = xcalloc(survey->hosts * 2, sizeof(*flows));
	SCOPED_FREE bool *used = xcalloc(survey->hosts, sizeof(*used));
	size_t count = 0, tests = 0;

	for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++)
		for (int host = 0; host < (int)survey->hosts; host++) {
			struct nic_test *nic = &survey->nics[2 * host + way];
			size_t added;

			if (nic->queued || nic->done || used[host] || tests >= survey->at_once)
				continue;
			added = add_fan(survey, host, way, used, flows + count);
			if (!added)
				continue;
			nic->queued = true;
			count += added;
			tests++;
		}
	if (count)
		survey_add(survey, SURVEY_FLOWS, flows, count, "concurrent flows per host");
	return count > 0;
}

/* Records the sum of a host's flows. A small gain over one flow may be noise, so the lower result
 * of two tests counts. Returns true if another test is needed. */
static bool note_sum(struct nic_test *nic, double sum, double single)
{
	if (nic->again) {
		nic->most = fmin(nic->most, sum);
		nic->again = false;
		return false;
	}
	nic->again = sum > 1.1 * single && sum < 1.5 * single && sum > nic->most;
	nic->most = fmax(nic->most, sum);
	return nic->again;
}

/* `single` is the rate of the fastest of the flows alone. */
static void judge_host(struct nic_test *nic, size_t hosts, struct survey_sums sums, double single)
{
	size_t count = sums.flows;

	if (note_sum(nic, sums.got, single))
		return;
	if (sums.got < SURVEY_FULL * sums.expected || sums.got < 1.1 * single || count < nic->fan) {
		nic->done = true;
		return;
	}
	if (count + 1 >= hosts)
		nic->done = nic->boundless = true;
	nic->fan = count * 2 < hosts ? count * 2 : hosts - 1;
}

static void judge_trial(struct survey *survey, const struct survey_trial *trial)
{
	for (int host = 0; host < (int)survey->hosts; host++)
		for (enum survey_direction way = 0; way < SURVEY_DIRECTIONS; way++) {
			struct survey_sums sums = { 0 };
			double single = 0;

			for (size_t i = 0; i < trial->step.count; i++) {
				const struct survey_flow *flow = &trial->step.flows[i];
				int end = way == SURVEY_UP ? flow->from : flow->to;
				int other = way == SURVEY_UP ? flow->to : flow->from;

				if (end != host || isnan(trial->rates[i]))
					continue;
				sums.got += trial->rates[i];
				sums.expected += alone(survey, host, other, way);
				sums.flows++;
				single = fmax(single, alone(survey, host, other, way));
			}
			if (sums.flows > 1)
				judge_host(&survey->nics[2 * host + way], survey->hosts, sums,
					   single);
		}
}

bool survey_nics(struct survey *survey)
{
	size_t before = survey->trial_count;

	if (survey->hosts < 3)
		return false;
	if (survey->passes++ > 0)
		for (size_t t = survey->batch; t < survey->trial_count; t++)
			judge_trial(survey, &survey->trials[t]);
	if (survey_must_stop(survey, 0.8))
		return false;
	while (add_step(survey))
		;
	for (struct nic_test *nic = survey->nics; nic < survey->nics + 2 * survey->hosts; nic++) {
		nic->done |= !nic->queued;
		nic->queued = false;
	}
	return survey->trial_count > before;
}
