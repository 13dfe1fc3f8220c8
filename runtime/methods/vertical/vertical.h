/* The backend of vertical federated learning (sync.strategy: fedbcd). */
#ifndef DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_H
#define DSTRAIN_RUNTIME_METHODS_VERTICAL_VERTICAL_H

struct backend;
struct backend_env;
struct error;

int vertical_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
