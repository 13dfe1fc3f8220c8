/* Builds the command line and environment of a user's script, and starts it. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_START_H
#define DSTRAIN_RUNTIME_SCRIPT_START_H

struct error;
struct link;
struct backend_env;

int script_start(struct link *link, const struct backend_env *env, struct error *err);

#endif
