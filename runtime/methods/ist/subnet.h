/*
 * The two parts of a multilayer perceptron that a rank has in independent subnet training. Both
 * have the tensors of the whole model, in the same order and with smaller shapes.
 */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNET_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNET_H

#include <stddef.h>

#include "runtime/model/model.h"

/* Must outlive the models that are built from it. */
struct subnet {
	const struct model *whole; /* usually plan_only; must pass subnet_check */
	size_t member, members;
	/* Changes x[count] from partial to the placement `to`, as coll_convert does. */
	void (*convert)(void *arg, enum placement_kind to, float *x, size_t count);
	void *arg;
};

/* Fails unless the model is a chain of linear layers with at least one hidden unit per member. */
int subnet_check(const struct model *whole, size_t members, struct error *err);

/*
 * Returns a preset for the network that a member trains. It has the member's slice
 * (lib/base/slice.h) of each hidden layer, whose activations are scaled up as in inverted dropout.
 */
struct part subnet_preset(struct subnet *subnet);

/*
 * Builds the shard that a member owns: rows of the first matrix, columns of the others, and the
 * whole output bias. Its forward pass is a collective that gives the outputs of the whole model.
 * It has no backward pass.
 */
int subnet_shard_new(struct model **out, struct subnet *subnet, const struct model_env *env,
		     struct error *err);

#endif
