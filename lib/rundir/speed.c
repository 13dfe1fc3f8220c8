/* Tracks the recent speed of a run, and warns when it falls. Steps are compared in windows of a few
 * seconds, each of which covers whole periods of the strategy. */
#include "lib/rundir/speed.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/plan/plan.h"
#include "lib/protocol/control.h"
#include "lib/system/log.h"

#define WINDOW_S  2.0  /* shortest window */
#define RECENT_S  30.0 /* span of the recent speed */
#define SLOW	  2.0  /* step time, relative to the expected, at which a window is slow */
#define RECOVERED 1.5  /* the same below which a slow run has recovered */

enum {
	STREAK = 3,   /* consecutive windows that start or end a warning */
	MARKS = 16,   /* window ends kept; they span RECENT_S */
	HISTORY = 31, /* windows kept for the usual step time */
};

/* Sums over the recent steps of one rank. */
struct slow_rank {
	double steps, step_s, bytes;
	double compute_s;     /* includes loading the data */
	double queued_s;      /* longest queueing delay of a message to this rank */
	uint32_t queued_from; /* sender of that message */
};

/* Fractions of the excess time that identify a cause. A step may cross a link many times, so that
 * the delay of one message is only a small part of it. */
#define COMPUTE_PART 0.5
#define QUEUE_PART   0.05

#define SIMILAR 0.25 /* least delay of another slow link, relative to the longest */

/* Progress at a point in time. */
struct mark {
	double time;
	uint64_t steps, samples;
};

/* Means per step of a window. */
struct window {
	double step_s, compute_s;
	double bytes; /* sent by the rank that sent most */
};

struct speed {
	uint32_t world;
	char **hosts;		 /* [world] */
	struct window predicted; /* step_s is NAN without a prediction */
	uint64_t period;	 /* steps after which the groups of the plan repeat */

	struct mark now, marks[MARKS]; /* marks: newest first */
	size_t mark_count;

	struct slow_rank *ranks; /* [world] sums of the open window */
	bool exempt;		 /* the open window is not compared */
	bool communicated;	 /* a rank sent payload since the last complete step */

	struct window history[HISTORY]; /* ring of the windows that were not slow */
	size_t history_count;
	unsigned streak, patience; /* windows that contradict the state; number that changes it */
	char *warning;		   /* NULL: the run is not slow */
};

static double compute_of(const struct slow_rank *rank)
{
	return rank->steps > 0 ? rank->compute_s / rank->steps : NAN;
}

static bool computes_slowly(const struct slow_rank *rank, double expected_s, double excess_s)
{
	return compute_of(rank) - expected_s >= COMPUTE_PART * excess_s;
}

/* Returns false if computation is not the cause of a step that is `excess_s` too long. */
static bool blame_host(const struct speed *speed, double expected_s, double excess_s,
		       struct buf *out)
{
	uint32_t slowest = speed->world;
	bool others = false;

	for (uint32_t i = 0; i < speed->world; i++)
		if (computes_slowly(&speed->ranks[i], expected_s, excess_s) &&
		    (slowest == speed->world ||
		     compute_of(&speed->ranks[i]) > compute_of(&speed->ranks[slowest])))
			slowest = i;
	if (slowest == speed->world)
		return false;
	for (uint32_t i = 0; i < speed->world; i++)
		others |= computes_slowly(&speed->ranks[i], expected_s, excess_s) &&
			  strcmp(speed->hosts[i], speed->hosts[slowest]) != 0;
	buf_addf(out, "'%s' %s slowly (%.3g s per step instead of %.3g s)", speed->hosts[slowest],
		 others ? "and other hosts compute" : "computes",
		 compute_of(&speed->ranks[slowest]), expected_s);
	return true;
}

/* True if all links with a delay of at least `least_s` begin or end at `host`. */
static bool is_on_all_links(const struct speed *speed, const char *host, double least_s)
{
	for (uint32_t i = 0; i < speed->world; i++)
		if (speed->ranks[i].queued_s >= least_s && strcmp(speed->hosts[i], host) != 0 &&
		    strcmp(speed->hosts[speed->ranks[i].queued_from], host) != 0)
			return false;
	return true;
}

/* Returns false if no link is the cause. */
static bool blame_link(const struct speed *speed, double excess_s, struct buf *out)
{
	const struct slow_rank *worst = speed->ranks;
	const char *from, *to;
	bool at_sender, at_receiver;

	for (uint32_t i = 1; i < speed->world; i++)
		if (speed->ranks[i].queued_s > worst->queued_s)
			worst = &speed->ranks[i];
	if (worst->queued_s < QUEUE_PART * excess_s)
		return false;
	from = speed->hosts[worst->queued_from];
	to = speed->hosts[worst - speed->ranks];
	at_sender = is_on_all_links(speed, from, SIMILAR * worst->queued_s);
	at_receiver = is_on_all_links(speed, to, SIMILAR * worst->queued_s);
	if (at_sender != at_receiver)
		buf_addf(out, "the link of '%s' is slow", at_sender ? from : to);
	else if (at_sender)
		buf_addf(out, "the link from '%s' to '%s' is slow", from, to);
	else
		buf_addf(out, "several links are slow, especially from '%s' to '%s'", from, to);
	buf_addf(out, " (messages queue for up to %.2g s)", worst->queued_s);
	return true;
}

void speed_predict(struct speed *speed, const struct plan *plan)
{
	speed->predicted = plan ? (struct window){ plan->step_s, plan->compute_s, plan->bytes_sent }
				: (struct window){ .step_s = NAN };
	speed->period = plan ? (uint64_t)plan->schedule.phases : 1;
}

struct speed *speed_new(uint32_t world, const char *const *hosts, const struct plan *plan)
{
	struct speed *speed = xcalloc(1, sizeof(*speed));

	speed->world = world;
	speed->ranks = xcalloc(world, sizeof(*speed->ranks));
	speed->hosts = xcalloc(world, sizeof(*speed->hosts));
	for (uint32_t i = 0; i < world; i++)
		speed->hosts[i] = hosts ? xstrdup(hosts[i]) : xasprintf("rank %u", i);
	speed_predict(speed, plan);
	speed->patience = STREAK;
	return speed;
}

void speed_free(struct speed *speed)
{
	if (!speed)
		return;
	texts_free(speed->hosts, speed->world);
	free(speed->ranks);
	free(speed->warning);
	free(speed);
}

static void open_window(struct speed *speed)
{
	memmove(speed->marks + 1, speed->marks, (MARKS - 1) * sizeof(*speed->marks));
	speed->marks[0] = speed->now;
	speed->mark_count = numbers_min(speed->mark_count + 1, MARKS);
	memset(speed->ranks, 0, speed->world * sizeof(*speed->ranks));
	speed->exempt = false;
}

void speed_start(struct speed *speed, double now)
{
	if (speed->mark_count)
		return;
	speed->now.time = now;
	open_window(speed);
}

void speed_restart(struct speed *speed, double now)
{
	if (speed->now.steps > 0)
		return;
	speed->mark_count = 0;
	speed_start(speed, now);
}

void speed_add(struct speed *speed, uint32_t rank, const struct control_step *step)
{
	struct slow_rank *sums = &speed->ranks[rank];

	speed->communicated |= step->traffic.payload > 0;
	if (speed->now.steps == 0) /* warm-up: cold caches, new connections */
		return;
	sums->steps++;
	sums->step_s += step->step_s;
	sums->compute_s += step->data_s + step->compute_s;
	sums->bytes += (double)step->traffic.payload;
	if (step->queued_s > sums->queued_s && step->queued_from < speed->world) {
		sums->queued_s = step->queued_s;
		sums->queued_from = step->queued_from;
	}
}

/* Takes the step time of the rank with the shortest: the steps of the others include their wait for
 * its evaluations and checkpoints. */
static struct window window_of(const struct speed *speed)
{
	struct window window = { .step_s = NAN };

	for (uint32_t i = 0; i < speed->world; i++) {
		const struct slow_rank *sums = &speed->ranks[i];

		if (sums->steps == 0)
			continue;
		window.step_s = fmin(window.step_s, sums->step_s / sums->steps);
		window.compute_s = fmax(window.compute_s, sums->compute_s / sums->steps);
		window.bytes = fmax(window.bytes, sums->bytes / sums->steps);
	}
	return window;
}

static int by_step_time(const void *left, const void *right)
{
	const struct window *a = left, *b = right;

	return (a->step_s > b->step_s) - (a->step_s < b->step_s);
}

/* The earlier window with the median step time; step_s is NAN if there is none. */
static struct window usual_window(const struct speed *speed)
{
	size_t count = numbers_min(speed->history_count, HISTORY);
	struct window sorted[HISTORY];

	if (count == 0)
		return (struct window){ .step_s = NAN };
	memcpy(sorted, speed->history, count * sizeof(*sorted));
	qsort(sorted, count, sizeof(*sorted), by_step_time);
	return sorted[count / 2];
}

/* Scales the communication of `reference` if `window` sent more, as compressors do while they warm
 * up. */
static struct window scale_to(struct window reference, const struct window *window)
{
	if (reference.bytes > 0 && window->bytes > reference.bytes)
		reference.step_s += fmax(reference.step_s - reference.compute_s, 0) *
				    (window->bytes / reference.bytes - 1);
	return reference;
}

/* Returns the prediction or the usual window, whichever is faster, and names it in *source. */
static struct window expected_window(const struct speed *speed, const struct window *window,
				     const char **source)
{
	struct window predicted = scale_to(speed->predicted, window);
	struct window usual = scale_to(usual_window(speed), window);

	if (predicted.compute_s == 0) { /* the plan predicts communication only */
		predicted.compute_s = window->compute_s;
		predicted.step_s += window->compute_s;
	}
	if (window->step_s >= SLOW * predicted.step_s || isnan(usual.step_s) ||
	    predicted.step_s <= usual.step_s) {
		*source = "predicted";
		return predicted;
	}
	*source = "before";
	return usual;
}

static char *describe(const struct speed *speed, const struct window *window,
		      const struct window *expected, const char *source)
{
	double excess_s = window->step_s - expected->step_s;
	struct buf text = { 0 };

	buf_addf(&text, "steps take %.3g s, %.1f times as long as %s: ", window->step_s,
		 window->step_s / expected->step_s, source);
	if (!blame_host(speed, expected->compute_s, excess_s, &text) &&
	    !blame_link(speed, excess_s, &text))
		buf_addf(&text, "ranks are waiting for each other, but no single host or link is "
				"slow; measure the links with `dstrain probe`");
	return buf_take(&text);
}

/* Each recovery doubles the patience, so that a speed that keeps changing does not fill the log. */
static void compare_window(struct speed *speed)
{
	const char *source;
	struct window window = window_of(speed);
	struct window expected = expected_window(speed, &window, &source);
	bool was_slow = speed->warning;
	bool slow = window.step_s >= (was_slow ? RECOVERED : SLOW) * expected.step_s;

	if (isnan(window.step_s))
		return;
	if (!slow)
		speed->history[speed->history_count++ % HISTORY] = window;
	speed->streak = slow != was_slow ? speed->streak + 1 : 0;
	if (slow != was_slow && speed->streak < (slow ? speed->patience : STREAK))
		return;
	speed->streak = 0;
	free(speed->warning);
	speed->warning = slow ? describe(speed, &window, &expected, source) : NULL;
	if (slow && !was_slow) {
		log_warn("%s", speed->warning);
	} else if (was_slow && !slow) {
		log_info("step time is back to normal: %.3g s", window.step_s);
		speed->patience *= 2;
	}
}

/* Strategies that average periodically take longest in the step that communicates, so a window ends
 * with such a step. */
void speed_step(struct speed *speed, uint64_t samples, double now)
{
	bool ends_period = speed->communicated || speed->world == 1;

	speed->now = (struct mark){ now, speed->now.steps + 1, speed->now.samples + samples };
	speed->communicated = false;
	if (!ends_period || (speed->now.steps - 1) % speed->period != 0 ||
	    now < speed->marks[0].time + WINDOW_S)
		return;
	if (!speed->exempt)
		compare_window(speed);
	open_window(speed);
}

void speed_exempt(struct speed *speed)
{
	speed->exempt = true;
}

/* The newest mark that is RECENT_S old, or else the oldest. */
static const struct mark *recent_mark(const struct speed *speed)
{
	size_t i = 0;

	while (i + 1 < speed->mark_count && speed->now.time - speed->marks[i].time < RECENT_S)
		i++;
	return &speed->marks[i];
}

double speed_steps_per_s(const struct speed *speed)
{
	const struct mark *from = recent_mark(speed);
	double seconds = speed->now.time - from->time;

	return seconds > 0 ? (double)(speed->now.steps - from->steps) / seconds : 0;
}

double speed_samples_per_s(const struct speed *speed)
{
	const struct mark *from = recent_mark(speed);
	double seconds = speed->now.time - from->time;

	return seconds > 0 ? (double)(speed->now.samples - from->samples) / seconds : 0;
}

double speed_left_s(const struct speed *speed, uint64_t steps, double now)
{
	const struct mark *from = recent_mark(speed);
	double done = (double)(speed->now.steps - from->steps);
	double seconds = speed->now.time - from->time;

	if (seconds <= 0)
		return 0;
	seconds += fmax(now - speed->now.time - seconds / done, 0);
	return (double)steps * seconds / done;
}

const char *speed_warning(const struct speed *speed)
{
	return speed->warning;
}
