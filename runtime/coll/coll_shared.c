/*
 * Collectives in shared memory. A short vector is published whole: one step, and every rank adds
 * all of them up. A long one is processed in rounds of one piece of every slice, small enough to
 * stay in the cache: each rank publishes the others' pieces, adds up its own, and reads the sums of
 * theirs. Sums have the order of the ring (runtime/coll/coll.h).
 */
#include "runtime/coll/coll_shared.h"

#include <stdbool.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_channel.h"
#include "runtime/coll/coll_direct.h"
#include "runtime/coll/group.h"
#include "runtime/device/cpu.h"
#include "runtime/transport/transport.h"

enum {
	SMALL = 16 << 10,  /* maximum bytes of a vector that is published whole, in two buffers */
	ROUND = 112 << 10, /* bytes of a round, if there are many: they stay in the cache */
	PIECE = 32 << 10,  /* and minimum bytes of a slice in it, as rounds have a cost */
	LINES = 128,	   /* bytes: two cache lines, against false sharing */
	ALIGN = LINES / sizeof(float)
};

/* State of a collective. */
struct sharing {
	struct coll_channel channel;
	const struct group *group;
	float *x;
	size_t count;
	size_t room, piece; /* floats: of a buffer for a slice; of a slice in a round */
	bool adds, gathers;
};

/* Bytes of a round's buffer, of which there are two. */
static size_t buffer_size(const struct sharing *s)
{
	return (coll_channel_capacity(&s->channel) - 2 * SMALL) / 2 / LINES * LINES;
}

/* The buffer of a member in a round. */
static unsigned char *buffer_of(const struct sharing *s, int member, size_t round)
{
	return coll_channel_bytes(&s->channel, member) + 2 * SMALL + round % 2 * buffer_size(s);
}

static unsigned char *small_bytes(const struct sharing *s, int member, unsigned half)
{
	return coll_channel_bytes(&s->channel, member) + half * SMALL;
}

/* The summand of a member for slice `slice` in a round; for its own slice: the sum. The place
 * depends on the group alone: see run_rounds. */
static float *summand_at(const struct sharing *s, int member, size_t round, int slice)
{
	return (float *)(void *)buffer_of(s, member, round) + (size_t)slice * s->room;
}

/* The piece of a slice that a round processes. */
static float *piece_of(const struct sharing *s, size_t round, int slice, size_t *length)
{
	size_t whole, start = slice_start(s->count, (size_t)s->group->count, (size_t)slice, &whole);
	size_t skip = round * s->piece < whole ? round * s->piece : whole;

	*length = whole - skip < s->piece ? whole - skip : s->piece;
	return s->x + start + skip;
}

/* Summands of a slice are in the ring's order: from the rank after its owner round to the owner. */
static int addend(const struct sharing *s, int slice, int i)
{
	return (slice + 1 + i) % s->group->count;
}

static void publish_summands(struct sharing *s, size_t round)
{
	int n = s->group->count, mine = s->group->index;

	for (int i = 1; i < n && s->adds; i++) {
		int slice = (mine + i) % n;
		size_t length;
		const float *x = piece_of(s, round, slice, &length);

		memcpy(summand_at(s, mine, round, slice), x, length * sizeof(*x));
	}
}

static void sum_own(struct sharing *s, size_t round)
{
	int n = s->group->count, mine = s->group->index;
	const float *addends[COLL_CHANNEL_RANKS];
	size_t length;
	float *x = piece_of(s, round, mine, &length);

	for (int i = 0; i < n; i++)
		addends[i] = summand_at(s, addend(s, mine, i), round, mine);
	addends[n - 1] = x;
	if (s->adds)
		cpu_sum(x, addends, (size_t)n, length);
	if (s->gathers)
		memcpy(summand_at(s, mine, round, mine), x, length * sizeof(*x));
}

static int read_sums(struct sharing *s, size_t round, struct error *err)
{
	int n = s->group->count;

	for (int i = 1; i < n; i++) {
		int slice = (s->group->index + i) % n;
		size_t length;
		float *x = piece_of(s, round, slice, &length);

		if (coll_channel_wait(&s->channel, slice, 1, (uint32_t)(2 * round + 4), err) < 0)
			return -1;
		if (s->gathers)
			memcpy(x, summand_at(s, slice, round, slice), length * sizeof(*x));
	}
	return 0;
}

/* Maximum floats of a slice in a round: the whole buffer, unless there are many rounds. */
static size_t piece_limit(const struct sharing *s, size_t longest)
{
	size_t bytes = ROUND / (size_t)s->group->count;

	bytes = bytes > PIECE ? bytes : PIECE;
	if (longest <= 2 * s->room || bytes / sizeof(float) >= s->room)
		return s->room;
	return bytes / sizeof(float);
}

/*
 * Every rank works on up to three rounds at once, so that it seldom waits: it reads sums of round t
 * - 2, publishes summands for t, adds up t - 1. The buffer for t held t - 2: the others have added
 * that up, since their sums are published. The buffer for the sum of t - 1 held that of t - 3: the
 * others have read that, since they have published t - 1, their step 2 (t - 1) + 1.
 */
static int run_rounds(struct sharing *s, struct error *err)
{
	size_t longest, limit, rounds;

	slice_start(s->count, (size_t)s->group->count, 0, &longest);
	s->room = buffer_size(s) / sizeof(float) / (size_t)s->group->count / ALIGN * ALIGN;
	limit = piece_limit(s, longest);
	rounds = (longest + limit - 1) / limit;
	s->piece = (longest + rounds - 1) / rounds;
	for (size_t t = 0; t < rounds + 2; t++) {
		if (t >= 2 && read_sums(s, t - 2, err) < 0)
			return -1;
		if (t < rounds) {
			publish_summands(s, t);
			coll_channel_advance(&s->channel, (uint32_t)(2 * t + 1));
		}
		if (t == 0 || t > rounds)
			continue;
		if (coll_channel_wait(&s->channel, 0, s->group->count, (uint32_t)(2 * t - 1), err) <
		    0)
			return -1;
		sum_own(s, t - 1);
		coll_channel_advance(&s->channel, (uint32_t)(2 * t + 2));
	}
	coll_channel_close(&s->channel, (uint32_t)(2 * rounds + 2));
	return 0;
}

/* Makes the only step of a small collective, in which this rank publishes `length` bytes. */
static int coll_shared_step(struct sharing *s, const void *bytes, size_t length, struct error *err)
{
	struct coll_channel *channel = &s->channel;

	if (length)
		memcpy(small_bytes(s, s->group->index, channel->half), bytes, length);
	coll_channel_advance(channel, 1);
	return coll_channel_wait(channel, 0, s->group->count, 1, err);
}

static const float *small_of(const struct sharing *s, int member)
{
	return (const float *)(const void *)small_bytes(s, member,
							coll_channel_half_of(&s->channel, member));
}

/* Adds up all slices, or only this rank's. */
static int sum_small(struct sharing *s, struct error *err)
{
	int n = s->group->count, mine = s->group->index;
	const float *all[COLL_CHANNEL_RANKS], *addends[COLL_CHANNEL_RANKS];

	if (coll_shared_step(s, s->x, s->count * sizeof(float), err) < 0)
		return -1;
	for (int i = 0; i < n; i++)
		all[i] = i == mine ? s->x : small_of(s, i);
	for (int slice = s->gathers ? 0 : mine; slice < (s->gathers ? n : mine + 1); slice++) {
		size_t length, start = slice_start(s->count, (size_t)n, (size_t)slice, &length);

		for (int i = 0; i < n; i++)
			addends[i] = all[addend(s, slice, i)] + start;
		cpu_sum(s->x + start, addends, (size_t)n, length);
	}
	coll_channel_close(&s->channel, 1);
	return 0;
}

static int gather_small(struct sharing *s, struct error *err)
{
	int n = s->group->count, mine = s->group->index;
	size_t length, start = slice_start(s->count, (size_t)n, (size_t)mine, &length);

	if (coll_shared_step(s, s->x + start, length * sizeof(float), err) < 0)
		return -1;
	for (int i = 1; i < n; i++) {
		int slice = (mine + i) % n;

		start = slice_start(s->count, (size_t)n, (size_t)slice, &length);
		memcpy(s->x + start, small_of(s, slice), length * sizeof(float));
	}
	coll_channel_close(&s->channel, 1);
	return 0;
}

/* Begins a collective: fails if the first member that it waits for is lost. */
static int coll_shared_begin(struct sharing *s, struct net *net, const struct group *group,
			     int peer, struct error *err)
{
	s->group = group;
	if (net_check(net, group->ranks[peer], err) < 0)
		return -1;
	return coll_channel_open(&s->channel, net, group, err);
}

static int next_member(const struct group *group)
{
	return (group->index + 1) % group->count;
}

static int abort_on_failure(struct net *net, int status, struct error *err)
{
	if (status < 0)
		net_abort(net, err->text);
	return status;
}

/* Counts traffic as if each reader had received a message: bytes sent equal bytes received. */
static int count_bytes(struct net *net, const struct sharing *s, struct error *err)
{
	size_t own, all = s->count * sizeof(float), others = (size_t)s->group->count - 1;
	size_t sent, received;

	slice_start(s->count, (size_t)s->group->count, (size_t)s->group->index, &own);
	own *= sizeof(float);
	sent = s->adds ? all - own : 0;
	received = s->gathers ? all - own : 0;
	if (s->adds && s->gathers && coll_shared_is_flat(s->count))
		return net_shared_use(net, others * all, others * all, err);
	return net_shared_use(net, sent + (s->gathers ? others * own : 0),
			      received + (s->adds ? others * own : 0), err);
}

int coll_shared_phases(struct net *net, const struct group *group, int phases, float *x,
		       size_t count, struct error *err)
{
	struct sharing s = { .group = group,
			     .x = x,
			     .count = count,
			     .adds = phases & COLL_SCATTERS,
			     .gathers = phases & COLL_GATHERS };
	size_t slice = count / (size_t)group->count + 1;
	bool small = coll_shared_is_flat(s.adds ? count : slice);

	if (count_bytes(net, &s, err) < 0 ||
	    coll_shared_begin(&s, net, group, next_member(group), err) < 0)
		return abort_on_failure(net, -1, err);
	if (!small)
		return abort_on_failure(net, run_rounds(&s, err), err);
	return abort_on_failure(net, s.adds ? sum_small(&s, err) : gather_small(&s, err), err);
}

bool coll_shared_is_flat(size_t count)
{
	return count * sizeof(float) <= SMALL;
}

/* Alternates between buffers: the root writes one after all have read its previous contents. */
static int broadcast_rounds(struct sharing *s, int root, unsigned char *bytes, size_t length,
			    struct error *err)
{
	struct coll_channel *channel = &s->channel;
	bool roots = s->group->index == root;
	size_t most = buffer_size(s);
	uint32_t round = 0;

	if (roots && coll_channel_settle(channel, err) < 0)
		return -1;
	for (size_t start = 0, part; start < length; start += part, round++) {
		unsigned char *buffer = buffer_of(s, root, round);

		part = length - start < most ? length - start : most;
		if (roots && round >= 2 &&
		    coll_channel_wait(channel, 0, s->group->count, round - 1, err) < 0)
			return -1;
		if (!roots && coll_channel_wait(channel, root, 1, round + 1, err) < 0)
			return -1;
		memcpy(roots ? buffer : bytes + start, roots ? bytes + start : buffer, part);
		coll_channel_advance(channel, round + 1);
	}
	if (roots && coll_channel_wait(channel, 0, s->group->count, round, err) < 0)
		return -1;
	coll_channel_close(channel, round);
	return 0;
}

int coll_shared_broadcast(struct net *net, const struct group *group, int root_index, void *bytes,
			  size_t length, struct error *err)
{
	bool roots = group->index == root_index;
	int peer = roots ? next_member(group) : root_index;
	size_t others = (size_t)group->count - 1;
	struct sharing sharing;

	if (net_shared_use(net, roots ? others * length : 0, roots ? 0 : length, err) < 0 ||
	    coll_shared_begin(&sharing, net, group, peer, err) < 0)
		return abort_on_failure(net, -1, err);
	return abort_on_failure(net, broadcast_rounds(&sharing, root_index, bytes, length, err),
				err);
}

int coll_shared_barrier(struct net *net, const struct group *group, struct error *err)
{
	struct sharing sharing;

	if (net_shared_use(net, 0, 0, err) < 0 ||
	    coll_shared_begin(&sharing, net, group, next_member(group), err) < 0 ||
	    coll_shared_step(&sharing, NULL, 0, err) < 0)
		return abort_on_failure(net, -1, err);
	coll_channel_close(&sharing.channel, 1);
	return 0;
}
