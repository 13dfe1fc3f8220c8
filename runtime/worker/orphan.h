/*
 * Workers that have lost contact with their orchestrator. Such a worker keeps the state of its
 * ranks (reexec.h) and waits on an abstract socket that is named after its run. To adopt it, an
 * orchestrator starts a process on the host, which passes its standard streams to the worker.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_ORPHAN_H
#define DSTRAIN_RUNTIME_WORKER_ORPHAN_H

#include <stdbool.h>
#include <stdint.h>

struct error;
struct fd_socket;

struct orphan_terms {
	uint64_t run;
	double wait_s; /* longest wait after contact was lost; 0: the worker exits */
	bool outlives; /* also wait if the orchestrator is known to have ended */
};

/* Opens the first free socket of the run on this host; its descriptor is -1 if there is none. */
void orphan_listen(struct fd_socket *out, uint64_t run);
/* Accepts an adopter, whose streams become those of this process, and closes the socket. */
int orphan_accept(struct fd_socket *fd_socket, struct error *err);
/* Waits for an adopter, or for a message on the current streams. Returns -1 on timeout. */
int orphan_wait(const struct orphan_terms *terms, struct error *err);
/* Passes this process's streams to an orphan of the run, and blocks until that worker exits.
 * Returns -1 if this host has no orphan left to adopt. */
int orphan_adopt(uint64_t run, struct error *err);

#endif
