/*
 * A parameter server sharded over ranks: messages, and both of their ends. At most one update of a
 * rank to a holder is in flight, two where computation overlaps with the exchange.
 *
 *	update	u64 clock, u64 version of the values from which it was computed, payload of
 *		exchange_push, f64 report of the witness
 *	reply	u64 clock of the update, u64 version, floats
 *
 * With compression, both ends compute with the compressed update; the rank keeps the error as
 * feedback.
 *
 * At a cut, the values at the holders become every rank's weights. Updates that wait there for
 * other ranks, for a reply or for a round, continue to wait afterwards.
 */
#include "runtime/sync/server/server.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/velocity.h"
#include "runtime/sync/server/param_map.h"
#include "runtime/transport/transport.h"

enum { TAG_UPDATE, TAG_REPLY };
enum { OWN = sizeof(double) }; /* at the end of an update */
/* In a checkpoint a count is two floats, exact up to 2^44. */
#define COUNT_UNIT ((uint64_t)1 << 22)

struct server {
	struct sync_env env;
	struct server_rule rule;
	size_t *bounds; /* see param_map_bounds */
	size_t ranks, own;
	uint64_t *counts; /* [count_count]; the arrays below and the shard's point into it */
	size_t count_count;
	float *record; /* [2 count_count], for checkpoints */

	/* State of the training thread. */
	float *from;	  /* [count] initial weights of the step */
	double steps;	  /* mean number of steps of all ranks that these include */
	float *update;	  /* [count] the step's update, as sent */
	uint64_t *pushed; /* number of updates sent */
	struct buf out;

	/* Guarded by sync_lock. */
	struct param_shard shard;
	uint64_t *replied; /* [ranks] clock of the last update that each holder replied to */
	uint64_t *version; /* [ranks] version of the values in that reply */
	float *pulled;	   /* [count] these values */
	float *incoming;   /* [parameters of this shard] a received update */
	struct buf reply;
};

static struct server *server_of(void *memory)
{
	return *(struct server **)memory;
}

static size_t held_by(const struct server *server, size_t rank)
{
	return server->bounds[rank + 1] - server->bounds[rank];
}

/* Pointers of the ledger, of the shard and of this rank into `counts`. */
static void lay_out_counts(struct server *server)
{
	uint64_t *next;

	server->count_count = (server->rule.judge ? 5 : 4) * server->ranks + 2;
	next = server->counts = sync_own(&server->env, xcalloc(server->count_count, sizeof(*next)));
	server->record =
		sync_own(&server->env, xcalloc(2 * server->count_count, sizeof(*server->record)));
	server->shard.ledger.clock = next;
	server->shard.ledger.pending = next + server->ranks;
	server->replied = next + 2 * server->ranks;
	server->version = next + 3 * server->ranks;
	server->pushed = next + 4 * server->ranks;
	server->shard.version = server->pushed + 1;
	server->shard.waiting = server->pushed + 2;
}

static void open_param_shard(struct server *server, const struct server_params *params)
{
	struct param_shard *shard = &server->shard;
	const struct server_rule *rule = &server->rule;
	size_t bytes = held_by(server, server->own) * sizeof(float);

	shard->count = held_by(server, server->own);
	shard->scale = (float)(params->rate / (double)server->ranks);
	shard->dampening = rule->dampening;
	shard->rounds = rule->rounds;
	shard->judge = rule->judge;
	shard->ledger.workers = server->ranks;
	shard->ledger.bound = rule->bound;
	shard->ledger.ahead = rule->overlap;
	shard->values = sync_own(&server->env, xaligned(bytes));
	shard->update = sync_own(&server->env, xaligned(bytes));
	if (rule->rounds || rule->judge)
		shard->held = sync_own(&server->env, xaligned(server->ranks * bytes));
}

int server_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	const struct server_params *given = params;
	size_t bytes = env->count * sizeof(float);
	struct server *server = sync_own(env, xcalloc(1, sizeof(*server)));

	server->bounds = sync_own(env, param_map_bounds(&given->servers, env, err));
	if (!server->bounds)
		return -1;
	*(struct server **)memory = server;
	server->env = *env;
	server->rule = given->rule;
	if (given->rule.rounds)
		server->env.velocity = NULL; /* the sum of all ranks' momentum equals that of one */
	server->ranks = (size_t)env->world->count;
	server->own = (size_t)net_rank(env->net);
	lay_out_counts(server);
	open_param_shard(server, given);
	server->from = sync_own(env, xaligned(bytes));
	server->update = sync_own(env, xaligned(bytes));
	server->pulled = sync_own(env, xaligned(bytes));
	server->incoming = sync_own(env, xaligned(server->shard.count * sizeof(float)));
	return 0;
}

/* A holder has its shard, an update, a received update, and buffers for a push and a reply. */
struct sync_memory server_memory(const void *params, const struct sync_sizes *sizes)
{
	double shard = server_shard(params, sizes), peers = (double)sizes->ranks - 1;

	return (struct sync_memory){ .arrays = 3 + (3 + !sizes->lossy + (peers > 0)) * shard,
				     .messages = (sizes->lossy ? 2 : 3) * peers * shard };
}

size_t server_holds(const struct server *server)
{
	return server->shard.count;
}

/* Caller holds the lock. */
static void take_reply(struct server *server, size_t rank, uint64_t clock, uint64_t version,
		       const void *floats)
{
	if (clock <= server->replied[rank])
		return;
	server->replied[rank] = clock;
	server->version[rank] = version;
	memcpy(server->pulled + server->bounds[rank], floats,
	       held_by(server, rank) * sizeof(float));
}

/* Caller holds the lock. Ignores errors: a lost peer is detected by the run. */
static void server_reply(struct server *server, size_t worker, uint64_t clock)
{
	const struct param_shard *shard = &server->shard;

	if (shard->judge)
		shard->judge->replied(shard->judge->arg, worker, shard->values);
	if (worker == server->own) {
		take_reply(server, worker, clock, *shard->version, shard->values);
		return;
	}
	server->reply.length = 0;
	wire_put_u64(&server->reply, clock);
	wire_put_u64(&server->reply, *shard->version);
	buf_add(&server->reply, shard->values, shard->count * sizeof(float));
	sync_send_payload(server->env.sync, (int)worker, TAG_REPLY, server->reply.data,
			  server->reply.length, IGNORE_ERROR);
}

/* Caller holds the lock. */
static void take_update(struct server *server, const struct param_shard_update *update)
{
	param_shard_take(&server->shard, update);
	for (size_t w = 0; w < server->ranks; w++) {
		uint64_t clock = ledger_reply(&server->shard.ledger, w);

		if (clock != 0)
			server_reply(server, w, clock);
	}
}

static int server_push(struct server *server, size_t step, size_t holder, struct error *err)
{
	const struct server_witness *witness = server->rule.witness;
	struct exchange *exchange = server->env.exchange;
	size_t start = server->bounds[holder], count = held_by(server, holder), length;
	struct exchange_update piece = { (int)holder, step, start, server->update + start, count };
	struct param_shard_update update = {
		.worker = server->own, .clock = *server->pushed, .own = NAN, .floats = piece.x
	};
	struct buf *out = &server->out;
	char *buffer;

	sync_lock(server->env.sync);
	update.version = server->version[holder];
	sync_unlock(server->env.sync);
	out->length = 0;
	wire_put_u64(out, update.clock);
	wire_put_u64(out, update.version);
	buffer = buf_reserve(out, exchange_push_bound(exchange, start, count));
	length = exchange_push(exchange, &piece, (unsigned char *)buffer, err);
	if (length == 0)
		return -1;
	out->length += length;
	if (witness)
		update.own =
			witness->report(witness->arg, server->from, server->update, start, count);
	wire_put_f64(out, update.own);
	if (holder != server->own)
		return sync_send_payload(server->env.sync, (int)holder, TAG_UPDATE, out->data,
					 out->length, err);
	sync_lock(server->env.sync);
	take_update(server, &update);
	sync_unlock(server->env.sync);
	return 0;
}

/* Each rank starts with the next rank's shard, so that updates do not reach one holder all at
 * once. */
int server_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct server *server = server_of(memory);
	const struct server_witness *witness = server->rule.witness;

	for (size_t i = 0; i < server->env.count; i++)
		server->update[i] = weight[i] - server->from[i];
	++*server->pushed;
	for (size_t i = 1; i <= server->ranks; i++) {
		size_t holder = (server->own + i) % server->ranks;

		if (held_by(server, holder) && server_push(server, step, holder, err) < 0)
			return -1;
	}
	if (witness)
		witness->done(witness->arg, server->from, server->update);
	return 0;
}

/* Caller holds the lock. */
static bool is_ready(const struct server *server)
{
	for (size_t r = 0; r < server->ranks; r++)
		if (held_by(server, r) &&
		    server->replied[r] + server->rule.overlap < *server->pushed)
			return false;
	return true;
}

/* Caller holds the lock. Adds to the reply those updates of this rank that it does not include
 * yet. */
static void pull(struct server *server, size_t holder, float *weight)
{
	size_t start = server->bounds[holder], count = held_by(server, holder);

	memcpy(weight + start, server->pulled + start, count * sizeof(*weight));
	for (size_t i = start; i < start + count && server->replied[holder] < *server->pushed; i++)
		weight[i] += server->shard.scale * server->update[i];
}

/* Returns the mean number of steps per rank that this rank's weights include. */
static double steps_of(const struct server *server)
{
	double updates = 0;

	for (size_t r = 0; r < server->ranks; r++)
		updates += (double)held_by(server, r) *
			   ((double)server->version[r] + (server->replied[r] < *server->pushed));
	return updates / (double)server->env.count / (double)server->ranks;
}

/* Sets the initial weights of the next step. */
static void server_begin_step(struct server *server, const float *weight)
{
	const struct sync_env *env = &server->env;
	double steps = steps_of(server);

	if (env->velocity && steps > server->steps)
		velocity_follow(env,
				velocity_rates(env, sync_progress(env->sync), 1) *
					(steps - server->steps),
				server->from, weight);
	server->steps = steps;
	memcpy(server->from, weight, env->count * sizeof(*weight));
}

static int server_may_step(void *memory, size_t step, float *weight, struct error *err)
{
	struct server *server = server_of(memory);

	(void)step;
	(void)err;
	if (!is_ready(server))
		return 0;
	for (size_t r = 0; r < server->ranks; r++)
		pull(server, r, weight);
	server_begin_step(server, weight);
	return 1;
}

static int server_gather(struct server *server, float *weight, struct error *err)
{
	const struct group *world = server->env.world;
	SCOPED_FREE size_t *starts = xcalloc(server->ranks, sizeof(*starts));
	SCOPED_FREE size_t *lengths = xcalloc(server->ranks, sizeof(*lengths));
	SCOPED_FREE unsigned char *all = NULL;

	server->out.length = 0;
	wire_put_u64(&server->out, *server->shard.version);
	buf_add(&server->out, server->shard.values, server->shard.count * sizeof(float));
	if (coll_allgather_bytes(server->env.net, world, server->out.data, server->out.length, &all,
				 starts, lengths, err) < 0)
		return -1;
	for (size_t i = 0; i < server->ranks; i++) {
		size_t rank = (size_t)world->ranks[i];
		struct wire wire = wire_reader(all + starts[i], lengths[i]);

		server->version[rank] = wire_get_u64(&wire);
		if (wire.left != held_by(server, rank) * sizeof(float))
			return error_peer(
				err,
				"rank %zu sent a parameter shard of the wrong size; check that all "
				"hosts run the same dstrain version (protocol error)",
				rank);
		memcpy(weight + server->bounds[rank], wire.next, wire.left);
	}
	return 0;
}

/* Caller holds the lock. All ranks have the holders' values. */
static void all_have(struct server *server, const float *weight)
{
	const struct param_shard_judge *judge = server->rule.judge;
	size_t bytes = server->env.count * sizeof(*weight);

	memcpy(server->from, weight, bytes);
	memcpy(server->pulled, weight, bytes);
	memset(server->update, 0, bytes);
	server->steps = steps_of(server);
	for (size_t w = 0; w < server->ranks && judge; w++)
		judge->replied(judge->arg, w, server->shard.values);
}

/* Restores counts from the record of a checkpoint. */
static int restore_counts(struct server *server, struct error *err)
{
	const float unit = (float)COUNT_UNIT;

	for (size_t i = 0; i < server->count_count; i++) {
		float high = server->record[2 * i], low = server->record[2 * i + 1];

		if (!(high >= 0 && high < unit && low >= 0 && low < unit))
			return error_set(err, "the parameter server's update counts in the "
					      "checkpoint are invalid");
		server->counts[i] = (uint64_t)high * COUNT_UNIT + (uint64_t)low;
	}
	return 0;
}

/* The shard's values are the weights of the checkpoint. */
static int server_begin(void *memory, const float *weight, struct error *err)
{
	struct server *server = server_of(memory);
	int status;

	status = restore_counts(server, err);
	memcpy(server->shard.values, weight + server->bounds[server->own],
	       server->shard.count * sizeof(*weight));
	all_have(server, weight);
	return status;
}

static int server_settle(void *memory, float *weight, struct error *err)
{
	struct server *server = server_of(memory);
	int status;

	status = server_gather(server, weight, err);
	if (status == 0)
		all_have(server, weight);
	for (size_t i = 0; i < server->count_count; i++) {
		server->record[2 * i] = (float)(server->counts[i] / COUNT_UNIT);
		server->record[2 * i + 1] = (float)(server->counts[i] % COUNT_UNIT);
	}
	return status;
}

void server_report(void *memory, struct drift *drift)
{
	struct server *server = server_of(memory);

	param_shard_report(&server->shard, &drift->staleness, &drift->staleness_most,
			   &drift->accepted);
}

/* Fails if the update is malformed. */
static int receive_update(struct server *server, size_t peer, const void *bytes, size_t length,
			  struct error *err)
{
	struct wire wire = wire_reader(bytes, length), tail;
	struct param_shard_update update = { .worker = peer };

	update.clock = wire_get_u64(&wire);
	update.version = wire_get_u64(&wire);
	if (wire.failed || wire.left < OWN)
		return error_peer(err, "rank %zu sent a truncated update (protocol error)", peer);
	tail = wire_reader(wire.next + wire.left - OWN, OWN);
	update.own = wire_get_f64(&tail);
	update.floats = exchange_pushed(server->env.exchange, (int)peer, wire.next, wire.left - OWN,
					server->bounds[server->own], server->incoming,
					server->shard.count, err);
	if (!update.floats)
		return -1;
	take_update(server, &update);
	return 0;
}

static int receive_reply(struct server *server, size_t peer, const void *bytes, size_t length,
			 struct error *err)
{
	struct wire wire = wire_reader(bytes, length);
	uint64_t clock = wire_get_u64(&wire), version = wire_get_u64(&wire);

	if (wire.failed || wire.left != held_by(server, peer) * sizeof(float))
		return error_peer(err,
				  "rank %zu sent an invalid reply of %zu bytes (protocol error)",
				  peer, length);
	take_reply(server, peer, clock, version, wire.next);
	return 0;
}

void server_serve(void *memory, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct server *server = server_of(memory);
	struct error err;
	int status = tag == TAG_UPDATE ? receive_update(server, (size_t)peer, bytes, length, &err)
				       : receive_reply(server, (size_t)peer, bytes, length, &err);

	if (status < 0)
		sync_fail(server->env.sync, &err);
}

/* State after settle(): the weights include the holders' values. */
static size_t server_list(void *memory, struct state_array *arrays)
{
	struct server *server = server_of(memory);
	const struct param_shard *shard = &server->shard;

	arrays[0] = (struct state_array){ "counts", server->record, 2 * server->count_count };
	arrays[1] = (struct state_array){ "held", shard->held, server->ranks * shard->count };
	return shard->held ? 2 : 1;
}

const struct sync_array server_arrays[] = { { .list = server_list }, { 0 } };

void server_fini(void *memory)
{
	struct server *server = server_of(memory);

	if (!server)
		return;
	buf_release(&server->out);
	buf_release(&server->reply);
}

const struct sync_async server_async = {
	.begin = server_begin,
	.may_step = server_may_step,
	.settle = server_settle,
};
