/* Cost model: predicted time of an allreduce by messages. */
#include "runtime/coll/coll_cost.h"

#include <math.h>
#include <stdint.h>

#include "lib/base/numbers.h"
#include "lib/base/slice.h"

static const double WAKE_S = 1.5e-3; /* a rank may wait this long for a CPU */

const struct coll_cost coll_cost_default = { .alpha_s = 50e-6,
					     .beta_s = 1e-9,
					     .message_s = COST_MESSAGE_S };

const struct coll_cost *coll_cost_of(const struct group *group)
{
	return group->cost ? group->cost : &coll_cost_default;
}

bool coll_is_far(const struct group *group)
{
	return !coll_cost_of(group)->one_host && coll_cost_of(group)->alpha_s >= COST_FAR_S;
}

bool coll_goes_direct(const struct group *group, size_t bytes)
{
	return coll_is_far(group) &&
	       coll_cost_best(coll_cost_of(group), group->count, bytes) != COLL_RING;
}

static size_t window_at(const struct coll_cost *cost, double bytes_per_s)
{
	double latency_s = fmax(cost->alpha_s, WAKE_S);

	return cost->one_host ? 0 : (size_t)fmin(4 * latency_s * bytes_per_s, COST_WINDOW_MAX);
}

static size_t in_flight(const struct coll_cost *cost)
{
	double least = cost->alpha_s >= COST_FAR_S ? COST_FAR_BYTES_PER_S : 0;

	return window_at(cost, fmax(1 / cost->beta_s, least));
}

/* Short enough to overlap additions with transfers. Long enough to keep the overhead of a message
 * below a tenth of its transfer time, and to fill the window with COST_DEPTH_MAX messages. */
size_t coll_segment(const struct group *group)
{
	const struct coll_cost *cost = coll_cost_of(group);
	double bytes =
		fmax(10 * cost->message_s / cost->beta_s, (double)in_flight(cost) / COST_DEPTH_MAX);

	return bytes >= COST_SEGMENT_MAX
		       ? COST_SEGMENT_MAX
		       : (size_t)(bytes / COST_SEGMENT_MIN + 1) * COST_SEGMENT_MIN;
}

size_t coll_depth(const struct group *group, size_t bytes, size_t all)
{
	size_t depth = slice_pieces(in_flight(coll_cost_of(group)), bytes ? bytes : 1);
	size_t least = bytes <= COST_SEGMENT_MAX ? 4 : 2;

	return numbers_min(depth < least ? least : numbers_min(depth, COST_DEPTH_MAX), all);
}

size_t coll_streams(const struct group *group, size_t bytes, int peers)
{
	const struct coll_cost *cost = coll_cost_of(group);
	double unacknowledged = fmin((double)bytes, (double)in_flight(cost) / peers);

	if (cost->stream_bytes == 0)
		return SIZE_MAX;
	return (size_t)fmax(ceil(unacknowledged / cost->stream_bytes), 1);
}

/* Queues often hold 50 ms of traffic, which at 10 Mbit/s is less than the initial windows of five
 * connections. The limit still lets a single connection fill the link. */
size_t coll_incast_limit(double alpha_s, double bytes_per_s, int n)
{
	const double queue_s = 0.02, slow_bytes_per_s = 20e6, least = 4000;

	if (n < 4 || bytes_per_s > slow_bytes_per_s)
		return 0;
	return (size_t)fmax(bytes_per_s * fmax(queue_s / (n - 1), 4 * alpha_s), least);
}

/* n - 1 steps that add, n - 1 that copy, with a slice each. Additions overlap with transfers. */
double coll_cost_ring(const struct coll_cost *cost, int n, size_t bytes)
{
	double slice = (double)bytes / n, steps = n - 1;
	double beta_s = cost->ring_beta_s > 0 ? cost->ring_beta_s : cost->beta_s;

	return 2 * steps * (cost->alpha_s + slice * beta_s);
}

/* Two steps of n - 1 simultaneous messages, with a slice each. */
double coll_cost_direct(const struct coll_cost *cost, int n, size_t bytes)
{
	double slice = (double)bytes / n, peers = n - 1;
	double step = cost->alpha_s + (peers - 1) * cost->message_s + peers * slice * cost->beta_s;

	return 2 * step + peers * slice * COST_ADD_S;
}

/* Latency of an allgather in steps of doubling distance. */
static double coll_cost_double(const struct coll_cost *cost, int n)
{
	double steps = 0;

	for (int distance = 1; distance < n; distance *= 2)
		steps++;
	return steps * cost->alpha_s;
}

/* Latency of n - 1 simultaneous messages. */
static double coll_cost_exchange(const struct coll_cost *cost, int n)
{
	return cost->alpha_s + (n - 2) * cost->message_s;
}

bool coll_cost_doubles(const struct coll_cost *cost, int n)
{
	return (cost->one_host && n > 2) || coll_cost_double(cost, n) < coll_cost_exchange(cost, n);
}

/* n - 1 whole vectors, either way. */
double coll_cost_flat(const struct coll_cost *cost, int n, size_t bytes)
{
	double latency = coll_cost_doubles(cost, n) ? coll_cost_double(cost, n)
						    : coll_cost_exchange(cost, n);

	return latency + (double)bytes * (n - 1) * (cost->beta_s + COST_ADD_S);
}

enum coll_algorithm coll_cost_best(const struct coll_cost *cost, int n, size_t bytes)
{
	double ring = coll_cost_ring(cost, n, bytes), direct = coll_cost_direct(cost, n, bytes);
	double flat = coll_cost_flat(cost, n, bytes);

	if (flat < direct && (cost->one_host || flat < ring) && (n - 1) * bytes <= COST_WINDOW_MAX)
		return COLL_FLAT;
	return cost->one_host || direct < COST_WORTH * ring ? COLL_DIRECT : COLL_RING;
}

/* The first segment passes every level; the rest follows at the rate of a node with all its
 * children. */
int coll_cost_fanout(const struct coll_cost *cost, int n, size_t bytes, size_t segment)
{
	double first = (double)numbers_min(bytes, segment), least = INFINITY;
	int best = 1;

	for (int fanout = 1; fanout < n; fanout++) {
		double seconds = fanout * ((double)bytes - first) * cost->beta_s;

		for (int position = n - 1; position > 0; position = (position - 1) / fanout)
			seconds += cost->alpha_s + (fanout - 1) * cost->message_s +
				   fanout * first * cost->beta_s;
		if (seconds < least) {
			least = seconds;
			best = fanout;
		}
	}
	return best;
}
