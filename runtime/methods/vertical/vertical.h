/* The backend of vertical federated learning (sync.strategy: fedbcd). */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_H

#include <stddef.h>

struct backend;
struct backend_env;
struct error;

enum fedbcd_gradient { FEDBCD_TAYLOR, FEDBCD_FIXED };

struct fedbcd_params {
	size_t local_steps;
	int gradient; /* enum fedbcd_gradient */
};

int vertical_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
