/* Maps the metrics of metrics.jsonl to their TensorBoard and Prometheus names. */
#ifndef DSTRAIN_LIB_METRICS_FIGURE_H
#define DSTRAIN_LIB_METRICS_FIGURE_H

#include <stdbool.h>

struct figure {
	const char *kind, *key; /* row kind and key in metrics.jsonl */
	const char *tag;	/* in TensorBoard; NULL: not shown there */
	const char *metric;	/* for Prometheus, without "dstrain_"; NULL: not written there */
	const char *help;
	bool diverges; /* null means NaN, rather than unknown */
	bool sums;     /* a counter: the sum over all rows */
};

extern const struct figure figures[]; /* ends with kind NULL */

const struct figure *metric_name_find(const char *kind,
				      const char *key); /* NULL: not in the table */

#endif
