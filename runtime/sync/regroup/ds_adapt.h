/*
 * Adaptive groups. Every rank times its averages and reports to rank 0, which monitors the links
 * and switches all ranks to faster groups. Except for ds_adapt_serve, calls must not overlap.
 */
#ifndef DSTRAIN_RUNTIME_DS_ADAPT_H
#define DSTRAIN_RUNTIME_DS_ADAPT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ds_adapt;
struct error;
struct schedule;
struct state_array;
struct sync_env;

struct ds_adapt_params {
	size_t every; /* steps between reports */
	double bytes; /* bytes per average */
	bool overlap; /* averages overlap with the step's computation */
};

/* Borrows `env`, which has a plan and links. */
struct ds_adapt *ds_adapt_new(const struct sync_env *env, const struct ds_adapt_params *params);
void ds_adapt_free(struct ds_adapt *adapt); /* may be NULL */

/* Call before forming a step's group; may replace *schedule. All ranks call it for the same
 * steps, in ascending order. The first call is a collective. */
int ds_adapt_step(struct ds_adapt *adapt, uint64_t step, struct schedule *schedule,
		  struct error *err);
/* Call after the step, with the duration of its average, or 0 if it had none. */
int ds_adapt_took(struct ds_adapt *adapt, uint64_t step, double seconds, struct error *err);
void ds_adapt_serve(struct ds_adapt *adapt, int peer, uint64_t tag, const void *bytes,
		    size_t length);
/* Lists the arrays to checkpoint for the current `schedule`. */
size_t ds_adapt_state(struct ds_adapt *adapt, const struct schedule *schedule,
		      struct state_array *arrays);

#endif
