/* A rank that runs a user's program instead of training: dstrain run --launch. */
#ifndef DSTRAIN_RUNTIME_WORKER_LAUNCH_H
#define DSTRAIN_RUNTIME_WORKER_LAUNCH_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct ddp;
struct error;
struct group_service;
struct rank;

/* On rank 0, reserves a port within `range` (see transport.port) for its program to listen on. Sets
 * *port to 0 on other ranks. */
int launch_reserve(struct rank *rank, const char *range, uint16_t *port, struct error *err);

/* The connection to a program that trains through it (model.command). */
struct launch_adoption {
	const char *socket; /* see struct door */
	uint16_t master_port;
	struct group_service *_Atomic service; /* borrowed; NULL until it has started */
	struct ddp *ddp;		       /* is told of a stop */
	atomic_int script;  /* input: pid of the process that has connected; 0: none */
	atomic_bool failed; /* input: kill the program */
	bool stopped;	    /* output: the program was asked to stop */
};

/* Runs the rank's command until it ends. `adoption` is NULL for launch.command. */
int launch_run(struct rank *rank, struct launch_adoption *adoption, struct error *err);

/* Thread function: runs the program, and reports READY, DONE or FAILED; returns NULL. */
void *launch_main(void *rank);

#endif
