/* Rounds of local training, each followed by an average over its clients. */
#include "runtime/sync/rounds/round.h"

#include <stdatomic.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/pattern.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/velocity.h"

enum { CLIENTS = 2, AUDIENCE };			 /* group ids */
enum { PERIOD_SHARED = 16, PERIOD_SHARDED = 4 }; /* defaults */

const struct sync_array round_arrays[] = {
	{ "begun", SYNC_FLOATS(struct round, begun), .shared = true },
	{ "model", SYNC_VECTOR(struct round, model), .shared = true },
	{ "debt", SYNC_VECTOR(struct round, residual), .is_needed = sync_is_lossy },
	{ 0 },
};

size_t round_period(const struct round_params *params, const struct sync_env *env)
{
	if (params->period > 0)
		return params->period;
	return env->samples ? PERIOD_SHARDED : PERIOD_SHARED;
}

void round_advise(const void *params, const struct sync_conditions *conditions, struct buf *out)
{
	const struct round_params *given = params;

	if (given->clients > conditions->ranks)
		buf_addf(out,
			 "sync.clients=%zu exceeds the number of ranks (%zu), so all of them take "
			 "part in each round",
			 given->clients, conditions->ranks);
	else if (conditions->uneven_labels && given->period > PERIOD_SHARDED)
		buf_addf(out,
			 "with sync.period=%zu on non-IID data, ranks diverge and lose accuracy; "
			 "set sync.period=0 to use the default of %d, which sends %g times as "
			 "much",
			 given->period, PERIOD_SHARDED, (double)given->period / PERIOD_SHARDED);
}

void round_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct round_params *given = params;
	size_t period = round_period(given, env);

	if (given->clients > 0 && given->clients < (size_t)env->world->count)
		pattern_add_text(out, period, "a random sample of %zu of the ranks",
				 given->clients);
	else if (round_is_open(given))
		pattern_add_text(out, period, "the ranks that finish the round in time");
	else
		pattern_add_group(out, period, env->world->ranks, env->world->count);
}

bool round_is_open(const struct round_params *params)
{
	return (params->quorum > 0 && params->quorum < 1) || params->deadline_s > 0;
}

bool round_aggregates(const void *params)
{
	const struct round_params *given = params;

	return given->aggregation != AGGREGATION_ALLREDUCE || round_is_open(given);
}

int round_check(const void *params, struct error *err)
{
	const struct round_params *given = params;

	if (round_is_open(given) && given->clients > 0)
		return error_set(err, "sync.clients: cannot be combined with sync.quorum or "
				      "sync.deadline, which select the clients by speed; set "
				      "sync.clients=0");
	if (!round_aggregates(given) && given->aggregator_memory > 0)
		return error_set(err, "sync.aggregator_memory: an allreduce has no aggregator; set "
				      "sync.aggregation=auto");
	return 0;
}

/* An allreduce needs all ranks, so a quorum or a deadline turns it into `auto`. */
void round_aggregation(const void *params, struct aggregation_env *env)
{
	const struct round_params *given = params;

	env->mode = (enum aggregation_mode)given->aggregation;
	env->open = round_is_open(given);
	if (env->mode == AGGREGATION_ALLREDUCE && env->open)
		env->mode = AGGREGATION_AUTO;
	env->memory = (double)given->aggregator_memory;
}

/* Compression adds the difference of exchange_average. Aggregation has a vector instead, and an
 * aggregator's shard is at most the whole model. */
struct sync_memory round_memory(const void *params, const struct sync_sizes *sizes)
{
	if (round_aggregates(params))
		return (struct sync_memory){ .arrays = 1, .messages = 1 };
	return (struct sync_memory){ .arrays = sizes->lossy && sizes->ranks > 1 };
}

void round_init(struct round *round, const struct round_params *params, const struct sync_env *env)
{
	size_t world = (size_t)env->world->count;

	round->env = *env;
	round->params = *params;
	round->params.period = round_period(params, env);
	if (params->clients == 0 || params->clients > world) /* the run may have lost ranks */
		round->params.clients = world;
	round->drawn = sync_own(env, xcalloc(world, sizeof(*round->drawn)));
	round->not_drawn = sync_own(env, xcalloc(world, sizeof(*round->not_drawn)));
	round->listeners = sync_own(env, xcalloc(world, sizeof(*round->listeners)));
}

int round_begin(void *state, size_t step, const float *weight, struct error *err)
{
	struct round *round = state;

	(void)step;
	(void)err;
	round->weight = weight;
	if (round->begun != 0)
		return 0;
	memcpy(round->model, weight, round->env.count * sizeof(*weight));
	atomic_thread_fence(memory_order_release);
	round->begun = 1; /* last, because the recovery from a failure may read both meanwhile */
	return 0;
}

/* Knuth, "The Art of Computer Programming" volume 2, 3.4.2, algorithm S: in the order of the world,
 * all subsets equally likely. From the seed alone, so that it needs no messages. */
static void draw_clients(struct round *round, size_t number)
{
	const struct group *world = round->env.world;
	struct draw draw = { .seed = round->env.seed, .stream = number };
	size_t wanted = round->params.clients;
	int clients = 0, others = 0;

	for (int i = 0; i < world->count; i++) {
		size_t left = (size_t)(world->count - i);

		if (draw_below(&draw, (uint64_t)i, left) < wanted - (size_t)clients)
			round->drawn[clients++] = world->ranks[i];
		else
			round->not_drawn[others++] = world->ranks[i];
	}
	round->clients = (struct group){ .ranks = round->drawn, .count = clients, .id = CLIENTS };
}

static int round_index_of(const int *ranks, int count, int rank)
{
	for (int i = 0; i < count; i++)
		if (ranks[i] == rank)
			return i;
	return -1;
}

/* The other ranks are assigned to the clients in turn. */
static void find_audience(struct round *round, int own)
{
	int clients = round->clients.count, others = round->env.world->count - clients;
	int sender = round->clients.index, count = 0;

	if (sender < 0)
		sender = round_index_of(round->not_drawn, others, own) % clients;
	round->listeners[count++] = round->drawn[sender];
	for (int i = sender; i < others; i += clients)
		round->listeners[count++] = round->not_drawn[i];
	round->audience = (struct group){ .ranks = round->listeners,
					  .count = count,
					  .index = round_index_of(round->listeners, count, own),
					  .id = AUDIENCE };
}

bool round_skips(const void *state, size_t step)
{
	const struct round *round = state;

	return (step + 1) % round->params.period != 0;
}

bool round_ends(struct round *round, size_t step)
{
	const struct group *world = round->env.world;
	int own = world->ranks[world->index];

	round->ended = !round_skips(round, step);
	if (!round->ended)
		return false;
	draw_clients(round, step / round->params.period);
	if (round->clients.count == world->count)
		round->clients = *world;
	round->clients.index = round_index_of(round->clients.ranks, round->clients.count, own);
	find_audience(round, own);
	round->clients.cost = round->audience.cost = world->cost;
	round->is_client = round->clients.index >= 0;
	return true;
}

static int round_average_weights(struct round *round, size_t step, float *weight, struct error *err)
{
	struct exchange *exchange = round->env.exchange;
	size_t count = round->env.count;
	float part = (float)sync_part(&round->env, &round->clients);
	bool all_sent = !round->residual || round->clients.count == 1;

	if (round->residual)
		cpu_add(weight, round->residual, count);
	sync_weigh(weight, round->model, part, count);
	if (exchange_average(exchange, &round->clients, step, weight, round->model, err) < 0)
		return -1;
	if (all_sent)
		memcpy(round->model, weight, count * sizeof(*weight));
	for (size_t i = 0; i < count && round->residual; i++)
		round->residual[i] = part > 0 ? (weight[i] - round->model[i]) / part : 0;
	return 0;
}

int round_broadcast(struct round *round, float *x, struct error *err)
{
	if (round->audience.count == 1)
		return 0;
	return coll_broadcast(round->env.net, &round->audience, 0, x, round->env.count * sizeof(*x),
			      err);
}

static int update_model(struct round *round, size_t step, float *weight, struct error *err)
{
	if (round->aggregate)
		return round->aggregate(round, weight, err);
	if (round->is_client && round_average_weights(round, step, weight, err) < 0)
		return -1;
	return round_broadcast(round, round->model, err);
}

int round_average(struct round *round, size_t step, float *weight, struct error *err)
{
	const struct sync_env *env = &round->env;

	if (env->velocity)
		memcpy(env->velocity, round->model, env->count * sizeof(*weight));
	if (update_model(round, step, weight, err) < 0)
		return -1;
	memcpy(weight, round->model, env->count * sizeof(*weight));
	velocity_follow(env, velocity_rates(env, step, round->params.period), env->velocity,
			weight);
	return 0;
}

int round_weights(void *state, size_t step, float *weight, struct error *err)
{
	return round_ends(state, step) ? round_average(state, step, weight, err) : 0;
}

void round_report(void *state, struct drift *drift)
{
	const struct round *round = state;

	if (round->ended)
		drift->participants = round->clients.count;
}
