/* Requests relays from the orchestrator for peers that a rank cannot reach directly. */
#include "runtime/worker/relay_client.h"

#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/worker/rank.h"

static void relay_client_request(void *arg, int peer, int number, unsigned lost_mtu)
{
	const struct rank *rank = arg;

	outbox_send_number(rank->env->outbox, CONTROL_RELAY, rank->rank,
			   (uint64_t)peer << 32 | (uint64_t)number << 16 | (uint16_t)lost_mtu);
}

static void relay_client_report(void *arg, int peer)
{
	relay_client_request(arg, peer, CONTROL_RELAY_REPORT, 0);
}

void relay_client_init(struct rank *rank, uint32_t world)
{
	struct net_relay *relay_service = &rank->relay_service;

	*relay_service = (struct net_relay){ .ask = relay_client_request,
					     .report = relay_client_report,
					     .arg = rank };
	relay_service->ports =
		xcalloc((size_t)world * NET_STREAMS_MAX, sizeof(*relay_service->ports));
	relay_service->reported = xcalloc(world, sizeof(*relay_service->reported));
}

void relay_client_take(struct rank *rank, uint32_t world, uint64_t message)
{
	uint64_t peer = message >> 32, number = message >> 16 & UINT16_MAX;

	if (peer < world && number == CONTROL_RELAY_REPORT)
		rank->relay_service.reported[peer] = true;
	else if (peer < world && number < NET_STREAMS_MAX)
		rank->relay_service.ports[peer * NET_STREAMS_MAX + number] = (uint16_t)message;
}
