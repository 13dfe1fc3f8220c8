/*
 * The conditional generator of fedgen, which maps a label y and Gaussian noise e to the input z of
 * a classifier's head:
 *
 *	z = W2 relu(W1 [e; onehot(y)] + b1) + b2
 *
 * Labels are drawn in proportion to their counts at the clients.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_ROUNDS_GENERATOR_H
#define DSTRAIN_RUNTIME_SYNC_ROUNDS_GENERATOR_H

#include "runtime/sync/core/strategy.h"

struct generator;

struct generator_params {
	size_t hidden, batch;
	size_t steps; /* Adam steps per round */
	double lr;
};

/* Returns the number of parameters of a head. */
static inline size_t head_floats(const struct sync_head *head)
{
	return head->classes * (head->features + head->bias);
}

/* The strategy owns the result, as with sync_own. */
struct generator *generator_new(const struct generator_params *params, const struct sync_env *env);
/*
 * Trains the generator so that the clients' heads recognise its labels. `clients` holds one record
 * per client: its head, then its label counts. With a_k(y), client k's fraction of label y, the
 * loss of a batch is
 *
 *	mean_i sum_k a_k(y_i) CE(head_k(z_i), y_i) + exp(-mean_ij |e_i - e_j|^2 |z_i - z_j|_1)
 *
 * where both norms are means over the elements. The second term rewards diversity.
 */
void generator_train(struct generator *generator, size_t step, const float *clients, size_t count);
/* Writes the gradient of `factor` times a head's mean cross entropy on generated features to
 * `grad`, which is zero before the first training. `stream` is positive, and selects the draws. */
void generator_gradient(struct generator *generator, uint64_t stream, size_t step, double factor,
			const float *head, float *grad);
/* Returns all state that a checkpoint must include. */
struct state_array generator_state(struct generator *generator);

#endif
