/* A Python process that runs an embedded module, and exchanges bytes with it through pipes. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_INTERPRETER_H
#define DSTRAIN_RUNTIME_DATA_TEXT_INTERPRETER_H

#include "lib/system/child.h"

struct error;
struct json;

enum { INTERPRETER_NO_PACKAGE = 3 }; /* exit code of a module that cannot import its package */

/* Zeroed is valid: not started. */
struct interpreter {
	char *python;		       /* path; NULL: not started */
	const char *purpose, *package; /* borrowed, for interpreter_request */
	struct child child;
};

/*
 * Starts $DSTRAIN_PYTHON, the wheel's Python or python3. If there is no such program, the message
 * begins with `purpose`, such as "reading 'a.parquet'", and names `package`, which the module
 * imports, unless that is NULL.
 */
int interpreter_start(struct interpreter *interpreter, const char *module, const char *purpose,
		      const char *package, struct error *err);
/*
 * Sends a line with the verb, a space and the JSON object in `text`. The reply is a line with an
 * object that has the member "result" or "error". "roles": true marks an ERROR_ROLES. Returns the
 * result, or NULL. Caller frees.
 */
struct json *interpreter_request(struct interpreter *interpreter, const char *verb,
				 const char *text, size_t length, struct error *err);
/* Waits for the exit, and reduces child.errors to one short line. */
struct process_status interpreter_finish(struct interpreter *interpreter);
/* Reports the exit code INTERPRETER_NO_PACKAGE. Returns -1. */
int interpreter_lacks(const struct interpreter *interpreter, const char *purpose,
		      const char *package, struct error *err);
void interpreter_release(struct interpreter *interpreter); /* kills the process */

#endif
