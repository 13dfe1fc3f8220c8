/* Takes over workers that have lost contact with their orchestrator (runtime/worker/orphan.h). */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_ADOPTION_H
#define DSTRAIN_LIB_ORCHESTRATOR_ADOPTION_H

#include <stdbool.h>
#include <stddef.h>

struct control_server;
struct hosts;
struct provision_files;
struct survivors;

struct adoption {
	struct survivors *survivors; /* its mark identifies the run */
	const struct hosts *hosts;   /* borrowed until the survivors are released */
	const struct provision_files *files;
	size_t fanout;
	struct control_server *server; /* served during adoption; may be NULL */
	bool *reached;		       /* out: [hosts->count] the host was reachable */
};

/* Looks for workers on all slots of the hosts, and adds them to the survivors. Call it from the
 * main thread. Returns the number of workers that it found. */
size_t adoption_run(const struct adoption *adoption);

#endif
