/*
 * fedavg with data-free distillation: Zhu, Hong and Zhou, "Data-free knowledge distillation for
 * heterogeneous federated learning", ICML 2021. After each round, a generator G learns to produce
 * features z that the clients' heads assign to a given label y. In round r, the local loss gains
 *
 *	coefficient decay^r E[CE(head(z), y)]	y ~ the clients' labels, z ~ G(y)
 *
 * so that a head does not forget the classes that its rank lacks. There is no server: the clients
 * send their heads and label counts to all ranks, each of which trains a copy of the generator.
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/sync/rounds/generator.h"
#include "runtime/sync/rounds/round_service.h"

struct params {
	struct round_params round;
	double coefficient, decay;
	struct generator_params generator;
};

#define ROW(field) offsetof(struct params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ ROUND_CLIENTS },
	{ ROUND_AGGREGATION },
	{ ROUND_MEMORY },
	{ "coefficient", OPT_REAL, ROW(coefficient), "1",
	  "coefficient of the loss on generated features", .min = 0, .max = 1e3 },
	{ "decay", OPT_REAL, ROW(decay), "0.98", "factor on the coefficient after each round",
	  .min = 0, .max = 1 },
	{ "generator.hidden", OPT_COUNT, ROW(generator.hidden), "64",
	  "width of the generator's hidden layer", .min = 1, .max = 65536 },
	{ "generator.batch", OPT_COUNT, ROW(generator.batch), "32", "generated samples per step",
	  .min = 2, .max = 4096 },
	{ "generator.steps", OPT_COUNT, ROW(generator.steps), "5",
	  "training steps of the generator per round", .min = 1, .max = 1e6 },
	{ "generator.lr", OPT_REAL, ROW(generator.lr), "0.003", "learning rate of the generator",
	  .min = 0, .max = 1 },
	{ 0 }
};

struct state {
	struct round round;
	double coefficient, decay;
	struct generator *generator;
	float *extra;	/* gradient of the head on this step's generated features */
	float *counts;	/* [classes] labels of this rank */
	float *records; /* for each client: its head, then its label counts */
};

static size_t list_generator(void *memory, struct state_array *out)
{
	struct state *state = memory;

	*out = generator_state(state->generator);
	return 1;
}

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, round, round_arrays) },
	{ .list = list_generator, .shared = true },
	{ 0 },
};

static int fedgen_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;
	const struct sync_head *head = &env->head;
	size_t floats = head_floats(head);

	if (head->classes == 0)
		return error_set(err, "internal error: fedgen has no classifier head");
	state->coefficient = given->coefficient;
	state->decay = given->decay;
	state->generator = generator_new(&given->generator, env);
	state->extra = sync_own(env, xcalloc(floats, sizeof(float)));
	state->counts = sync_own(env, xcalloc(head->classes, sizeof(float)));
	memcpy(state->counts, head->label_counts, head->classes * sizeof(float));
	state->records = sync_own(
		env, xcalloc((size_t)env->world->count * (floats + head->classes), sizeof(float)));
	return service_init(&state->round, &given->round, env, err);
}

/* Runs concurrently with the forward pass. */
static int fedgen_begin(void *memory, size_t step, const float *weight, struct error *err)
{
	struct state *state = memory;
	const struct sync_env *env = &state->round.env;
	size_t number = step / state->round.params.period;
	int rank = env->world->ranks[env->world->index];

	generator_gradient(state->generator, (uint64_t)rank + 1, step,
			   state->coefficient * pow(state->decay, (double)number),
			   weight + env->head.offset, state->extra);
	return round_begin(memory, step, weight, err);
}

static int fedgen_gradients(void *memory, size_t step, const struct buckets *batch,
			    struct error *err)
{
	const struct state *state = memory;
	const struct sync_head *head = &state->round.env.head;
	size_t start = buckets_start(batch) > head->offset ? buckets_start(batch) : head->offset;
	size_t end = numbers_min(buckets_end(batch), head->offset + head_floats(head));

	(void)step;
	(void)err;
	for (size_t i = start; i < end; i++)
		batch->block[i] += state->extra[i - head->offset];
	return 0;
}

static int distil_heads(struct state *state, size_t step, const float *weight, struct error *err)
{
	const struct round *round = &state->round;
	const struct sync_env *env = &round->env;
	size_t floats = head_floats(&env->head), record = floats + env->head.classes;
	size_t clients = (size_t)round->clients.count;

	if (round->is_client) {
		float *own = state->records + (size_t)round->clients.index * record;

		memcpy(own, weight + env->head.offset, floats * sizeof(float));
		memcpy(own + floats, state->counts, env->head.classes * sizeof(float));
		if (coll_allgather(env->net, &round->clients, state->records, clients * record,
				   err) < 0)
			return -1;
	}
	if (round->audience.count > 1 &&
	    coll_broadcast(env->net, &round->audience, 0, state->records,
			   clients * record * sizeof(float), err) < 0)
		return -1;
	generator_train(state->generator, step, state->records, clients);
	return 0;
}

static int fedgen_weights(void *memory, size_t step, float *weight, struct error *err)
{
	if (!round_ends(memory, step))
		return 0;
	if (distil_heads(memory, step, weight, err) < 0)
		return -1;
	return round_average(memory, step, weight, err);
}

const struct sync_strategy sync_fedgen = {
	.entry = { .name = "fedgen",
		   .summary = "fedavg with generated features that offset skewed labels",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	SERVICE_STRATEGY,
	.uses_head = true,
	.planning = { .advise = round_advise, ROUND_PLANNING },
	.specialise = service_specialise,
	.init = fedgen_init,
	.average = fedgen_begin,
	.gradients = fedgen_gradients,
	.weights = fedgen_weights,
	.aggregate = round_aggregate,
};
