/* Listening sockets of a worker's ranks. */
#include "runtime/worker/listen.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/sock.h"
#include "runtime/agent/address.h"
#include "runtime/agent/confinement.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job.h"
#include "runtime/transport/transport.h"
#include "runtime/worker/launch.h"
#include "runtime/worker/rank.h"

/* Listens on the first free port of the host's list, or else of the recipe's range. */
static int listen_in_range(const struct control_plan *plan, const struct job *job,
			   struct control_address *at, int *listener, struct error *err)
{
	const char *ports = plan->ports[0] ? plan->ports : job->params.port;

	if (sock_listen_among(listener, at->address, ports, &at->port, err) == 0)
		return 0;
	if (strcmp(ports, "0") == 0)
		return -1;
	return error_append(err, "; %s must include a free port for each rank",
			    plan->ports[0] ? "`ports:` or `public_ports:`"
					   : "the transport.port range");
}

/* A program on a single host needs no open port. */
static const char *launch_ports(const struct control_plan *plan, const struct job *job)
{
	return plan->ports[0] && !plan->loopback_allowed ? plan->ports : job->params.port;
}

/* Launched programs listen on all addresses, and connect to the one reported without any relay. */
static char *listen_address(const struct job *job, const struct address_hints *hints,
			    struct error *err)
{
	const struct transport *transport = PART_AS(&job->transport, struct transport);
	SCOPED_FREE char *address = transport->threads ? xstrdup("") : address_pick(hints, err);

	if (!address || !job_launches(job))
		return TAKE(address);
	if (hints->data_addr[0])
		return xstrdup(hints->data_addr);
	if (hints->loopback_allowed || !sock_is_loopback(address))
		return TAKE(address);
	error_set(err, "this host has only a loopback address, which other hosts cannot reach");
	return NULL;
}

int listen_all(const struct control_plan *plan, struct rank *ranks, const struct job *job,
	       struct outbox *outbox, struct error *err)
{
	const struct transport *transport = PART_AS(&job->transport, struct transport);
	SCOPED_FREE char *reached = address_reached_by();
	struct address_hints hints = { .data_addr = plan->data_addr,
				       .network = plan->network,
				       .reached_by = reached,
				       .loopback_allowed = plan->loopback_allowed,
				       .dialled = plan->dialled,
				       .towards = plan->towards };
	SCOPED_FREE char *address = listen_address(job, &hints, err);
	SCOPED_FREE char *public = xstrdup(address ? address_public(&hints, address) : "");

	if (!address)
		return -1;
	for (uint32_t i = 0; i < plan->ranks; i++) {
		char nobody[] = "";
		struct control_address at = { .host = nobody,
					      .address = address,
					      .public_address = public };
		SCOPED_BUF struct buf frame = { 0 };
		int status = 0;

		ranks[i].listener = -1;
		if (job_launches(job))
			status = launch_reserve(&ranks[i], launch_ports(plan, job), &at.port, err);
		else if (!transport->threads)
			status = listen_in_range(plan, job, &at, &ranks[i].listener, err);
		if (status < 0)
			return -1;
		confinement_open_port(at.port);
		control_put_address(&frame, ranks[i].rank, &at);
		outbox_send(outbox, &frame);
	}
	return 0;
}

struct net_peer *listen_peers(const struct control_plan *plan,
			      const struct control_address *addresses)
{
	struct net_peer *peers = xcalloc(plan->world, sizeof(*peers));
	size_t flags = strlen(plan->relayed);

	for (uint32_t i = 0; i < plan->world; i++) {
		const struct control_address *at = &addresses[i];

		peers[i] = (struct net_peer){ .host = at->host,
					      .address = at->address,
					      .public_address = at->public_address[0]
									? at->public_address
									: NULL,
					      .port = at->port,
					      .public_port = at->public_port,
					      .was_relayed = i < flags && plan->relayed[i] == '1' };
	}
	return peers;
}
