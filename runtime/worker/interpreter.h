/* Makes `python` and the launchers in a user's command, and in its shell scripts, start the host's
 * interpreter. */
#ifndef DSTRAIN_RUNTIME_WORKER_INTERPRETER_H
#define DSTRAIN_RUNTIME_WORKER_INTERPRETER_H

struct error;
struct job;

/*
 * Sets *out to "PATH=...", in which `python` and `python3` are the interpreter of the hosts file,
 * or in which `python` is `python3` on a host that lacks it. For model.command, it also has
 * `torchrun` and `accelerate`. Sets it to NULL if the present PATH will do, as it always does for
 * --launch without an environment. Caller frees.
 */
int interpreter_path(char **out, const struct job *job, struct error *err);

#endif
