/*
 * The problem that all solvers minimise, over the n training samples of all ranks:
 *
 *	F(w) = 1/n sum_i loss_i(w) + l2/2 |w|^2 + l1 |w|_1
 *
 * Biases are not penalised. Rank r has a fixed shard of n_r samples, and evaluates its part
 *
 *	f_r(w) = 1/n sum_{i in shard} loss_i(w) + n_r/n l2/2 |w|^2
 *
 * so that F = sum_r f_r + l1 |w|_1. Sums are accumulated in double precision. Nothing here
 * communicates. All vectors have one float per parameter.
 */
#ifndef DSTRAIN_RUNTIME_METHODS_SOLVER_OBJECTIVE_H
#define DSTRAIN_RUNTIME_METHODS_SOLVER_OBJECTIVE_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/model/batch.h"
#include "runtime/model/traits.h"

struct dataset;
struct model;
struct shard;

struct penalty {
	double l1, l2;
};

/* Solvers may read the members up to `busy_s`. */
struct objective {
	struct penalty penalty;
	struct model_traits traits;
	size_t count;	       /* parameters */
	size_t samples, total; /* n_r, which may be 0, and n */
	double share;	       /* n_r / n */
	float *penalised;      /* [count] 0 for biases, otherwise 1 */
	/* Linear models only: the shard. The weights are [outputs][inputs], then any biases. */
	struct sparse_row *rows; /* [samples] */
	float *targets;		 /* [samples] */
	double busy_s;		 /* total computing time */

	struct model *model;
	const struct dataset *data;
	uint32_t *index;       /* [samples] positions in `data` */
	struct batch batch;    /* the shard of a linear model; otherwise one pass */
	uint32_t *columns;     /* indices of dense rows */
	double *sum;	       /* [count] */
	float *work, *outputs; /* [3][count], [3][traits.outputs] */
};

/* Borrows the model, which must run on the CPU, and the data. */
struct objective *objective_new(struct model *model, const struct dataset *data,
				const struct shard *shard, const struct penalty *penalty);
/* Returns f_r(weight). Writes its gradient, or a subgradient, to `grad` unless that is NULL. */
double objective_value(struct objective *objective, const float *weight, float *grad);
/* Like objective_value, but estimates f_r from the samples rows[count], each below `samples`. */
double objective_estimate(struct objective *objective, const uint32_t *rows, size_t count,
			  const float *weight, float *grad);
/* Returns n_r/n l1 |weight|_1, and adds a subgradient of it to `grad` unless that is NULL. */
double objective_l1(const struct objective *objective, const float *weight, float *grad);
/* Multiplies `vector` by the Hessian of f_r at `weight`. Uses central differences: of the loss
 * alone for linear models (relative error about 1e-5), otherwise of the gradient. */
void objective_hessian(struct objective *objective, const float *weight, const float *vector,
		       float *product);
/* Linear models only. Writes the outputs for a sample of the shard. */
void objective_outputs(const struct objective *objective, size_t sample, const float *weight,
		       float *outputs);
/* Linear models only. Writes 1/n sum x^2 over the shard for the input x of each parameter. */
void objective_squares(const struct objective *objective, float *squares);
/* Scores the shard. The loss of each sample includes both penalties, so that the mean is F. */
struct score objective_score(struct objective *objective, const float *weight);
enum { OBJECTIVE_COPIES = 6 };			  /* its memory, in copies of the weights */
void objective_free(struct objective *objective); /* may be NULL */

#endif
