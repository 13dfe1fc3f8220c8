/* Runs one service of agent.h on several hosts, in parallel. */
#include "lib/provision/agents.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/provision.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define END_S 2.0 /* for an agent to exit at the end of its input */

static void start(struct agents *agents, size_t i)
{
	agents->entries[i].child.stop = stop_flag();
	if (agents->status[i] == 0)
		agents->status[i] = agent_start(&agents->entries[i], &agents->sessions.entries[i],
						agents->service, &agents->errors[i]);
}

static void start_remote(void *arg, size_t i)
{
	struct agents *agents = arg;

	if (!agents->hosts->entries[i].local)
		start(agents, i);
}

void agents_open(struct agents *agents, const struct provision_files *files)
{
	size_t count = agents->hosts->count;

	agents->entries = xcalloc(count, sizeof(*agents->entries));
	agents->messages = xcalloc(count, sizeof(struct json *));
	agents->status = xcalloc(count, sizeof(*agents->status));
	agents->errors = xcalloc(count, sizeof(*agents->errors));
	provision_hosts(&agents->sessions, agents->hosts, files, agents->width, agents->status,
			agents->errors);
	for (size_t i = 0; i < count; i++) /* a local process ends with the thread that starts it */
		if (agents->hosts->entries[i].local)
			start(agents, i);
	fanout_each(count, agents->width, start_remote, agents);
}

/* A host keeps its first failure. */
static void call(void *arg, size_t i)
{
	struct agents *agents = arg;
	SCOPED_JSON struct json *request = NULL;

	if (agents->status[i] < 0)
		return;
	request = agents->messages[i];
	agents->messages[i] =
		agent_call(&agents->entries[i], request, INFINITY, &agents->errors[i]);
	if (!agents->messages[i])
		agents->status[i] =
			error_prefix(&agents->errors[i], "host '%s'", agents->entries[i].host);
}

void agents_call(struct agents *agents)
{
	fanout_each(agents->hosts->count, agents->width, call, agents);
	log_status(1, "");
}

void agents_finish(struct agents *agents)
{
	double deadline = clock_now() + END_S;

	for (size_t i = 0; i < agents->hosts->count; i++)
		if (agents->entries[i].child.process.ops)
			file_close(&agents->entries[i].child.process.in);
	for (size_t i = 0; i < agents->hosts->count; i++)
		if (agents->entries[i].child.process.ops)
			child_wait(&agents->entries[i].child, deadline);
}

void agents_release(struct agents *agents)
{
	for (size_t i = 0; i < agents->hosts->count; i++) {
		agent_release(&agents->entries[i]);
		json_free(agents->messages[i]);
	}
	host_sessions_release(&agents->sessions);
	free(agents->entries);
	free(agents->messages);
	free(agents->status);
	free(agents->errors);
}
