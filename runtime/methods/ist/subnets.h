/* The training backend for independent subnet training. */
#ifndef DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H
#define DSTRAIN_RUNTIME_METHODS_IST_SUBNETS_H

struct backend;
struct backend_env;
struct error;

int subnets_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
