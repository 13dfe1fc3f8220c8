/* The training backends: built-in models, methods and user scripts. */
#ifndef DSTRAIN_RUNTIME_BACKEND_REGISTRY_H
#define DSTRAIN_RUNTIME_BACKEND_REGISTRY_H

struct backend;
struct backend_env;
struct error;

/* Creates the backend that env->job asks for. The caller frees it with backend_free. */
int backend_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
