/* Averages among waiting ranks, started by the rank that holds the token. */
#include "runtime/sync/gossip/group_average.h"

#include <assert.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/norms.h"

/* Message kinds. A tag is the group's number times KINDS, plus the kind. */
enum { READY, START, TOKEN, WEIGHTS, KINDS };

/* A rank computes, waits for a group, waits for the members' weights, and has averaged. */
enum stage { COMPUTING, WAITING, AVERAGING, AVERAGED };

/* A member's weights, which may arrive before the group's START. */
struct parcel {
	int from; /* -1: none */
	uint64_t number;
	float *x; /* [count] */
};

struct group_average {
	struct sync_env env;
	const struct group_rule *rule;
	int self, world;

	/* Guarded by sync_lock. */
	void *search; /* state of the rule; valid with the token only */
	bool holding; /* this rank has the token */
	int holder;   /* index of the rank that got the token with group `latest` */
	uint64_t latest;
	int *kept; /* [world] `ready` messages kept until the token arrives */
	int kept_count;

	enum stage stage;
	const float *weight;   /* while waiting: the weights to send */
	uint64_t number, last; /* numbers of the current and the previous group */
	int *members, count;   /* [world] */
	double *part;	       /* [world] mixing weight of each member */
	int wanted;	       /* members whose weights are still to come */
	struct parcel *parcels;
	int partners;
	float *move; /* [count] scratch */
	double consensus, staleness;
};

static void malformed(struct group_average *average, int peer)
{
	sync_reject(average->env.sync, average->env.world->ranks[peer], "averaging weights");
}

static void average_send(struct group_average *average, int index, uint64_t number, int kind,
			 const struct buf *message)
{
	struct error err;

	if (sync_send(average->env.sync, average->env.world->ranks[index],
		      number * KINDS + (uint64_t)kind, message->data, message->length, &err) < 0)
		sync_fail(average->env.sync, &err);
}

static void send_weights(struct group_average *average, int index)
{
	struct error err;

	if (sync_send_payload(average->env.sync, average->env.world->ranks[index],
			      average->number * KINDS + WEIGHTS, average->weight,
			      average->env.count * sizeof(float), &err) < 0)
		sync_fail(average->env.sync, &err);
}

/* Joins the group of members[count], which includes this rank. */
static void join_average(struct group_average *average, uint64_t number, const int *members,
			 int count)
{
	int of = 0;

	assert(average->stage == WAITING);
	average->stage = AVERAGING;
	average->number = number;
	average->count = count;
	memmove(average->members, members, (size_t)count * sizeof(*members));
	while (members[of] != average->self)
		of++;
	average->rule->parts(average->search, average->members, count, of, average->part);
	average->wanted = 0;
	for (int i = 0; i < count; i++) {
		if (i == of || average->part[i] == 0)
			continue;
		average->wanted++;
		send_weights(average, members[i]);
	}
	if (number > average->latest) {
		average->latest = number;
		average->holder = members[count - 1];
	}
}

static void start_average(struct group_average *average, const int *members, int count)
{
	uint64_t number = ++average->latest;
	SCOPED_BUF struct buf start = { 0 }, token = { 0 };
	bool self = false;

	for (int i = 0; i < count; i++)
		wire_put_u32(&start, (uint32_t)members[i]);
	for (int i = 0; i < count; i++) {
		if (members[i] == average->self)
			self = true;
		else
			average_send(average, members[i], number, START, &start);
	}
	average->holder = members[count - 1];
	if (self)
		join_average(average, number, members, count);
	if (average->holder == average->self)
		return;
	average->holding = false;
	average->rule->put(average->search, &token);
	average_send(average, average->holder, number, TOKEN, &token);
}

/* Handles READY from rank `index`, routed here because of group `number`. */
static void take_ready(struct group_average *average, int index, uint64_t number)
{
	const int *members;
	int count;

	if (average->holding) {
		count = average->rule->ready(average->search, index, &members);
		if (count > 0)
			start_average(average, members, count);
	} else if (average->holder == average->self || number > average->latest) {
		average->kept[average->kept_count++] = index;
	} else {
		SCOPED_BUF struct buf ready = { 0 };

		wire_put_u32(&ready, (uint32_t)index);
		average_send(average, average->holder, average->latest, READY, &ready);
	}
}

static void take_token(struct group_average *average, int peer, uint64_t number, struct wire *from)
{
	int count = average->kept_count;

	if (average->holding || average->rule->get(average->search, from) < 0 || from->left) {
		malformed(average, peer);
		return;
	}
	average->holding = true;
	average->holder = average->self;
	average->latest = number;
	average->kept_count = 0;
	/* The token may leave before all are served: then the others are forwarded to it. */
	for (int i = 0; i < count; i++)
		take_ready(average, average->kept[i], number);
}

static void take_weights(struct group_average *average, int peer, uint64_t number,
			 const void *bytes, size_t length)
{
	int i = 0;

	while (i < average->partners && average->parcels[i].from >= 0)
		i++;
	if (i == average->partners || length != average->env.count * sizeof(float)) {
		malformed(average, peer);
		return;
	}
	memcpy(average->parcels[i].x, bytes, length);
	average->parcels[i].from = peer;
	average->parcels[i].number = number;
}

int group_average_members(uint64_t tag, const void *bytes, size_t length, int *members, int most,
			  uint64_t *number)
{
	struct wire message = wire_reader(bytes, length);
	int count = 0;

	*number = tag / KINDS;
	if (tag % KINDS != START)
		return 0;
	for (; message.left && count < most; count++)
		members[count] = (int)wire_get_u32(&message);
	return message.left || message.failed ? 0 : count;
}

static void take_start(struct group_average *average, int peer, uint64_t tag, const void *bytes,
		       size_t length)
{
	uint64_t number;
	int *members = average->members;
	int count = average->stage == WAITING ? group_average_members(tag, bytes, length, members,
								      average->world, &number)
					      : 0;
	bool own = false, inside = true;

	for (int i = 0; i < count; i++) {
		own = own || members[i] == average->self;
		inside = inside && members[i] >= 0 && members[i] < average->world;
	}
	if (own && inside)
		join_average(average, number, members, count);
	else
		malformed(average, peer);
}

static struct group_average *average_of(void *state)
{
	return *(struct group_average **)state;
}

void group_average_serve(void *state, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct group_average *average = average_of(state);
	int from = group_index(average->env.world, peer);
	struct wire message = wire_reader(bytes, length);
	uint32_t index;

	switch (tag % KINDS) {
	case READY:
		index = wire_get_u32(&message);
		if (message.failed || index >= (uint32_t)average->world ||
		    average->kept_count == average->world)
			malformed(average, from);
		else
			take_ready(average, (int)index, tag / KINDS);
		break;
	case START: take_start(average, from, tag, bytes, length); break;
	case TOKEN: take_token(average, from, tag / KINDS, &message); break;
	default: take_weights(average, from, tag / KINDS, bytes, length);
	}
}

static struct parcel *find_parcel(struct group_average *average, int from)
{
	for (int i = 0; i < average->partners; i++)
		if (average->parcels[i].from == from &&
		    average->parcels[i].number == average->number)
			return &average->parcels[i];
	return NULL;
}

static bool has_all_weights(struct group_average *average)
{
	int here = 0;

	for (int i = 0; i < average->partners; i++)
		here += average->parcels[i].from >= 0 &&
			average->parcels[i].number == average->number;
	return average->stage == AVERAGING && here == average->wanted;
}

/* Adds differences, so that equal weights stay equal; in index order. */
static void average_mix(struct group_average *average, float *weight)
{
	size_t count = average->env.count;
	float *move = average->move;

	memset(move, 0, count * sizeof(*move));
	for (int index = 0; index < average->world; index++) {
		struct parcel *parcel = find_parcel(average, index);
		int i = 0;

		if (!parcel)
			continue;
		while (average->members[i] != index)
			i++;
		cpu_axpy(parcel->x, -1, weight, count);
		cpu_axpy(move, (float)average->part[i], parcel->x, count);
		parcel->from = -1;
	}
	cpu_add(weight, move, count);
	average->consensus = norms_ratio(move, weight, count);
	average->staleness = (double)(average->number - average->last - 1);
	average->last = average->number;
	average->stage = AVERAGED;
}

static int average_may_step(void *state, size_t step, float *weight, struct error *err)
{
	struct group_average *average = average_of(state);

	(void)step;
	(void)err;
	if (average->world == 1)
		return 1;
	if (average->stage == COMPUTING) {
		average->stage = WAITING;
		average->weight = weight;
		take_ready(average, average->self, average->latest);
	}
	if (has_all_weights(average))
		average_mix(average, weight);
	if (average->stage != AVERAGED)
		return 0;
	average->stage = COMPUTING;
	return 1;
}

static void reset(struct group_average *average)
{
	average->rule->reset(average->search);
	average->holding = average->self == 0;
	average->holder = 0;
	average->latest = average->number = average->last = 0;
	average->kept_count = 0;
}

/* At a cut, the members of every group have received all weights. */
static int average_settle(void *state, float *weight, struct error *err)
{
	struct group_average *average = average_of(state);

	(void)err;
	if (has_all_weights(average))
		average_mix(average, weight);
	assert(average->stage != AVERAGING);
	if (average->stage == WAITING)
		average->stage = COMPUTING;
	reset(average);
	return 0;
}

const struct sync_async group_average_async = { .may_step = average_may_step,
						.settle = average_settle,
						.needs_partners = true };

void group_average_report(void *state, struct drift *drift)
{
	struct group_average *average = average_of(state);

	if (average->count > 0) {
		drift->participants = average->count;
		drift->consensus = average->consensus;
		drift->staleness = drift->staleness_most = average->staleness;
	}
}

struct group_average *group_average_new(const struct sync_env *env, const struct group_rule *rule,
					void *search, int partners)
{
	struct group_average *average = sync_own(env, xcalloc(1, sizeof(*average)));
	size_t world = (size_t)env->world->count;

	average->env = *env;
	average->rule = rule;
	average->search = search;
	average->self = env->world->index;
	average->world = env->world->count;
	average->kept = sync_own(env, xcalloc(world, sizeof(*average->kept)));
	average->members = sync_own(env, xcalloc(world, sizeof(*average->members)));
	average->part = sync_own(env, xcalloc(world, sizeof(*average->part)));
	average->move = sync_own(env, xaligned(env->count * sizeof(*average->move)));
	average->partners = partners;
	average->parcels = sync_own(env, xcalloc((size_t)partners + 1, sizeof(*average->parcels)));
	for (int i = 0; i < partners; i++) {
		average->parcels[i].x = sync_own(env, xaligned(env->count * sizeof(float)));
		average->parcels[i].from = -1;
	}
	reset(average);
	return average;
}
