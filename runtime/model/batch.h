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

/* A position of a token sequence with this target is neither trained nor scored. Shorter samples
 * are padded with it, so the length of a sample is that up to its last target. */
#define BATCH_IGNORED (-1.0f)

/* Samples are either dense, in x[count][features], or sparse, in rows[count]; the other pointer is
 * NULL. Tokens are stored in x as integers. */
struct batch {
	float *x;
	struct sparse_row *rows;
	float *targets; /* [count][labels]: one per sample, or one per position of a sequence */
	size_t count;
	size_t first; /* position of sample 0 in the global batch */
	size_t total; /* global batch size */
	size_t step;
	/* Set only within a model: x and targets are packed as [count][length], where length is
	 * that of the longest sample. 0: they have the data's shape. */
	size_t length;
	bool training; /* enables dropout */
	/* Gradient accumulation over micro-batches. adds: backward adds to the gradient of earlier
	 * micro-batches. partial: more micro-batches follow. */
	bool adds, partial;
	const float *class_weights; /* per-class sample weights; NULL: unweighted */
	/* Sum of the targets' weights over the global batch, in which ignored targets count as 0.
	 * The gradient is divided by it. 0: divide by total * labels. */
	double weight_sum;
};

struct score {
	double loss_sum; /* sum over the samples, without class weights */
	double weighted; /* sum with class weights; otherwise unused */
	size_t correct;	 /* correct predictions; unused for regression */
	size_t count;	 /* number of targets: samples * labels - ignored */
	size_t ignored;	 /* positions without a target */
	size_t padding;	 /* those of them that follow the last target of their sample */
};

/* Returns the length of the longest sample, at least 1. */
size_t batch_length(const struct batch *batch, size_t labels);
/* Returns a score with only `count`, `ignored` and `padding` set. For token sequences only. */
struct score batch_count_targets(const struct batch *batch, size_t labels);

void score_add(struct score *sum, const struct score *part);

#endif
