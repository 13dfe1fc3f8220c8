/* The orchestrator's connection to the service `cache` on a host; see runtime/agent/cache_agent.h.
 */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_AGENT_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_AGENT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/protocol/block.h"
#include "lib/provision/connection/agent.h"
#include "lib/system/digest.h"

struct error;
struct host_session;
struct json;

/* Zeroed is valid, apart from `session` and `stop`, which the caller sets. */
struct upload_agent {
	struct host_session *session; /* borrowed */
	const volatile int *stop;     /* all calls fail once it is not 0 */
	struct agent link;
	struct block_reader reader;
	struct json *reply; /* most recent reply */
	struct json *peer;  /* {id, addresses}, for other hosts to connect to */
	bool holds_port;    /* it listens on a port that workers will need */
};

/* Called for each heartbeat; -1 ends the wait for a reply. */
typedef int upload_beat(void *arg, const struct json *beat, struct error *err);

/* Generates a random upload key, in hex. */
int upload_key(char key[DIGEST_HEX], struct error *err);

/* Starts the agent and sends `request` with the host's settings added. Frees the request. */
int upload_agent_open(struct upload_agent *agent, struct json *request, struct error *err);
/* Sends a request, and frees it. */
void upload_agent_send(struct upload_agent *agent, struct json *request);
/* Waits for the reply. Fails only if the agent has become unusable, not for other errors in the
 * reply. `beat` may be NULL. */
int upload_agent_await(struct upload_agent *agent, upload_beat *beat, void *arg, struct error *err);
/* If the agent listens on a port that workers will need, waits until that is free. */
void upload_agent_free_port(struct upload_agent *agent);
void upload_agent_release(struct upload_agent *agent); /* stops the agent */

/* Writes to the input of a remote process. Fails if that stalls, or once *stop is not 0. */
int upload_write(int fd, const struct buf *bytes, const volatile int *stop, struct error *err);

#endif
