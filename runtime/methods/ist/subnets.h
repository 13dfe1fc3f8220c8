/* The training backend for independent subnet training. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H

#include <stddef.h>

struct backend;
struct backend_env;
struct error;

struct ist_params {
	size_t period;
};

int subnets_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
