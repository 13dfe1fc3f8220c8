/* Federated rounds. The ranks train locally for a period, the sampled clients average their
 * weights, and all ranks start the next round from that mean. */
#ifndef DSTRAIN_RUNTIME_ROUND_H
#define DSTRAIN_RUNTIME_ROUND_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/aggregation.h"
#include "runtime/coll/coll.h"
#include "runtime/sync/core/strategy.h"

struct round_params {
	size_t period;		  /* steps; 0: default of round_period */
	size_t clients;		  /* 0: all ranks */
	int aggregation;	  /* enum aggregation_mode */
	size_t aggregator_memory; /* 0: no limit */
	double quorum;		  /* fraction of the ranks; 0: the strategy has no such option */
	double deadline_s;	  /* 0: none */
	size_t max_staleness;
};

/* Option rows for strategies whose params begin with a struct round_params. */
#define ROUND_PERIOD                                                                       \
	"period", OPT_COUNT, offsetof(struct round_params, period), "0",                   \
		"steps between averages; 0: 16, or 4 if each rank has its own data shard", \
		.min = 0, .max = 1e9, .was = "16"
#define ROUND_CLIENTS                                                      \
	"clients", OPT_COUNT, offsetof(struct round_params, clients), "0", \
		"ranks sampled for each round; 0: all", .min = 0, .max = 65535
/* These rows require ROUND_PLANNING and the hooks of round_service.h. */
#define ROUND_AGGREGATION                                                                    \
	"aggregation", OPT_CHOICE, offsetof(struct round_params, aggregation), "allreduce",  \
		"how a round's updates are added up; auto: the planner chooses the fastest", \
		.choices = aggregation_modes
#define ROUND_MEMORY                                                                           \
	"aggregator_memory", OPT_BYTES, offsetof(struct round_params, aggregator_memory), "0", \
		"memory limit of an aggregator; 0: none", .min = 0, .max = 1e15
/* These also require that weights() does nothing but average at the end of a round. */
#define ROUND_QUORUM                                                    \
	"quorum", OPT_REAL, offsetof(struct round_params, quorum), "1", \
		"fraction of the ranks whose updates close a round", .min = 1e-6, .max = 1
#define ROUND_DEADLINE                                                                    \
	"deadline", OPT_SECONDS, offsetof(struct round_params, deadline_s), "0",          \
		"time after its first update at which a round closes; 0: none", .min = 0, \
										.max = 1e6
#define ROUND_STALENESS                                                                \
	"max_staleness", OPT_COUNT, offsetof(struct round_params, max_staleness), "1", \
		"rounds that an update may miss and still count", .min = 0, .max = 1e9
#define ROUND_PLANNING                                                                           \
	.check = round_check, .wants_links = round_aggregates, .aggregation = round_aggregation, \
	.pattern = round_pattern

/* Must be the first member of the strategy's state. A zeroed struct is valid. */
struct round {
	struct sync_env env;
	struct round_params params;
	float *model;	 /* [count] weights at the start of the round, bit-identical on all ranks */
	float *residual; /* [count] error feedback of this rank; NULL: uncompressed */
	float begun;	 /* 1: `model` is valid */
	const float *weight; /* initial weights of a step, until its gradients are exchanged */

	/* Both are NULL if the clients use an allreduce; see round_service.h. */
	struct service *service;
	/* Collective. Adds the weighted mean of the clients' weight[count] - model[count] to
	 * `model` on all ranks. */
	int (*aggregate)(struct round *round, const float *weight, struct error *err);

	/* State of the last completed round. */
	bool ended; /* the round ended with the last step */
	bool is_client;
	struct group clients;	/* its index is -1 unless this rank is a client */
	struct group audience;	/* this rank's broadcast group: a client and its receivers */
	int *drawn, *not_drawn; /* [world] ranks */
	int *listeners;		/* [world] members of the audience */
};

extern const struct sync_array round_arrays[];

/* Returns the period in steps. The default is shorter for ranks with separate shards, because
 * they diverge during local training and local momentum prolongs that after an average. */
size_t round_period(const struct round_params *params, const struct sync_env *env);
void round_init(struct round *round, const struct round_params *params, const struct sync_env *env);
/* Call once per step. Returns true if the step ends a round; the functions below then apply. */
bool round_ends(struct round *round, size_t step);
/*
 * Replaces weight[count] and round->model with the approximate sample-weighted mean over the
 * clients. Other ranks receive the mean and discard their local training. Each client carries
 * its compression error over to its next round.
 */
int round_average(struct round *round, size_t step, float *weight, struct error *err);
/* Sends x[count], which is equal on all clients, to the other ranks. The clients share the work,
 * so that no link carries more copies than necessary. */
int round_broadcast(struct round *round, float *x, struct error *err);

/* Returns true if a round may close without some ranks, on a quorum or a deadline. */
bool round_is_open(const struct round_params *params);
bool round_aggregates(const void *params); /* the updates may go to aggregators */

/* Default sync_strategy callbacks, for a `state` that begins with a struct round. */
int round_begin(void *state, size_t step, const float *weight, struct error *err); /* average */
int round_weights(void *state, size_t step, float *weight, struct error *err);
bool round_skips(const void *state, size_t step);
void round_advise(const void *params, const struct sync_conditions *conditions, struct buf *out);
void round_pattern(const void *params, const struct sync_env *env, struct pattern *out);
int round_check(const void *params, struct error *err);
void round_aggregation(const void *params, struct aggregation_env *env);
struct sync_memory round_memory(const void *params, const struct sync_sizes *sizes);
void round_report(void *state, struct drift *drift);

static inline float *round_aggregate(void *state)
{
	const struct round *round = state;

	return round->ended ? round->model : NULL;
}

#endif
