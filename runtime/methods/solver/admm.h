/* The parts that the ADMM solvers share: the scale of the penalty, and the local problem. */
#ifndef DSTRAIN_RUNTIME_METHODS_SOLVER_ADMM_H
#define DSTRAIN_RUNTIME_METHODS_SOLVER_ADMM_H

#include "runtime/methods/solver/solver.h"

struct admm_params {
	struct penalty penalty;
	double rho, tolerance;
	size_t passes;
};

/* Rows of a solver's options. Its params must begin with a struct admm_params. */
#define ADMM_RHO(fallback)                                                                         \
	"rho", OPT_REAL, offsetof(struct admm_params, rho), fallback,                              \
		"ADMM penalty, relative to the curvature of the loss in each weight", .min = 1e-9, \
										      .max = 1e9
#define ADMM_TOLERANCE                                                                     \
	"tolerance", OPT_REAL, offsetof(struct admm_params, tolerance), "0.2",             \
		"fraction of its initial error at which a local problem counts as solved", \
		.min = 0, .max = 1
#define ADMM_PASSES                                                      \
	"passes", OPT_COUNT, offsetof(struct admm_params, passes), "20", \
		"maximum passes over the shard for one local problem", .min = 2, .max = 1e6

/* Vectors have one float per parameter. */
struct admm {
	struct sync_env env;
	struct admm_params params;
	bool begun;
	float *scale;		   /* curvature bound of F in each weight; equal on all ranks */
	float *curvature;	   /* the same bound for the loss on this rank's shard */
	float *stiffness, *centre; /* inputs of admm_solve */
	float *work;

	/* Checkpointed. */
	float *vectors; /* [vector_count] vectors of the solver */
	size_t vector_count;
	float *duals; /* hinge loss: [samples][outputs] dual variables of the local problem */
	size_t dual_count;
	float stamp[3]; /* the step, rank and number of ranks for which the state is valid */
};

void admm_init(struct admm *admm, const struct admm_params *params, const struct sync_env *env,
	       size_t vectors);
/* Starts an iteration; the first call is a collective. Returns 1 if the solver must start from the
 * current weights, with all vectors zeroed, and 0 if it continues. */
int admm_begin(struct admm *admm, size_t step, struct error *err);
/* Minimises f_r(x) + 1/2 sum_k stiffness_k (x_k - centre_k)^2, starting from x. */
void admm_solve(struct admm *admm, size_t step, float *x);
void admm_end(struct admm *admm, size_t step);

/* Rows of the arrays of a solver with `n` vectors, whose state begins with a struct admm. */
/* clang-format off */
#define ADMM_ARRAYS(n) \
	{ "stamp", SYNC_FLOATS(struct admm, stamp) }, \
	{ "vectors", SYNC_VECTORS(struct admm, vectors, n) }, \
	{ .table = admm_arrays }
/* clang-format on */
extern const struct sync_array admm_arrays[];

/* The two forms of admm_solve: L-BFGS, and dual coordinate ascent for the hinge loss. */
enum { ADMM_PAIRS = 8, ADMM_WORK = 2 * ADMM_PAIRS + 4 }; /* L-BFGS history; vectors in `work` */

/* The history becomes resident only as far as the local solver needs it. */
struct sync_memory admm_memory(const void *params, const struct sync_sizes *sizes);
void admm_solve_smooth(struct admm *admm, float *x);
void admm_solve_hinge(struct admm *admm, size_t step, float *x);

#endif
