/* Makes `python` and the launchers in a user's command, and in its shell scripts, start the host's
 * interpreter. */
#ifndef DSTRAIN_RUNTIME_WORKER_INTERPRETER_H
#define DSTRAIN_RUNTIME_WORKER_INTERPRETER_H

struct error;
struct job;
struct opt_texts;

/*
 * Adds "PATH=...", in which `python` and `python3` are the interpreter of the hosts file,
 * or in which `python` is `python3` on a host that lacks it. For model.command, it also has
 * `torchrun` and `accelerate`. Adds nothing if the present PATH will do, as it always does for
 * --launch without an environment.
 */
int interpreter_path(struct opt_texts *environment, const struct job *job, struct error *err);

#endif
