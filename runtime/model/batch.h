/* Batches of samples, shapes, and scores. */
#ifndef DSTRAIN_RUNTIME_BATCH_H
#define DSTRAIN_RUNTIME_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { SHAPE_DIMS = 8 };

/* Row-major; {1, 28, 28} is one plane of 28 rows. Unused dims are 0. */
struct shape {
	size_t dim[SHAPE_DIMS];
	size_t rank;
};

size_t shape_count(const struct shape *shape); /* product of the dims */
enum { SHAPE_TEXT = 192 };
/* Writes "[16, 28, 28]" to `out`, and returns it. */
char *shape_show(char out[SHAPE_TEXT], const struct shape *shape);

/* A sparse sample: feature index[i] has value[i], all others are 0. Indices ascend. */
struct sparse_row {
	const uint32_t *index;
	const float *value;
	size_t count;
};

/* Samples are either dense, in x[count][features], or sparse, in rows[count]; the other pointer is
 * NULL. Tokens are stored in x as integers. */
struct batch {
	float *x;
	struct sparse_row *rows;
	float *targets; /* [count][labels]: one per sample, or one per position of a sequence */
	size_t count;
	size_t first; /* position of sample 0 in the global batch */
	size_t total; /* global batch size, by which gradients are divided */
	size_t step;
	bool training; /* enables dropout */
	/* Gradient accumulation over micro-batches. adds: backward adds to the gradient of earlier
	 * micro-batches. partial: more micro-batches follow. */
	bool adds, partial;
	/* Per-class sample weights. If set, the gradient is divided by weight_sum, their sum over
	 * the global batch, instead of by `total`. NULL: unweighted. */
	const float *class_weights;
	double weight_sum;
};

struct score {
	double loss_sum; /* sum over the samples, without class weights */
	double weighted; /* sum with class weights; otherwise unused */
	size_t correct;	 /* correct predictions; unused for regression */
	size_t count;	 /* number of targets: samples * labels */
};

void score_add(struct score *sum, const struct score *part);

#endif
