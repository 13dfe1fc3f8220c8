/*
 * Temporary snapshot copies of programs named in a local command, such as shell scripts, that have
 * changed since the snapshot. Each copy is placed next to its original, so that paths relative to
 * the program stay valid. Python files need no copy; see runtime/script/dstrain/_snapshot.py.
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
