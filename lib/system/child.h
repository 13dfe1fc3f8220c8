/* Exchanges bytes with a local or remote process through buffers, until a deadline. */
#ifndef DSTRAIN_LIB_SYSTEM_CHILD_H
#define DSTRAIN_LIB_SYSTEM_CHILD_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/system/process.h"

struct error;

/* The reason why the last call stopped waiting. */
enum child_state {
	CHILD_RUNNING,
	CHILD_CLOSED, /* the process has closed its output */
	CHILD_INTERRUPTED,
	CHILD_TIMED_OUT,
	CHILD_OVERFLOWED,
};

/* Zeroed is valid. The caller sets the first block, and starts `process`. */
struct child {
	struct process process;
	const volatile int *stop; /* interrupts waits when nonzero; may be NULL */
	size_t limit;		  /* most bytes in `output`; 0: no limit */
	bool ends_input;	  /* close stdin once `input` has been sent */
	bool is_unbuffered;	  /* read single bytes, so that child_line leaves the rest unread */

	struct buf input;  /* the caller appends; emptied once it is sent or stdin is closed */
	struct buf output; /* the caller consumes */
	struct buf errors; /* the end of stderr */
	size_t sent;	   /* bytes of `input` */
	enum child_state state;
	struct process_status status; /* set by child_wait */
};

/* Sends as much of `input` as the process accepts, without blocking. */
void child_send(struct child *child);
/* Waits up to 0.1 s for the streams, and moves the available bytes. Returns false, and moves
 * nothing, if the state is no longer CHILD_RUNNING. */
bool child_pump(struct child *child, double deadline);
/* Returns the next line of `output` without its newline, or NULL with the reason in `state`. The
 * caller frees it. */
char *child_line(struct child *child, double deadline);
/* Reads the rest of the output and waits for the exit. Returns true once `status` is set. */
bool child_wait(struct child *child, double deadline);

/* Reports why a wait failed or, after child_wait, the exit status. Returns -1. */
int child_explain(const struct child *child, struct error *err);
/* Reduces a stream to its last lines, joined by ';' and safe for a terminal. Returns its text. */
const char *child_quote(struct buf *stream);
void child_release(struct child *child); /* kills the process */

/* Runs a local program to completion, and appends its stdout to `output`. `argv` is as for
 * process_start, but any thread may call this. Fails if the program exits with a nonzero status,
 * with its stderr in `err`, if it times out, or if this process receives a stop signal (stop.h). */
int child_run(char *const argv[], double timeout_s, struct buf *output, struct error *err);

#endif
