/* A rank's requests for the orchestrator's help with peers that it cannot dial. */
#include "runtime/worker/relay_client.h"

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/worker/rank.h"

static void detours_ask(void *arg, int peer, int number, unsigned lost_mtu)
{
	const struct rank *rank = arg;
	struct buf frame = { 0 };

	control_put_number(&frame, CONTROL_DETOUR, rank->rank,
			   (uint64_t)peer << 32 | (uint64_t)number << 16 | (uint16_t)lost_mtu);
	outbox_send(rank->env->outbox, &frame);
}

static void detours_report(void *arg, int peer)
{
	detours_ask(arg, peer, CONTROL_DETOUR_REPORT, 0);
}

void detours_init(struct rank *rank, uint32_t world)
{
	struct net_detours *detours = &rank->detours;

	*detours =
		(struct net_detours){ .ask = detours_ask, .report = detours_report, .arg = rank };
	detours->ports = xcalloc((size_t)world * NET_STREAMS_MAX, sizeof(*detours->ports));
	detours->reported = xcalloc(world, sizeof(*detours->reported));
}

void detours_take(struct rank *rank, uint32_t world, uint64_t message)
{
	uint64_t peer = message >> 32, number = message >> 16 & UINT16_MAX;

	if (peer < world && number == CONTROL_DETOUR_REPORT)
		rank->detours.reported[peer] = true;
	else if (peer < world && number < NET_STREAMS_MAX)
		rank->detours.ports[peer * NET_STREAMS_MAX + number] = (uint16_t)message;
}
