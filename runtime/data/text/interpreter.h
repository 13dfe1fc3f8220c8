/* A Python process that runs an embedded module, and exchanges bytes with it through pipes. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_INTERPRETER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_INTERPRETER_H

#include "lib/system/child.h"

struct error;

enum { INTERPRETER_NO_PACKAGE = 3 }; /* exit code of a module that cannot import its package */

/* Zeroed is valid: not started. */
struct interpreter {
	char *python; /* path; NULL: not started */
	struct child child;
};

/*
 * Starts $DSTRAIN_PYTHON or python3. If there is no such program, the message begins with
 * `purpose`, such as "reading 'a.parquet'", and names `package`, which the module imports.
 */
int interpreter_start(struct interpreter *interpreter, const char *module, const char *purpose,
		      const char *package, struct error *err);
/* Waits for the exit, and reduces child.errors to one short line. */
struct process_status interpreter_finish(struct interpreter *interpreter);
/* Reports the exit code INTERPRETER_NO_PACKAGE. Returns -1. */
int interpreter_lacks(const struct interpreter *interpreter, const char *purpose,
		      const char *package, struct error *err);
void interpreter_release(struct interpreter *interpreter); /* kills the process */

#endif
