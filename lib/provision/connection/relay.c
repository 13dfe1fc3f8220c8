/* Connections between ranks that go through this machine. A thread for each copies between two
 * agents, one on each host; see runtime/agent/relay_agent.h. */
#include "lib/provision/connection/relay.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/stream/pump.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"

enum { LINE_BYTES = 1 << 20 };

static const double patience_s = 20; /* for the greeting and the reply of an agent */

struct relay {
	struct relay *next;
	struct agent ends[2];
	pthread_t thread;
	int stop; /* borrowed */
};

struct relays {
	struct relay *first;
	int stop; /* an eventfd that ends all threads */
};

struct relays *relays_new(void)
{
	struct relays *relays = xcalloc(1, sizeof(*relays));

	relays->stop = eventfd(0, EFD_CLOEXEC);
	return relays;
}

static void relay_free(struct relay *relay)
{
	for (int i = 0; i < 2; i++)
		agent_release(&relay->ends[i]);
	free(relay);
}

void relays_free(struct relays *relays)
{
	const uint64_t one = 1;

	if (!relays)
		return;
	while (relays->first && write(relays->stop, &one, sizeof(one)) < 0 && errno == EINTR)
		;
	while (relays->first) {
		struct relay *relay = relays->first;

		relays->first = relay->next;
		pthread_join(relay->thread, NULL);
		relay_free(relay);
	}
	file_close(&relays->stop);
	free(relays);
}

/* Sets *seconds to the time until the reply. */
static struct json *timed_call(struct agent *end, const struct json *request, double *seconds,
			       struct error *err)
{
	double deadline = clock_now() + patience_s, begin;
	struct json *reply;

	if (agent_await_greeting(end, deadline, err) < 0)
		return NULL;
	begin = clock_now();
	reply = agent_call(end, request, deadline, err);
	*seconds = clock_now() - begin;
	return reply;
}

/* Starts an end that connects to `to` or, without that, listens. Returns the port on which it
 * listens, 0 if it does not, or -1. */
static int relay_begin(struct agent *end, struct host_session *session,
		       const struct control_address *to, double *seconds, struct error *err)
{
	SCOPED_JSON struct json *request = json_object_new();
	SCOPED_JSON struct json *reply = NULL;

	end->child.is_unbuffered = true; /* bytes of the connection may follow the reply */
	end->child.limit = LINE_BYTES;
	if (agent_start(end, session, "relay", err) < 0)
		return -1;
	if (to) {
		json_add_text(request, "address", to->address);
		json_add_count(request, "port", to->port);
	}
	reply = timed_call(end, request, seconds, err);
	if (end->child.state == CHILD_TIMED_OUT && end->child.process.out >= 0)
		error_set(err, "no response within %g s", patience_s);
	else if (json_get_text(reply, "error"))
		error_set(err, "%s", json_get_text(reply, "error"));
	else if (reply)
		return (uint16_t)json_get_count(reply, "port", 0);
	return error_prefix(err, "%s", session->host->name);
}

static void *relay_main(void *arg)
{
	struct relay *relay = arg;
	struct process *processes[] = { &relay->ends[0].child.process,
					&relay->ends[1].child.process };
	struct pump_end ends[2];

	for (int i = 0; i < 2; i++)
		ends[i] = (struct pump_end){ processes[i]->out, processes[i]->in };
	pump_run(&ends[0], &ends[1], relay->stop);
	for (int i = 0; i < 2; i++) { /* so that both ranks notice */
		file_close(&ends[i].out);
		processes[i]->in = -1;
	}
	return NULL;
}

char *relays_used(const struct routes *routes, const struct host_sessions *sessions, size_t i)
{
	struct buf flags = { 0 };

	for (size_t k = 0; k < sessions->count; k++) {
		bool used = routes_are_relayed(routes, sessions->entries[i].host->name,
					       sessions->entries[k].host->name);

		for (size_t slot = 0; slot < sessions->entries[k].host->slots; slot++)
			buf_add(&flags, used ? "1" : "0", 1);
	}
	return buf_take(&flags);
}

/* The reason for which the hosts have no direct connection. */
static struct error relay_reason(const struct relay_request *request)
{
	const char *from = request->from->host->name, *to = request->to->host->name;
	const struct control_address *at = request->address;
	SCOPED_FREE char *where =
		sock_describe(at->address, at->port, at->public_address, at->public_port);
	struct error why;

	if (request->lost_mtu)
		error_set(&why, "between '%s' and '%s', " SOCK_MTU_PROBLEM, from, to,
			  request->lost_mtu);
	else
		error_set(&why, "'%s' cannot reach '%s' at %s", from, to, where);
	return why;
}

static void relay_log(const struct relay_request *request, double delay_s)
{
	struct error why = relay_reason(request);
	const char *advice = request->lost_mtu ? SOCK_MTU_ADVICE : SOCK_CLOSED_ADVICE;
	size_t others = json_size(request->routes->network.relayed) - 1;

	if (others > 0)
		error_append(&why, ", and %zu more pair%s of hosts cannot connect", others,
			     others == 1 ? "" : "s");
	if (request->via)
		log_info("%s; relaying their traffic through '%s', which adds %.1f ms per round "
			 "trip",
			 why.text, request->via, delay_s * 1e3);
	else
		log_warn("%s; relaying their traffic through this machine over SSH, which adds "
			 "%.1f ms per round trip and is limited by this machine's bandwidth; for "
			 "direct connections, %s",
			 why.text, delay_s * 1e3, advice);
}

int relays_add(struct relays *relays, const struct relay_request *request, uint16_t *port,
	       struct error *err)
{
	struct relay *relay = xcalloc(1, sizeof(*relay));
	double there = 0, here = 0;
	int opened = -1;

	relay->stop = relays->stop;
	if (relay_begin(&relay->ends[1], request->to, request->address, &there, err) >= 0)
		opened = relay_begin(&relay->ends[0], request->from, NULL, &here, err);
	if (opened < 0 || thread_start(&relay->thread, relay_main, relay, err) < 0) {
		struct error why = relay_reason(request);

		relay_free(relay);
		return error_prefix(err, "%s, and the SSH relay failed", why.text);
	}
	routes_add_relayed(request->routes, request->from->host->name, request->to->host->name);
	if (!request->routes->has_logged_relay)
		relay_log(request, there + here);
	request->routes->has_logged_relay = true;
	relay->next = relays->first;
	relays->first = relay;
	*port = (uint16_t)opened;
	return 0;
}
