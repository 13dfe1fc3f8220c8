/* The orchestrator's connection to `dstrain agent` on a host; see lib/protocol/service.h. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_AGENT_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_AGENT_H

#include <stdbool.h>

#include "lib/system/child.h"

struct error;
struct host_session;
struct json;

/* Zeroed is valid. The caller may set child.stop, child.limit and child.is_unbuffered. */
struct agent {
	struct child child;
	const char *host; /* name; borrowed from the session */
	bool has_greeted;
};

/* Starts a service without waiting for it. On a local host, call it from the main thread. */
int agent_start(struct agent *agent, struct host_session *session, const char *service,
		struct error *err);
/* Waits for the greeting, unless it has arrived. */
int agent_await_greeting(struct agent *agent, double deadline, struct error *err);
/* Does not block; agent_receive sends the rest of a long request. */
void agent_send(struct agent *agent, const struct json *request);
/* Returns the next reply, which the caller frees, or NULL. Shows the agent's progress. */
struct json *agent_receive(struct agent *agent, double deadline, struct error *err);
/* Waits for the greeting, sends a request and receives the reply. */
struct json *agent_call(struct agent *agent, const struct json *request, double deadline,
			struct error *err);
/* After a failure, returns the end of the agent's stderr on one line; "" if it is empty. */
const char *agent_stderr(struct agent *agent);
void agent_release(struct agent *agent); /* stops the agent */

#endif
