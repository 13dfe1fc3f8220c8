/*
 * Detects changed links from the durations of group averages. A group that averages as fast as the
 * cost model predicts shows that all segments on its paths are as fast as measured; so a segment is
 * at least as fast as the best of the groups that crossed it, and if all of these were slow, its
 * capacity is the sum of their rates. The first windows calibrate the model, and a slowdown of all
 * groups, such as by busy CPUs, changes nothing: only a persistent change of a segment relative to
 * the others counts.
 */
#include "runtime/sync/regroup/ds_watch.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/links.h"
#include "lib/plan/cost.h"
#include "lib/plan/groups.h"
#include "lib/plan/plan.h"

enum {
	BASE = 2,    /* windows of calibration */
	STRIKES = 3, /* successive windows for which a change has to last */
	DWELL = 6,   /* windows between changes of groups, doubled each time, */
	LONGEST = 4  /* at most this many times */
};
static const double NEWEST = 0.7; /* weight of a window in the average over windows */
static const double DRIFT = 0.6;  /* speed below this fraction, or above its inverse, is a change */
static const double WORTH =
	0.95; /* other groups have to take less than this fraction of the time */
static const double LEAST =
	0.02; /* minimum assumed rate of a segment, as a fraction of the measured one */

/* Estimate of a segment: averages over windows. */
struct opinion {
	double speed;	/* speed of the fastest group that crosses it, relative to the model */
	double carried; /* bytes per second at the same time */
	double usual;	/* speed at the measured rate; 0: not calibrated yet */
	int windows, strikes;
};

/* Observation of a segment in one window; zero: none. */
struct sight {
	double speed, carried;
};

struct ds_watch {
	struct plan_env env;
	int most_phases;
	struct cost_env cost; /* cost model of the links as measured */
	size_t segments;
	struct opinion *opinions; /* [segments] */
	float *parts;		  /* [segments] fraction of the measured rate that groups assume */
	int dwell;		  /* windows before groups may change again */
	int changes;		  /* changes of the groups so far */
};

struct ds_watch *ds_watch_new(const struct plan_env *env, int most_phases)
{
	struct ds_watch *watch = xcalloc(1, sizeof(*watch));

	watch->env = *env;
	watch->most_phases = most_phases;
	watch->cost = (struct cost_env){ .links = env->links,
					 .net = flow_net_new(env->links),
					 .host_of = env->host_of,
					 .world = env->world,
					 .bytes = env->bytes };
	watch->segments = env->links->segment_count;
	watch->opinions = xcalloc(watch->segments, sizeof(*watch->opinions));
	watch->parts = xcalloc(watch->segments, sizeof(*watch->parts));
	for (size_t i = 0; i < watch->segments; i++)
		watch->parts[i] = 1;
	return watch;
}

void ds_watch_free(struct ds_watch *watch)
{
	if (!watch)
		return;
	flow_net_free(watch->cost.net);
	free(watch->opinions);
	free(watch->parts);
	free(watch);
}

float *ds_watch_parts(struct ds_watch *watch)
{
	return watch->parts;
}

/* Number of crossings of a segment by a group's ring. */
static int crossings(const struct ds_watch *watch, const struct link_segment *segment,
		     const int *ranks, int size)
{
	const int *host_of = watch->env.host_of;
	int count = 0;

	for (int i = 0; i < size; i++)
		count += link_crosses(segment, host_of[ranks[i]], host_of[ranks[(i + 1) % size]]);
	return count;
}

/* The rank that comes last to an average does not wait: its time is the duration of the average. */
static double soonest(const struct ds_window *window, size_t step, const int *ranks, int count)
{
	double seconds = INFINITY;

	for (int i = 0; i < count; i++)
		seconds = fmin(seconds, window->seconds[(size_t)ranks[i] * window->steps + step]);
	return seconds;
}

/* Median duration of a group's averages in the steps of a phase, robust against outliers. NAN:
 * there were none. */
static double needed(const struct ds_window *window, const struct schedule *schedule, int phase,
		     const int *ranks, int count)
{
	SCOPED_FREE double *seconds = xcalloc(window->steps, sizeof(*seconds));
	size_t found = 0;

	for (size_t i = 0; i < window->steps; i++)
		if ((window->first + i) % (uint64_t)schedule->phases == (uint64_t)phase)
			seconds[found++] = soonest(window, i, ranks, count);
	return numbers_median(seconds, found);
}

/* Durations of the groups of a phase: measured, and predicted for the links as measured. */
struct phase {
	const struct partition *partition;
	double *needed, *predicted; /* [groups] seconds */
};

/* Observation of a segment in one phase. */
static struct sight look_at(const struct ds_watch *watch, const struct link_segment *segment,
			    const struct phase *phase)
{
	const int *ranks = phase->partition->ranks;
	struct sight sight = { 0 };

	PARTITION_GROUPS (phase->partition, g, ranks) {
		int size = phase->partition->sizes[g];
		int times = crossings(watch, segment, ranks, size);
		double bytes = 2.0 * (size - 1) / size * watch->env.bytes;

		if (times == 0 || !(phase->needed[g] > 0))
			continue;
		sight.speed = fmax(sight.speed, phase->predicted[g] / phase->needed[g]);
		sight.carried += times * bytes / phase->needed[g];
	}
	return sight;
}

/* Merges phase number `p` into sights[segments]. */
static void take_phase(const struct ds_watch *watch, const struct schedule *schedule, int p,
		       const struct ds_window *window, struct sight *sights)
{
	const struct partition *partition = &schedule->phase[p];
	size_t groups = (size_t)partition->groups;
	struct phase phase = { .partition = partition,
			       .needed = xcalloc(groups, sizeof(double)),
			       .predicted = xcalloc(groups, sizeof(double)) };
	const int *ranks = partition->ranks;

	PARTITION_GROUPS (partition, g, ranks)
		phase.needed[g] = needed(window, schedule, p, ranks, partition->sizes[g]);
	cost_ring_bytes(&watch->cost, partition, phase.predicted);
	for (size_t i = 0; i < watch->segments; i++) {
		struct sight sight = look_at(watch, &watch->env.links->segments[i], &phase);

		sights[i].speed = fmax(sights[i].speed, sight.speed);
		sights[i].carried = fmax(sights[i].carried, sight.carried);
	}
	free(phase.needed);
	free(phase.predicted);
}

static void form_opinions(struct ds_watch *watch, const struct sight *sights)
{
	for (size_t i = 0; i < watch->segments; i++) {
		struct opinion *opinion = &watch->opinions[i];

		if (sights[i].speed <= 0)
			continue;
		if (opinion->windows++ == 0) {
			opinion->speed = sights[i].speed;
			opinion->carried = sights[i].carried;
		}
		opinion->speed += NEWEST * (sights[i].speed - opinion->speed);
		opinion->carried += NEWEST * (sights[i].carried - opinion->carried);
		if (opinion->windows == BASE && watch->parts[i] >= 1)
			opinion->usual = opinion->speed;
	}
}

/* Median over the segments with an observation. */
static double median_of(const struct ds_watch *watch, double (*of)(const struct opinion *))
{
	SCOPED_FREE double *known = xcalloc(watch->segments, sizeof(*known));
	size_t count = 0;

	for (size_t i = 0; i < watch->segments; i++) {
		known[count] = of(&watch->opinions[i]);
		count += known[count] > 0;
	}
	return count ? numbers_median(known, count) : 1;
}

static double usual_of(const struct opinion *opinion)
{
	return opinion->usual;
}

static double change_of(const struct opinion *opinion)
{
	return opinion->usual > 0 ? opinion->speed / opinion->usual : 0;
}

/* Expected speed on a segment with its measured rate. One that was much slower than others from the
 * beginning changed before calibration. */
static double expected(const struct opinion *opinion, double usual)
{
	return opinion->usual >= DRIFT * usual ? opinion->usual : usual;
}

/* Current fraction of each segment's measured rate, relative to the others; 0: unknown. A segment
 * on which groups are not slow has all of it, as far as can be observed. */
static void compare_segments(const struct ds_watch *watch, double *parts)
{
	double usual = median_of(watch, usual_of), others = median_of(watch, change_of);

	for (size_t i = 0; i < watch->segments; i++) {
		const struct opinion *opinion = &watch->opinions[i];
		double speed = others * expected(opinion, usual);
		double rate = watch->env.links->segments[i].bytes_per_s;

		if (opinion->windows < BASE)
			parts[i] = 0;
		else if (opinion->speed >= DRIFT * speed)
			parts[i] = 1;
		else
			parts[i] = fmax(fmin(opinion->carried / (rate * speed), 1), LEAST);
	}
}

static bool has_changed(struct ds_watch *watch, const double *parts)
{
	bool changed = false;

	for (size_t i = 0; i < watch->segments; i++) {
		struct opinion *opinion = &watch->opinions[i];
		double ratio = parts[i] / (double)watch->parts[i];

		if (parts[i] > 0 && (ratio < DRIFT || ratio > 1 / DRIFT))
			opinion->strikes++;
		else
			opinion->strikes = 0;
		changed |= opinion->strikes >= STRIKES;
	}
	return changed;
}

static void adopt_parts(struct ds_watch *watch, const double *parts, struct buf *reason)
{
	for (size_t i = 0; i < watch->segments; i++) {
		struct opinion *opinion = &watch->opinions[i];

		if (opinion->strikes >= STRIKES)
			buf_addf(reason,
				 "%s%s now runs at %.0f %% of its measured bandwidth (was %.0f %%)",
				 reason->length ? ", " : "", watch->env.links->segments[i].name,
				 100 * parts[i], 100 * (double)watch->parts[i]);
		opinion->strikes = 0;
		if (parts[i] > 0)
			watch->parts[i] = (float)parts[i];
	}
}

static double mean_seconds(const struct cost_env *env, const struct schedule *schedule)
{
	double sum = 0;

	for (int p = 0; p < schedule->phases; p++)
		sum += cost_ring(env, &schedule->phase[p]).seconds;
	return sum / schedule->phases;
}

/* The best plan whose schedule suits averages: that of the changing groups, or a ring. */
static const struct plan *ds_watch_choose(const struct plan_list *list, int most)
{
	for (size_t i = 0; i < list->count; i++)
		if ((list->plans[i].kind == PLAN_DS_SYNC || list->plans[i].kind == PLAN_RING) &&
		    list->plans[i].schedule.phases <= most)
			return &list->plans[i];
	return NULL;
}

/* True if other groups are faster on the links in their current state. */
static bool plan_again(struct ds_watch *watch, const struct schedule *schedule,
		       struct schedule *better, struct buf *reason)
{
	SCOPED(links_release) struct links now = { 0 };
	struct plan_env env = watch->env;
	struct cost_env cost = watch->cost;
	SCOPED(plan_list_release) struct plan_list list = { 0 };
	const struct plan *plan = NULL;
	double before, after = INFINITY;

	links_copy(&now, watch->env.links);
	for (size_t i = 0; i < watch->segments; i++)
		now.segments[i].bytes_per_s *= (double)watch->parts[i];
	env.links = cost.links = &now;
	cost.net = flow_net_new(&now);
	before = mean_seconds(&cost, schedule);
	if (plan_build(&list, &env, IGNORE_ERROR) == 0 &&
	    (plan = ds_watch_choose(&list, watch->most_phases)))
		after = mean_seconds(&cost, &plan->schedule);
	if (after < WORTH * before) {
		schedule_copy(better, &plan->schedule);
		buf_addf(reason,
			 "; switching to %s should take %.3g ms per average instead of %.3g ms",
			 plan->name, 1e3 * after, 1e3 * before);
	} else {
		buf_addf(reason, "; keeping the current groups, which are still the fastest");
	}
	flow_net_free(cost.net);
	return after < WORTH * before;
}

bool ds_watch_take(struct ds_watch *watch, const struct schedule *schedule,
		   const struct ds_window *window, struct schedule *better, struct buf *reason)
{
	SCOPED_FREE struct sight *sights = xcalloc(watch->segments, sizeof(*sights));
	SCOPED_FREE double *parts = xcalloc(watch->segments, sizeof(*parts));
	bool found = false;

	for (int p = 0; p < schedule->phases; p++)
		take_phase(watch, schedule, p, window, sights);
	form_opinions(watch, sights);
	compare_segments(watch, parts);
	if (watch->dwell > 0)
		watch->dwell--;
	if (has_changed(watch, parts) && watch->dwell == 0) {
		adopt_parts(watch, parts, reason);
		found = plan_again(watch, schedule, better, reason);
		watch->changes += found;
		watch->dwell = DWELL << (watch->changes < LONGEST ? watch->changes : LONGEST);
	}
	return found;
}
