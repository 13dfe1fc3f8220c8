/*
 * Temporary copies of the programs that a local command names, such as shell scripts, if they have
 * changed since the snapshot. A copy lies in the directory of its original, so that paths relative
 * to the program stay valid. Python files need none: see runtime/script/startup/sitecustomize.py.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_STAND_IN_H
#define DSTRAIN_RUNTIME_WORKER_STAND_IN_H

#include <stddef.h>

struct error;
struct job;

/* Zeroed is valid and empty. */
struct stand_ins {
	char **paths;
	size_t count;
};

/* Replaces words of the NULL-terminated `argv` with paths that `stand_ins` owns. */
int stand_ins_make(struct stand_ins *stand_ins, char **argv, const struct job *job,
		   struct error *err);
void stand_ins_release(struct stand_ins *stand_ins); /* removes the copies */

#endif
