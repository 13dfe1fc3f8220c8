/* Rounds: ranks train alone for a period, then the clients sampled for the round average their
 * weights, and all ranks start the next round from the mean. */
#ifndef DSTRAIN_RUNTIME_ROUND_H
#define DSTRAIN_RUNTIME_ROUND_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/coll/coll.h"
#include "runtime/sync/core/sync.h"

struct round_params {
	size_t period;	/* steps; 0: default of round_period */
	size_t clients; /* 0: all ranks */
};

/* Option rows for strategies whose params begin with a struct round_params. */
#define ROUND_PERIOD                                                                       \
	"period", OPT_COUNT, offsetof(struct round_params, period), "0",                   \
		"steps between averages; 0: 16, or 4 where each rank has its own samples", \
		.min = 0, .max = 1e9, .was = "16"
#define ROUND_CLIENTS                                                      \
	"clients", OPT_COUNT, offsetof(struct round_params, clients), "0", \
		"ranks sampled for each round; 0: all", .min = 0, .max = 65535

/* First in the state of a strategy. Zeroed is valid. */
struct round {
	struct sync_env env;
	struct round_params params;
	float *model;	 /* [count] weights at the start of a round: the same bits on all ranks */
	float *residual; /* [count] error feedback of this rank; NULL: uncompressed */
	float begun;	 /* 1: `model` is valid */
	const float *weight; /* initial weights of a step, until its gradients are exchanged */

	/* State of the last completed round. */
	bool ended; /* the round ended with the last step */
	bool is_client;
	struct group clients;	/* its index is -1 on other ranks */
	struct group audience;	/* a client and the ranks that it updates; this rank's */
	int *drawn, *not_drawn; /* [world] ranks */
	int *hearing;		/* [world] members of the audience */
};

/* The period in steps. The longer ranks with different samples train alone, the more they diverge,
 * and local momentum continues that after an average. */
size_t round_period(const struct round_params *params, const struct sync_env *env);
int round_init(struct round *round, const struct round_params *params, const struct sync_env *env,
	       struct error *err);
/* Called once per step: true if a round ends with it, to which the functions below then apply. */
bool round_ends(struct round *round, size_t step);
/*
 * weight[count] and round->model become approximately the mean over the clients, weighted by their
 * samples. Other ranks only receive it, and lose their local training. Error feedback: the
 * compression error of a client's part is added to its next one.
 */
int round_average(struct round *round, size_t step, float *weight, struct error *err);
/* Sends x[count], which is the same on all clients, to the other ranks; each client sends a part of
 * it, so that no link carries it more often than necessary. */
int round_broadcast(struct round *round, float *x, struct error *err);

/* Operations of sync_strategy for strategies that need no more; `state` begins with a struct
 * round. */
int round_begin(void *state, size_t step, const float *weight, struct error *err); /* average */
void round_advise(const void *params, const struct sync_conditions *conditions, struct buf *out);
void round_report(void *state, struct drift *drift);
size_t round_state(void *state, struct state_array *arrays);
void round_release(void *state); /* fini */

#endif
