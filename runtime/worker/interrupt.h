/* Asks a program to exit, so that its Python script can save, even behind wrappers. */
#ifndef DSTRAIN_RUNTIME_WORKER_INTERRUPT_H
#define DSTRAIN_RUNTIME_WORKER_INTERRUPT_H

#include <stddef.h>

/* Zeroed is valid. */
struct interrupt {
	struct interrupted *processes; /* children before their parents */
	size_t count;
	size_t exited; /* the first so many have exited */
};

/* `script` is the process that is known to train, or 0. */
void interrupt_begin(struct interrupt *interrupt, int program, int script);
/* Passes the request on to the next wrapper, if it is due. Call it periodically. */
void interrupt_continue(struct interrupt *interrupt);
void interrupt_release(struct interrupt *interrupt);

#endif
