/* Bytes that a flow received within a sliding window of time. Rates are computed from one arrival
 * to a later one, so that partial messages at either end of an interval do not count. */
#include "runtime/probe/probe_tally.h"

#include <math.h>
#include <string.h>

#define WARM_UP_S 0.025 /* precedes the window; at least one round trip */
#define SETTLE_S  0.25	/* plus SETTLE_TRIPS round trips: maximum time before the window */
#define SLOW_S	  3.0	/* duration that suffices however few bytes arrive */
#define LONG_S	  0.01	/* round trip of a long path */
#define PRECISE	  0.1	/* interval of a steady rate on a long path, at most */
#define STEADY	  0.1	/* relative difference between the rates of the window's halves */

enum { PARTS = 20, SETTLE_TRIPS = 15, MESSAGES_PER_STREAM = 5, LEAST_BYTES = 32 << 10 };
/* A token bucket lets a slow flow begin at a steady rate above its limit. */
enum { WARM_UP_BYTES = 96 << 10 };
/* New connections pause at false plateaus while the receiver's TCP window opens. */
enum { COLD_TRIPS = 8 };

static struct probe_mark mean_of(const struct probe_mark *marks, size_t count)
{
	struct probe_mark mean = { 0 };

	for (size_t i = 0; i < count; i++) {
		mean.at += marks[i].at / (double)count;
		mean.bytes += marks[i].bytes / (double)count;
	}
	return mean;
}

/* Slope of the least-squares line through the marks. A receiver that slept gets the delayed
 * messages all at once, so the first and the last mark alone would give a wrong rate. */
static double slope(const struct probe_mark *marks, size_t count)
{
	struct probe_mark mean = mean_of(marks, count);
	double square = 0, product = 0;

	for (size_t i = 0; i < count; i++) {
		double off = marks[i].at - mean.at;

		square += off * off;
		product += off * (marks[i].bytes - mean.bytes);
	}
	return product / square;
}

/*
 * Standard error of the slope, from the residuals. Late messages that catch up leave uncorrelated
 * residuals, and hardly affect the slope. A rate that wanders leaves residuals with a positive
 * autocorrelation r. The usual factor for that, sqrt((1 + r) / (1 - r)), is too small for a random
 * walk; its square covers one.
 */
static double spread_of(const struct probe_mark *marks, size_t count)
{
	double freedom = (double)count - 2, rate = slope(marks, count), before = 0;
	double times = 0, square = 0, product = 0, r;
	struct probe_mark mean = mean_of(marks, count);

	if (count < 4)
		return 1;
	for (size_t i = 0; i < count; i++) {
		double at = marks[i].at - mean.at;
		double residual = marks[i].bytes - mean.bytes - rate * at;

		times += at * at;
		square += residual * residual;
		product += residual * before;
		before = residual;
	}
	r = square > 0 ? fmin(fmax(product / square, 0), 0.7) : 0;
	/* The first factor approximates Student's t. */
	return (1.96 + 3.5 / freedom) * sqrt(square / freedom / times) * (1 + r) / (1 - r) / rate;
}

/* True if the marks from `first` on are enough for a window. */
static bool fills_window(const struct probe_tally *tally, size_t first)
{
	const struct probe_mark *from = &tally->marks[first], *to = &tally->marks[tally->count - 1];
	size_t messages = MESSAGES_PER_STREAM * (size_t)tally->streams;
	double seconds = to->at - from->at;

	return seconds >= tally->seconds &&
	       (seconds >= SLOW_S || (to->bytes - from->bytes >= LEAST_BYTES &&
				      to->messages - from->messages >= messages));
}

static bool is_warm(const struct probe_tally *tally, size_t mark)
{
	double trips = tally->cold ? COLD_TRIPS : 1;

	return tally->marks[mark].bytes >= WARM_UP_BYTES &&
	       tally->marks[mark].at >= tally->began + fmax(WARM_UP_S, trips * tally->rtt_s);
}

/* First mark of the window. On a long path, lost packets make messages arrive in bursts several
 * round trips apart, so the window starts earlier if that gives a narrower interval. */
static size_t window_start(const struct probe_tally *tally)
{
	size_t first = tally->count - 1, best;
	double least;

	while (first > 0 && !fills_window(tally, first))
		first--;
	best = first;
	least = spread_of(tally->marks + first, tally->count - first);
	while (tally->rtt_s >= LONG_S && least > PRECISE / 2 && first > 0 &&
	       is_warm(tally, --first)) {
		double spread = spread_of(tally->marks + first, tally->count - first);

		if (spread < least) {
			least = spread;
			best = first;
		}
	}
	return best;
}

static bool is_steady(const struct probe_tally *tally)
{
	size_t first = window_start(tally), count = tally->count - first, half = count / 2;
	const struct probe_mark *marks = tally->marks + first;
	double older;

	if (count < 5 || !is_warm(tally, first) || !fills_window(tally, first))
		return false;
	older = slope(marks, half + 1);
	return fabs(slope(marks + half, count - half) - older) < STEADY * older &&
	       (tally->rtt_s < LONG_S || spread_of(marks, count) < PRECISE);
}

bool probe_tally_add(struct probe_tally *tally, double now, size_t bytes)
{
	double settled;

	if (tally->count == 0)
		tally->began = now;
	tally->total.at = now;
	tally->total.bytes += (double)bytes;
	tally->total.messages++;
	if (tally->count > 0 && now < tally->marks[tally->count - 1].at + tally->seconds / PARTS)
		return false;
	if (tally->count == PROBE_MARKS)
		memmove(tally->marks, tally->marks + 1, --tally->count * sizeof(*tally->marks));
	tally->marks[tally->count++] = tally->total;
	settled = tally->began + SETTLE_S + SETTLE_TRIPS * tally->rtt_s + tally->seconds;
	return is_steady(tally) || now > settled + (fills_window(tally, 0) ? 0 : SLOW_S);
}

double probe_tally_rate(const struct probe_tally *tally)
{
	size_t first = window_start(tally);

	return slope(tally->marks + first, tally->count - first);
}

double probe_tally_spread(const struct probe_tally *tally)
{
	size_t first = window_start(tally);

	return spread_of(tally->marks + first, tally->count - first);
}
