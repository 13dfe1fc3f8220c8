/* The rules by which ranks choose the algorithms and sizes of collectives. */
#include "lib/plan/coll_rules.h"

#include <math.h>

#include "lib/base/indices.h"
#include "lib/base/numbers.h"

static const double WAKE_S = 1.5e-3; /* a rank may wait this long for a CPU */

const struct coll_cost coll_cost_default = { .alpha_s = 50e-6,
					     .beta_s = 1e-9,
					     .message_s = COST_MESSAGE_S };

enum { LONG_BUCKET = 8 }; /* round trips; a bucket that takes so long is sent alone */

/* Pipelines must be deep enough for the faster pattern of traffic. */
static double least_beta_s(const struct coll_cost *cost)
{
	return cost->ring_beta_s > 0 ? fmin(cost->beta_s, cost->ring_beta_s) : cost->beta_s;
}

size_t coll_cost_window(const struct coll_cost *cost)
{
	double least = cost->alpha_s >= COST_FAR_S ? COST_FAR_BYTES_PER_S : 0;
	double bytes = 4 * fmax(cost->alpha_s, WAKE_S) * fmax(1 / least_beta_s(cost), least);

	return cost->one_host ? 0 : (size_t)fmin(bytes, COST_WINDOW_MAX);
}

/* Short enough to overlap additions with transfers. Long enough to keep the overhead of a message
 * below a tenth of its transfer time, and to fill the window with COST_DEPTH_MAX messages. */
size_t coll_cost_segment(const struct coll_cost *cost)
{
	double bytes = fmax(10 * cost->message_s / least_beta_s(cost),
			    (double)coll_cost_window(cost) / COST_DEPTH_MAX);

	return bytes >= COST_SEGMENT_MAX
		       ? COST_SEGMENT_MAX
		       : (size_t)(bytes / COST_SEGMENT_MIN + 1) * COST_SEGMENT_MIN;
}

/* Each edge delays the sum by one segment, so a vector needs many. */
size_t coll_cost_tree_segment(size_t bytes)
{
	const size_t unit = 4 << 10, segments = 64;

	return numbers_min(bytes,
			   numbers_min((bytes / segments / unit + 1) * unit, COST_SEGMENT_MAX));
}

/* n - 1 steps that add, n - 1 that copy, with a slice each. Additions overlap with transfers. */
double coll_cost_ring(const struct coll_cost *cost, int n, size_t bytes)
{
	double slice = (double)bytes / n, steps = n - 1;
	double beta_s = cost->ring_beta_s > 0 && n > 2 ? cost->ring_beta_s : cost->beta_s;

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

/*
 * Each batch waits for a round trip, and the last batch cannot overlap with the backward pass. If
 * all gradients take T to send and a round trip takes R, k batches lose up to k R + T / k, which is
 * smallest for k = sqrt(T / R).
 */
size_t coll_cost_batches(const struct coll_cost *cost, double float_s, double count, double bucket)
{
	double in_flight =
		2 * cost->alpha_s / float_s; /* floats that are sent during a round trip */

	if (!(LONG_BUCKET * in_flight > bucket))
		return 0;
	return (size_t)fmax(sqrt(count / in_flight), 1);
}

enum { HEAD = 8, FIRST = 64 << 10 }; /* bytes of a header; maximum of a first message */

/* Repeated for halves, by plain arithmetic: all members must choose alike. */
double coll_sparse_fill(size_t space, double count, int n)
{
	double all = (double)space, half, sum;

	if (n <= 1 || count >= all)
		return fmin(count, all);
	half = coll_sparse_fill(space, count, n / 2);
	sum = half + half * (1 - half / all);
	return n % 2 ? sum + count * (1 - sum / all) : sum;
}

/* Bytes of `count` pairs. An index takes half a bit less than its maximum on average. */
static double packed(double space, double count)
{
	size_t coordinates = (size_t)ceil(space), pairs = (size_t)ceil(count);
	double values = count * sizeof(float), indices;

	if (pairs == 0)
		return HEAD;
	pairs = pairs < coordinates ? pairs : coordinates;
	indices = (double)indices_bound(pairs, coordinates);
	indices = fmax(indices * count / (double)pairs - count / 16, 0);
	return HEAD + fmin(values + indices, space * sizeof(float));
}

/* Time of `bytes` to each of `peers` simultaneous peers, and of processing their pairs. */
static double coll_sparse_cost_step(const struct coll_cost *cost, double peers, double bytes,
				    double coded, double merged)
{
	double messages = bytes > FIRST ? 2 * peers : peers;

	return cost->alpha_s + (messages - 1) * cost->message_s + peers * bytes * cost->beta_s +
	       coded * COST_PACK_S + merged * COST_MERGE_S;
}

static struct coll_sparse_cost recursive_doubling(const struct coll_cost *cost, int n, size_t space,
						  double count)
{
	struct coll_sparse_cost total = { .algorithm = COLL_SPARSE_RECURSIVE_DOUBLING };
	double all = (double)space, sum = coll_sparse_fill(space, count, n), bytes;
	int power = cost_doubling_members(n), folded = n - power;

	if (folded > 0) {
		total.seconds =
			coll_sparse_cost_step(cost, 1, packed(all, count), count, 2 * count) +
			coll_sparse_cost_step(cost, 1, packed(all, sum), sum, 0);
		total.bytes = folded * (packed(all, count) + packed(all, sum));
	}
	for (int bit = 1; bit < power; bit *= 2) {
		for (int first = 0; first < power; first += bit) {
			int guests = folded - first < bit ? folded - first : bit;

			sum = coll_sparse_fill(space, count, bit + (guests > 0 ? guests : 0));
			bytes = packed(all, sum);
			total.bytes += bit * bytes;
			if (first == 0) /* no further messages */
				total.seconds +=
					coll_sparse_cost_step(cost, 1, bytes, sum, 2 * sum);
		}
	}
	return total;
}

static struct coll_sparse_cost split_allgather(const struct coll_cost *cost, int n, size_t space,
					       double count)
{
	double slice = (double)space / n, sum = coll_sparse_fill(space, count, n);
	double scattered = packed(slice, count / n), gathered = packed(slice, sum / n);
	double merged = 0;

	for (int bit = 1; bit < n; bit *= 2)
		merged += count;
	return (struct coll_sparse_cost){
		.algorithm = COLL_SPARSE_SPLIT_ALLGATHER,
		.seconds = coll_sparse_cost_step(cost, n - 1, scattered, count, merged) +
			   coll_sparse_cost_step(cost, n - 1, gathered, sum, 0),
		.bytes = n * (n - 1) * (scattered + gathered),
	};
}

struct coll_sparse_cost coll_sparse_cost(const struct coll_cost *cost, int n,
					 enum coll_sparse_algorithm algorithm, size_t space,
					 double count)
{
	struct coll_sparse_cost doubling = { .algorithm = COLL_SPARSE_RECURSIVE_DOUBLING };
	struct coll_sparse_cost split = { .algorithm = COLL_SPARSE_SPLIT_ALLGATHER };

	if (n > 1 && space > 0) {
		doubling = recursive_doubling(cost, n, space, count);
		split = split_allgather(cost, n, space, count);
	}
	if (algorithm == COLL_SPARSE_AUTO)
		return doubling.seconds <= split.seconds ? doubling : split;
	return algorithm == COLL_SPARSE_RECURSIVE_DOUBLING ? doubling : split;
}

/* Changing these figures changes the results of stored runs. */
static const struct coll_cost REFERENCE = { .alpha_s = COST_REFERENCE_ALPHA_S,
					    .beta_s = COST_REFERENCE_BETA_S,
					    .message_s = COST_MESSAGE_S };

/* Allgather of whole messages. */
static double gather_s(const struct coll_cost *cost, int n, double bytes, double chosen)
{
	return coll_cost_exchange(cost, n) + (n - 1) * bytes * cost->beta_s +
	       n * chosen * COST_DECODE_S;
}

/* Reduce-scatter of slices and allgather of sums, `bytes` of both. */
static double owners_s(const struct coll_cost *cost, int n, double bytes, double chosen)
{
	return 2 * coll_cost_exchange(cost, n) + (n - 1) * bytes / n * cost->beta_s +
	       2 * chosen * COST_DECODE_S;
}

enum coll_method coll_cost_method(const struct coll_payload *payload, int n)
{
	const struct coll_cost *cost = &REFERENCE;
	bool is_sparse = payload->chosen < payload->count;
	double chosen = is_sparse ? (double)payload->chosen : 0;
	double gather = gather_s(cost, n, payload->bytes, chosen);
	double owners = payload->loses_sums
				? INFINITY
				: owners_s(cost, n, payload->bytes + payload->sum_bytes, chosen);
	double sparse =
		is_sparse ? coll_sparse_cost(cost, n, COLL_SPARSE_AUTO, payload->count, chosen)
				    .seconds
			  : INFINITY;

	if (sparse < gather && sparse < owners)
		return COLL_METHOD_SPARSE;
	return owners < gather ? COLL_METHOD_OWNERS : COLL_METHOD_GATHER;
}
