/* Builds the command line and environment of a user's script, and starts it. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_START_H
#define DSTRAIN_RUNTIME_SCRIPT_START_H

struct error;
struct link;
struct backend_env;

/* Returns DSTRAIN_PYTHON, which the hosts file's `python` key sets, or NULL if it is empty or the
 * run's environment takes precedence. */
const char *script_python(void);
int script_start(struct link *link, const struct backend_env *env, struct error *err);

#endif
