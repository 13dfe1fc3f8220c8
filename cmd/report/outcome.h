/* Metrics by which runs are compared. */
#ifndef DSTRAIN_CMD_REPORT_OUTCOME_H
#define DSTRAIN_CMD_REPORT_OUTCOME_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/units.h"
#include "lib/checkpoint/best.h"

struct subject;

/* A metric, as a row of `outcomes`. */
struct outcome {
	const char *name;	     /* as a heading: "test loss" */
	const char *validation_name; /* the heading for validation data; NULL: not a score */
	const char *fact;	     /* in result.json, and the key in our JSON; NULL: none */
	const char *score;	     /* in the result's `model`; NULL: not a score */
	bool grows;		     /* higher is better */
	bool counts;		     /* a whole number */
	struct units_text (*show)(double value);
};

extern const struct outcome outcomes[]; /* ends with name NULL */

/* Scores refer to the run's final model; other metrics cover the whole run. NAN: unknown.
 */
double outcome_of(const struct subject *run, const struct outcome *outcome);

/* Returns a metric that all these runs have; BEST_NONE if there is none, or if their scores are not
 * comparable. */
enum best_by outcome_choose(const struct subject *runs, size_t count);
/* Returns the score of the best evaluation if the run keeps that checkpoint, otherwise of the
 * latest evaluation. */
double outcome_value(const struct subject *run, enum best_by by);
/* Ranks two runs by the metric. Ties go to the lower loss, and then to the first directory in
 * alphabetical order, so the order of the operands never matters. */
bool outcome_beats(const struct subject *a, const struct subject *b, enum best_by by);
/* Returns the index of the best of one or more runs, or `count` if they cannot be ranked. */
size_t outcome_best(const struct subject *runs, size_t count);

#endif
