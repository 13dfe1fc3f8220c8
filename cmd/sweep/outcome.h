/* Results of a run, as figures to compare. */
#ifndef DSTRAIN_CMD_SWEEP_OUTCOME_H
#define DSTRAIN_CMD_SWEEP_OUTCOME_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/checkpoint/best.h"

struct subject;

enum { OUTCOME_TEXT = 64 };

/* A figure, as a row of `outcomes`. */
struct outcome {
	const char *name;	     /* as a heading: "test loss" */
	const char *validation_name; /* the heading for validation data; NULL: not a score */
	const char *fact;	     /* in result.json, and the key in our JSON; NULL: none */
	const char *score;	     /* in the result's `model`; NULL: not a score */
	bool grows;		     /* more is better */
	bool counts;		     /* a whole number */
	char *(*show)(char *out, size_t size, double value);
};

extern const struct outcome outcomes[]; /* ends with name NULL */

/* Scores are those of the model that the run leaves; the rest covers the whole run. NAN: unknown.
 */
double outcome_of(const struct subject *run, const struct outcome *outcome);

/* The figure that all these runs can be compared by; BEST_NONE: they have no results in common. */
enum best_by outcome_choose(const struct subject *runs, size_t count);
/* Value of the model that the run leaves: of its best evaluation if it keeps that checkpoint, else
 * of the latest one. */
double outcome_value(const struct subject *run, enum best_by by);

#endif
