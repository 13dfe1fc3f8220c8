/* A shape is a schedule without a rank order: base phases and their sequence. The search compares
 * shapes before it builds schedules from them. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_SHAPE_H
#define DSTRAIN_LIB_PLAN_PLAN_SHAPE_H

#include <stdbool.h>

#include "lib/plan/groups.h"

enum {
	SHAPE_AXES = 4,	    /* maximum digits of a mixed radix; more would delay consensus */
	SHAPE_SEQUENCE = 32 /* phases of a period */
};

/* RADIX_AND_ALL: the local phases of a mixed radix, and one global phase instead of the remote
 * ones. */
enum plan_shape_kind { SHAPE_RADIX, SHAPE_RADIX_AND_ALL, SHAPE_ROTATION, SHAPE_RACKS };

/* Base phases on an order of the ranks, and their sequence. */
struct plan_shape {
	enum plan_shape_kind kind;
	int radix[SHAPE_AXES], bases; /* number of base phases; the global phase is next */
	int size;		      /* size of rotating groups */
	int sequence[SHAPE_SEQUENCE], length, near;
	int exact_after;
	double step_s;
};

/* The base phases, each once; `racks` is for SHAPE_RACKS. */
struct schedule plan_shape_bases(const struct plan_shape *shape, int world, const int *order,
				 const struct partition *racks);
/* Builds the schedule of a whole period. */
struct schedule plan_shape_schedule(const struct plan_shape *shape, int world, const int *order,
				    const struct partition *racks);

/* Sets the sequence to each base phase once. */
void plan_shape_plain(struct plan_shape *shape);
/* Makes a sequence with `repeats` near phases for each far one, given the `seconds` of the base
 * phases. False if there is none, or it is too long. */
bool plan_shape_repeat(struct plan_shape *shape, const double *seconds, int repeats);
/* Longest interval, in steps, between two occurrences of a base phase that an exact average
 * needs. */
int plan_shape_wait(const struct plan_shape *shape);
/* "ds_sync 2x2x2 (3 near, 1 far), rack-major". Caller frees. */
char *plan_shape_name(const struct plan_shape *shape, const char *order);

#endif
