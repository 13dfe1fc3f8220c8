/* Runs one service of agent.h on several hosts, in parallel. */
#ifndef DSTRAIN_LIB_PROVISION_AGENTS_H
#define DSTRAIN_LIB_PROVISION_AGENTS_H

#include <stddef.h>

#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/host_session.h"

struct hosts;
struct provision_files;

/* The arrays have one item per host. A stop signal (stop.h) interrupts all waits. */
struct agents {
	const struct hosts *hosts; /* in, like the next two; borrowed */
	const char *service;
	size_t width; /* hosts to serve in parallel */
	struct host_sessions sessions;
	struct agent *entries;
	struct json **messages; /* requests, which agents_call replaces with the replies */
	int *status;		/* -1: the connection has failed, and the host is skipped */
	struct error *errors;
};

/* Connects, uploads missing `files` and starts the service. Call it from the main thread. */
void agents_open(struct agents *agents, const struct provision_files *files);
/* Has no time limit. */
void agents_call(struct agents *agents);
/* Ends the input of the agents, and gives them a moment to exit. */
void agents_finish(struct agents *agents);
void agents_release(struct agents *agents); /* stops the agents */

#endif
