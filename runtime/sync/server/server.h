/*
 * A parameter server sharded across ranks. All ranks compute, and some or all also hold a shard.
 * After each step, a rank sends each holder the change of its shard's weights and receives the
 * shard's current values. Strategies differ only in their struct server_rule; SERVER_STRATEGY
 * supplies the other members.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_SERVER_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_SERVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/sync/core/strategy.h"
#include "runtime/sync/server/dampening.h"
#include "runtime/sync/server/param_shard.h"

struct server;

/* Optional hooks that report on a rank's own updates. They run on the training thread. */
struct server_witness {
	void *arg;
	/* Examines an update computed from the weights `from`. Returns a value to send to the
	 * holder of the shard that starts at `offset`. */
	double (*report)(void *arg, const float *from, const float *update, size_t offset,
			 size_t count);
	/* Called after all of a step's reports have been sent. */
	void (*done)(void *arg, const float *from, const float *update);
};

struct server_rule {
	struct dampening dampening;
	size_t bound; /* staleness bound of clocks (runtime/sync/server/ledger.h); 0: none */
	bool overlap, rounds;
	const struct param_shard_judge *judge; /* NULL: accepts all updates; borrowed */
	const struct server_witness *witness;  /* NULL: no reports; borrowed */
};

/* Must be the first member of a strategy's params. */
struct server_params {
	struct opt_counts servers;
	double rate;
	struct server_rule rule; /* zero, except for the members that a strategy has as options */
};

/* clang-format off */
#define SERVER_OPTIONS \
	{ "servers", OPT_COUNTS, offsetof(struct server_params, servers), "", \
	  "ranks that hold parameter shards; empty: all", .max = 65534 }, \
	{ "rate", OPT_REAL, offsetof(struct server_params, rate), "1", \
	  "server learning rate: each update is multiplied by rate / ranks", .min = 0, .max = 1e6 }
#define SERVER_OVERLAP \
	{ "overlap", OPT_BOOL, offsetof(struct server_params, rule.overlap), "yes", \
	  "overlap the next step's computation with the exchange" }
/* clang-format on */

/* Members of strategies whose state begins with a pointer to their server. */
#define SERVER_STRATEGY                                                               \
	.payload = SYNC_PAYLOAD_UPDATES, .own_samples = true, .async = &server_async, \
	.weights = server_weights, .report = server_report, .serve = server_serve
extern const struct sync_async server_async;
extern const struct sync_array server_arrays[];

int server_init(void *memory, const void *params, const struct sync_env *env, struct error *err);
struct sync_memory server_memory(const void *params, const struct sync_sizes *sizes);
/* Returns a holder's fraction of the parameters. */
static inline double server_shard(const void *params, const struct sync_sizes *sizes)
{
	size_t servers = ((const struct server_params *)params)->servers.count;

	return 1 / (double)(servers ? servers : sizes->ranks);
}

size_t server_holds(const struct server *server); /* parameters in this rank's shard */
void server_fini(void *memory);

int server_weights(void *memory, size_t step, float *weight, struct error *err);
void server_report(void *memory, struct drift *drift);
void server_serve(void *memory, int peer, uint64_t tag, const void *bytes, size_t length);

#endif
