/* Rounds whose updates go to aggregators, which work on the progress threads of their ranks. */
#ifndef DSTRAIN_RUNTIME_SYNC_ROUNDS_ROUND_SERVICE_H
#define DSTRAIN_RUNTIME_SYNC_ROUNDS_ROUND_SERVICE_H

#include "runtime/sync/rounds/round.h"

/* Calls round_init, then plans the aggregation if the options ask for it. */
int service_init(struct round *round, const struct round_params *params, const struct sync_env *env,
		 struct error *err);

/* sync_strategy callbacks, for a `state` that begins with a struct round. */
void service_specialise(const void *params, struct sync_strategy *copy);
void service_fini(void *state);

/* Members of the strategies that call service_init. */
#define SERVICE_STRATEGY                                                                     \
	.own_samples = true, .weighs = true, .memory = round_memory, .report = round_report, \
	.fini = service_fini

#endif
