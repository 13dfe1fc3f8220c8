/* Random groups of a partial allreduce, formed as ranks finish their steps. */
#include "runtime/sync/gossip/prague_groups.h"

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "runtime/device/rng.h"

/* State of a rank in the token. */
struct seat {
	uint32_t group; /* the rank's group; 0: none */
	bool waits;
	uint64_t since; /* steps finished by all ranks when it began its own */
	double lag;	/* steps that it took too long for, at most one beyond the limit */
};

struct prague_groups {
	size_t group, lag; /* maximum size of a group; maximum lag in steps */
	int world;
	uint64_t seed;
	uint32_t drawn;	   /* number of groups so far */
	uint64_t finished; /* steps finished by all ranks so far */
	struct seat *seats;
	int *members;	 /* [world] of the group that starts */
	uint32_t *order; /* [world] scratch */
};

/*
 * Draws a group for a waiting rank that has none, from ungrouped ranks that wait or do not
 * lag too far. It includes a waiting rank, if there is one: so no two ranks wait without a group,
 * and a rank completes the group that it draws only if it came last. A group of one keeps
 * waiting.
 */
static void prague_groups_draw(struct prague_groups *groups, int index)
{
	struct rng rng = rng_make(groups->seed, RNG_GRAPH, 0, ++groups->drawn);
	size_t others = 0;
	uint32_t *order = groups->order;

	for (int i = 0; i < groups->world; i++) {
		const struct seat *seat = &groups->seats[i];

		if (i != index && seat->group == 0 &&
		    (seat->waits || seat->lag <= (double)groups->lag))
			order[others++] = (uint32_t)i;
	}
	if (others == 0)
		return;
	rng_shuffle(&rng, order, others);
	for (size_t i = 1; i < others; i++) {
		uint32_t first = order[0];

		if (groups->seats[order[i]].waits) {
			order[0] = order[i];
			order[i] = first;
		}
	}
	groups->seats[index].group = groups->drawn;
	for (size_t i = 0; i < others && i + 1 < groups->group; i++)
		groups->seats[order[i]].group = groups->drawn;
}

/* The members compute again. A rank that waits without a group may find one among them. */
static void release_members(struct prague_groups *groups, int count)
{
	for (int i = 0; i < count; i++) {
		struct seat *seat = &groups->seats[groups->members[i]];

		*seat = (struct seat){ .since = groups->finished, .lag = seat->lag };
	}
	for (int i = 0; i < groups->world; i++)
		if (groups->seats[i].waits && groups->seats[i].group == 0)
			prague_groups_draw(groups, i);
}

/* During a step of this rank, equally fast ranks finish at most one each, as they wait, too. */
static void prague_groups_finish_step(struct prague_groups *groups, struct seat *seat)
{
	double others = (double)(groups->finished - seat->since) / (groups->world - 1);
	double most = (double)groups->lag + 1;

	seat->lag += others - 1;
	seat->lag = seat->lag < 0 ? 0 : seat->lag > most ? most : seat->lag;
	seat->waits = true;
	groups->finished++;
}

/* The last member is the rank that became ready last. */
static int prague_groups_ready(void *search, int index, const int **members)
{
	struct prague_groups *groups = search;
	struct seat *own = &groups->seats[index];
	int count = 0;

	prague_groups_finish_step(groups, own);
	if (own->group == 0)
		prague_groups_draw(groups, index);
	if (own->group == 0)
		return 0;
	for (int i = 0; i < groups->world; i++) {
		if (groups->seats[i].group != own->group)
			continue;
		if (!groups->seats[i].waits)
			return 0;
		if (i != index)
			groups->members[count++] = i;
	}
	groups->members[count++] = index;
	release_members(groups, count);
	*members = groups->members;
	return count;
}

static void reset(void *search)
{
	struct prague_groups *groups = search;

	for (int i = 0; i < groups->world; i++)
		groups->seats[i] =
			(struct seat){ .since = groups->finished, .lag = groups->seats[i].lag };
}

static void prague_groups_put(const void *search, struct buf *out)
{
	const struct prague_groups *groups = search;

	wire_put_u32(out, groups->drawn);
	wire_put_u64(out, groups->finished);
	for (int i = 0; i < groups->world; i++) {
		wire_put_u32(out, groups->seats[i].group);
		wire_put_u8(out, groups->seats[i].waits);
		wire_put_u64(out, groups->seats[i].since);
		wire_put_f64(out, groups->seats[i].lag);
	}
}

static int prague_groups_get(void *search, struct wire *from)
{
	struct prague_groups *groups = search;

	groups->drawn = wire_get_u32(from);
	groups->finished = wire_get_u64(from);
	for (int i = 0; i < groups->world; i++) {
		groups->seats[i].group = wire_get_u32(from);
		groups->seats[i].waits = wire_get_u8(from) != 0;
		groups->seats[i].since = wire_get_u64(from);
		groups->seats[i].lag = wire_get_f64(from);
	}
	return from->failed ? -1 : 0;
}

static void parts(const void *search, const int *members, int count, int of, double *part)
{
	(void)search;
	(void)members;
	(void)of;
	for (int i = 0; i < count; i++)
		part[i] = 1 / (double)count;
}

const struct group_rule prague_rule = { .ready = prague_groups_ready,
					.reset = reset,
					.put = prague_groups_put,
					.get = prague_groups_get,
					.parts = parts };

struct prague_groups *prague_groups_new(const struct sync_env *env, size_t group, size_t lag)
{
	struct prague_groups *groups = sync_own(env, xcalloc(1, sizeof(*groups)));
	int world = env->world->count;

	*groups = (struct prague_groups){
		.group = group, .lag = lag, .world = world, .seed = env->seed
	};
	groups->seats = sync_own(env, xcalloc((size_t)world, sizeof(*groups->seats)));
	groups->members = sync_own(env, xcalloc((size_t)world, sizeof(*groups->members)));
	groups->order = sync_own(env, xcalloc((size_t)world, sizeof(*groups->order)));
	return groups;
}
