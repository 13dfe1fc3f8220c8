/* Order of jobs. */
#include "lib/schedule/order.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"

const struct schedule_policy *order_policy(const struct schedule_env *env)
{
	return env->policy ? env->policy : (const void *)schedule_policies.entries[0];
}

double order_rank(const struct schedule_policy *policy, const struct schedule_job *job)
{
	return policy->rank ? policy->rank(job) : 0;
}

bool order_is_aged(const struct schedule_policy *policy, const struct schedule_job *job)
{
	return job->waited_s >= SCHEDULE_AGE_S &&
	       (!policy->pauses || job->trained_s < SCHEDULE_TURN_S);
}

static int compare_reals(double a, double b)
{
	return (a > b) - (a < b);
}

static int compare_ranked(const struct schedule_job *a, double rank_a, const struct schedule_job *b,
			  double rank_b)
{
	int order = compare_reals(b->top, a->top);

	if (!order)
		order = compare_reals(rank_a, rank_b);
	return order ? order : compare_reals(a->submitted, b->submitted);
}

int order_compare(const struct schedule_policy *policy, const struct schedule_job *a,
		  const struct schedule_job *b)
{
	return compare_ranked(a, order_rank(policy, a), b, order_rank(policy, b));
}

/* A job in its turn keeps its slots; else the longest wait ends first. */
static int compare_turns(const void *left, const void *right)
{
	const struct schedule_job *a = ((const struct order_place *)left)->job;
	const struct schedule_job *b = ((const struct order_place *)right)->job;
	int order = (int)(b->now > 0) - (int)(a->now > 0);

	if (!order)
		order = compare_reals(b->waited_s, a->waited_s);
	return order ? order : (a > b) - (a < b);
}

static int compare_places(const struct order_place *a, const struct order_place *b)
{
	int order = 0;

	if (a->turn != b->turn)
		order = (a->turn ? b : a)->job->top > 0 ? (a->turn ? 1 : -1) : (a->turn ? -1 : 1);
	if (!order)
		order = a->turn ? compare_turns(a, b)
				: compare_ranked(a->job, a->rank, b->job, b->rank);
	return order ? order : (a->job > b->job) - (a->job < b->job);
}

/* End of the places in order that begin at `from`. */
static size_t run_end(const struct order_place *places, size_t from, size_t count)
{
	for (from++; from < count; from++)
		if (compare_places(&places[from - 1], &places[from]) > 0)
			break;
	return from < count ? from : count;
}

/* Merges each two neighbouring runs into `merged`; returns their number. */
static size_t merge_runs(struct order_place *merged, const struct order_place *places, size_t count)
{
	size_t pairs = 0;

	for (size_t to = 0; to < count; pairs++) {
		size_t a = to, middle = run_end(places, a, count), b = middle;
		size_t end = b < count ? run_end(places, b, count) : count;

		while (a < middle && b < end)
			merged[to++] =
				places[compare_places(&places[a], &places[b]) <= 0 ? a++ : b++];
		memcpy(merged + to, places + a, (middle - a) * sizeof(*merged));
		to += middle - a;
		memcpy(merged + to, places + b, (end - b) * sizeof(*merged));
		to += end - b;
	}
	return pairs;
}

/* Natural merge sort: callers have most jobs in order. */
static void sort_places(struct order_place *places, size_t count)
{
	SCOPED_FREE struct order_place *merged = xcalloc(count, sizeof(*merged));
	size_t pairs;

	do {
		pairs = merge_runs(merged, places, count);
		memcpy(places, merged, count * sizeof(*places));
	} while (pairs > 1);
}

void order_sort(struct order_place *places, size_t count, const struct schedule_env *env,
		size_t taken)
{
	const struct schedule_policy *policy = order_policy(env);
	SCOPED_FREE struct order_place *aged = xcalloc(count, sizeof(*aged));
	size_t aged_count = 0, others = 0;

	for (size_t i = 0; i < count; i++) {
		places[i].rank = order_rank(policy, places[i].job);
		if (places[i].job->top <= 0 && order_is_aged(policy, places[i].job))
			aged[aged_count++] = places[i];
		else
			places[others++] = places[i];
	}
	qsort(aged, aged_count, sizeof(*aged), compare_turns);
	for (size_t i = 0; i < aged_count; i++) {
		size_t needs = aged[i].job->least;

		aged[i].turn = !taken || taken + needs <= env->slots / SCHEDULE_TURNS;
		taken += aged[i].turn ? needs : 0;
		places[others + i] = aged[i];
	}
	sort_places(places, count);
}
