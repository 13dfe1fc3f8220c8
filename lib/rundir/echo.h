/* Shows the output of a command's rank 0, line by line, here and in attached terminals. */
#ifndef DSTRAIN_LIB_RUNDIR_ECHO_H
#define DSTRAIN_LIB_RUNDIR_ECHO_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"

struct control_server;

struct echo_stream {
	struct buf pending; /* bytes that have not been shown */
	bool overwritten;   /* the last line was a nested progress bar */
	bool in_traceback;
	size_t margin; /* of the traceback's lines, such as "[rank0]: " */
};

/* Zeroed is valid. */
struct echo {
	bool prints;   /* otherwise only attached terminals show the output */
	bool json;     /* standard output is reserved for the result */
	bool stopping; /* Python tracebacks are reduced to their last line */
	struct echo_stream out, err;
};

/* Shows the complete lines that are pending, or with `last` all. May block. `server` may be NULL,
 * and another thread may be serving it. */
void echo_flush(struct echo *echo, bool last, struct control_server *server);
const char *echo_incomplete_line(const struct echo *echo); /* such as a progress bar; may be "" */
void echo_print(const char *lines, bool to_stdout);	   /* above the live line */
/* True if the traceback in a log excerpt, or else all its lines, were just shown for any rank. */
bool echo_has_shown(const char *report);
/* True if a program such as tee reads standard output. Its lines would garble a live line. */
bool echo_is_piped(void);
void echo_release(struct echo *echo);

#endif
