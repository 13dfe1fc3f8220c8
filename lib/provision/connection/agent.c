/* The orchestrator's connection to `dstrain agent` on a host. */
#include "lib/provision/connection/agent.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/service.h"
#include "lib/provision/connection/host_session.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

enum { EXIT_S = 2, ERROR_TAIL = 400 };

int agent_start(struct agent *agent, struct host_session *session, const char *service,
		struct error *err)
{
	SCOPED_FREE char *command = xasprintf("agent %s", service);

	agent->host = session->host->name;
	return host_session_start(session, command, &agent->child.process, err);
}

const char *agent_stderr(struct agent *agent)
{
	struct child *child = &agent->child;

	if (child->process.out < 0)
		child_wait(child, clock_now() + EXIT_S);
	buf_flatten_tail(&child->errors, ERROR_TAIL);
	return buf_text(&child->errors);
}

/* Quotes stderr only before the greeting, as it may later describe the host's private data. */
static int explain_failure(struct agent *agent, struct error *err)
{
	const char *reason;

	if (agent->child.state != CHILD_CLOSED)
		return child_explain(&agent->child, err);
	reason = agent->has_greeted ? "" : agent_stderr(agent);
	return error_set(err, "dstrain exited or the connection was lost%s%s",
			 reason[0] ? ": " : "", reason);
}

int agent_await_greeting(struct agent *agent, double deadline, struct error *err)
{
	while (!agent->has_greeted) {
		SCOPED_FREE char *line = child_line(&agent->child, deadline);

		if (!line)
			return explain_failure(agent, err);
		agent->has_greeted = strcmp(line, SERVICE_GREETING) == 0;
	}
	return 0;
}

void agent_send(struct agent *agent, const struct json *request)
{
	json_print(request, 0, &agent->child.input);
	buf_add(&agent->child.input, "\n", 1);
	child_send(&agent->child);
}

/* Skips other lines, which a background job of the login shell may print. */
static struct json *next_message(struct agent *agent, double deadline, struct error *err)
{
	for (;;) {
		SCOPED_FREE char *line = child_line(&agent->child, deadline);
		struct json *message;

		if (!line) {
			explain_failure(agent, err);
			return NULL;
		}
		if (line[0] == '{' && (message = json_parse(line, strlen(line), err)))
			return message;
	}
}

struct json *agent_receive(struct agent *agent, double deadline, struct error *err)
{
	if (agent_await_greeting(agent, deadline, err) < 0)
		return NULL;
	for (;;) {
		SCOPED_JSON struct json *message = next_message(agent, deadline, err);
		const char *report = json_get_text(message, SERVICE_STATUS);

		if (!report)
			return TAKE(message);
		log_status_relay(agent->host, report, strlen(report));
	}
}

/* A request that is sent before the greeting could be consumed by the remote shell. */
struct json *agent_call(struct agent *agent, const struct json *request, double deadline,
			struct error *err)
{
	if (agent_await_greeting(agent, deadline, err) < 0)
		return NULL;
	agent_send(agent, request);
	return agent_receive(agent, deadline, err);
}

void agent_release(struct agent *agent)
{
	child_release(&agent->child);
	*agent = (struct agent){ 0 };
}
