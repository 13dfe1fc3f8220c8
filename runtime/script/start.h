/* Starts a user's script: its command, its environment, the module that it imports. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_START_H
#define DSTRAIN_RUNTIME_SCRIPT_START_H

struct error;
struct link;
struct backend_env;

int script_start(struct link *link, const struct backend_env *env, struct error *err);

#endif
