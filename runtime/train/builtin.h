/* The training backend for built-in models. */
#ifndef DSTRAIN_RUNTIME_TRAIN_BUILTIN_H
#define DSTRAIN_RUNTIME_TRAIN_BUILTIN_H

struct backend;
struct backend_env;
struct error;

int builtin_new(struct backend **out, const struct backend_env *env, struct error *err);

#endif
