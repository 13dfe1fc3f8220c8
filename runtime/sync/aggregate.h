/* Byzantine-robust aggregation: a bounded number of Byzantine vectors has a bounded effect.
 * Non-finite values are ignored; the result is non-finite only if all values are. Row order
 * affects only how ties are broken. */
#ifndef DSTRAIN_RUNTIME_SYNC_AGGREGATE_H
#define DSTRAIN_RUNTIME_SYNC_AGGREGATE_H

#include <stdbool.h>
#include <stddef.h>

struct aggregate;
struct error;

enum aggregate_rule {
	AGGREGATE_MEDIAN,	/* median of each coordinate */
	AGGREGATE_TRIMMED_MEAN, /* mean without the `tolerate` smallest and largest values */
	AGGREGATE_MAJORITY,	/* majority sign, times the median magnitude */
	AGGREGATE_KRUM,		/* the row nearest to its neighbours */
	AGGREGATE_MULTI_KRUM	/* mean of the n - tolerate - 2 best rows by Krum score */
};

extern const char *const aggregate_rules[]; /* NULL-terminated, for option tables */

/* Returns the minimum number of rows that a rule needs to tolerate `tolerate` Byzantine rows. */
size_t aggregate_needs(enum aggregate_rule rule, size_t tolerate);
/* Creates an aggregator for n rows, of which up to `tolerate` are Byzantine. Fails if the rule
 * cannot tolerate that many. */
struct aggregate *aggregate_new(enum aggregate_rule rule, size_t n, size_t tolerate,
				struct error *err);
void aggregate_free(struct aggregate *aggregate); /* may be NULL */

/* Returns true if the rule selects whole rows, and so needs aggregate_distances before
 * aggregate_mix. */
bool aggregate_chooses(const struct aggregate *aggregate);
bool aggregate_rule_chooses(enum aggregate_rule rule);
/* Writes the pairwise squared distances of rows[n][count] to distance[n * n]. Distances of a
 * vector's slices can be summed. */
void aggregate_distances(const struct aggregate *aggregate, const float *const *rows, size_t count,
			 float *distance);
int aggregate_choose(struct aggregate *aggregate, const float *distance, struct error *err);
/* Writes the aggregate of the rows to y[count], which may alias a row. */
void aggregate_mix(struct aggregate *aggregate, const float *const *rows, size_t count, float *y);

#endif
