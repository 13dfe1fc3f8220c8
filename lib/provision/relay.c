/* Connections between ranks that go through this machine. A thread for each copies between two
 * programs, `dstrain relay` on both hosts. */
#include "lib/provision/relay.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/control.h"
#include "lib/provision/host_session.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/pump.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"

enum { LINE_BYTES = 128 };

static const double patience_s = 20; /* for the answers of a program */

struct relay {
	struct relay *next;
	struct process ends[2];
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
		process_release(&relay->ends[i]);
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

/* Reads a line of the program; byte by byte, as bytes of the connection may follow. */
static int relay_read_line(struct process *end, char line[LINE_BYTES], double deadline,
			   struct error *err)
{
	size_t length = 0;

	while (length + 1 < LINE_BYTES) {
		struct pollfd polls[] = { { .fd = end->out, .events = POLLIN },
					  { .fd = end->err, .events = POLLIN } };
		ssize_t got;

		if (poll(polls, 2, clock_poll_ms(deadline)) <= 0 && clock_now() >= deadline)
			return error_set(err, "no response within %g s", patience_s);
		got = read(end->out, &line[length], 1);
		if (got < 0 && (errno == EAGAIN || errno == EINTR) && !polls[1].revents)
			continue;
		if (got == 1 && line[length] == '\n') {
			line[length] = '\0';
			return 0;
		}
		length += got == 1;
		if (got == 1)
			continue;
		got = read(end->err, line, LINE_BYTES - 1); /* it has failed, and says why */
		line[got > 0 ? got : 0] = '\0';
		line[strcspn(line, "\n")] = '\0';
		return error_set(
			err, "%s",
			line[0] ? line
				: "the process that relays traffic over SSH exited unexpectedly");
	}
	return error_set(err, "invalid reply from the process that relays traffic over SSH");
}

/* Starts the program and sends it the request. Sets *seconds to the time until its reply. */
static int relay_begin(struct process *end, struct host_session *session, const char *request,
		       char reply[LINE_BYTES], double *seconds, struct error *err)
{
	double begin, deadline;

	if (host_session_start(session, "relay", end, err) < 0)
		return -1;
	deadline = clock_now() + patience_s;
	do /* a login shell may say something before */
		if (relay_read_line(end, reply, deadline, err) < 0)
			return error_prefix(err, "%s", session->host->name);
	while (strcmp(reply, "relay") != 0);
	begin = clock_now();
	if (file_write_all(end->in, request, strlen(request)) < 0)
		return error_set(err, "%s: %s", session->host->name, strerror(errno));
	if (relay_read_line(end, reply, deadline, err) < 0)
		return error_prefix(err, "%s", session->host->name);
	*seconds = clock_now() - begin;
	return 0;
}

static void *relay_main(void *arg)
{
	struct relay *relay = arg;
	struct pump_end ends[2];

	for (int i = 0; i < 2; i++)
		ends[i] = (struct pump_end){ relay->ends[i].out, relay->ends[i].in };
	pump_run(&ends[0], &ends[1], relay->stop);
	for (int i = 0; i < 2; i++) { /* so that both ranks notice */
		file_close(&ends[i].out);
		relay->ends[i].in = -1;
	}
	return NULL;
}

/* session->relayed has each name between two newlines. */
static bool has_relayed(const struct host_session *from, const struct host_session *to)
{
	char *entry;
	bool found;

	if (!from->relayed)
		return false;
	entry = xasprintf("\n%s\n", to->host->name);
	found = strstr(from->relayed, entry) != NULL;
	free(entry);
	return found;
}

static bool is_relayed(const struct host_session *a, const struct host_session *b)
{
	return has_relayed(a, b) || has_relayed(b, a);
}

static void relay_remember(struct host_session *from, const struct host_session *to)
{
	char *names = xasprintf("%s%s\n", from->relayed ? from->relayed : "\n", to->host->name);

	free(from->relayed);
	from->relayed = names;
}

char *relays_used(const struct host_sessions *sessions, size_t i)
{
	struct buf flags = { 0 };

	for (size_t k = 0; k < sessions->count; k++) {
		bool used = is_relayed(&sessions->entries[i], &sessions->entries[k]);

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
	struct error why;

	if (request->lost_mtu)
		error_set(&why, "between '%s' and '%s', " SOCK_MTU_PROBLEM, from, to,
			  request->lost_mtu);
	else
		error_set(&why, "'%s' cannot reach '%s' at %s%s%s, port %u", from, to, at->address,
			  at->public_address[0] ? " or " : "", at->public_address, at->port);
	return why;
}

static void relay_log(const struct relay_request *request, bool first, double delay_s)
{
	struct error why = relay_reason(request);
	const char *advice = request->lost_mtu ? SOCK_MTU_ADVICE : SOCK_CLOSED_ADVICE;
	bool warns = first || request->lost_mtu;

	(warns ? log_warn
	       : log_info)("%s; relaying their traffic through this machine over SSH, which adds "
			   "%.1f ms per round trip and is limited by this machine's bandwidth%s%s",
			   why.text, delay_s * 1e3, warns ? "; for direct connections, " : "",
			   warns ? advice : "");
}

int relays_add(struct relays *relays, const struct relay_request *request, uint16_t *port,
	       struct error *err)
{
	struct relay *relay = xcalloc(1, sizeof(*relay));
	char *connect =
		xasprintf("connect %s %u\n", request->address->address, request->address->port);
	double there = 0, here = 0;
	uint64_t opened = 0;
	char reply[LINE_BYTES];
	int status = -1;

	relay->stop = relays->stop;
	if (relay_begin(&relay->ends[1], request->to, connect, reply, &there, err) == 0 &&
	    relay_begin(&relay->ends[0], request->from, "listen\n", reply, &here, err) == 0 &&
	    units_count(&opened, reply, err) == 0)
		status = thread_start(&relay->thread, relay_main, relay, err);
	free(connect);
	if (status < 0) {
		struct error why = relay_reason(request);

		relay_free(relay);
		return error_prefix(err, "%s, and the SSH relay failed", why.text);
	}
	if (!is_relayed(request->from, request->to)) {
		relay_log(request, !relays->first, there + here);
		relay_remember(request->from, request->to);
		relay_remember(request->to, request->from); /* a local session lasts one view */
	}
	relay->next = relays->first;
	relays->first = relay;
	*port = (uint16_t)opened;
	return 0;
}
