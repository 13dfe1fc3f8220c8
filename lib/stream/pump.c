/* Copies bytes between two ends, in both directions. */
#include "lib/stream/pump.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

enum { PUMP_BYTES = 128 << 10 };

/* One direction. */
struct flow {
	int from;
	struct pump_end *to;
	size_t at, end;
	bool ended;
	unsigned char bytes[PUMP_BYTES];
};

static bool is_temporary_error(void)
{
	return errno == EAGAIN || errno == EINTR;
}

static void pass_end(struct flow *flow)
{
	flow->ended = true;
	if (flow->to->in == flow->to->out)
		shutdown(flow->to->out, SHUT_WR);
	else
		file_close(&flow->to->out);
}

/* Copies bytes without blocking. Returns false if reading fails. A failed write ends only this
 * direction, because an end that has closed may have left bytes to read. */
static bool flow_move(struct flow *flow)
{
	ssize_t moved;

	if (flow->ended)
		return true;
	if (flow->at == flow->end) {
		moved = read(flow->from, flow->bytes, sizeof(flow->bytes));
		if (moved == 0)
			pass_end(flow);
		if (moved <= 0)
			return moved == 0 || is_temporary_error();
		flow->at = 0;
		flow->end = (size_t)moved;
	}
	moved = write(flow->to->out, flow->bytes + flow->at, flow->end - flow->at);
	if (moved > 0)
		flow->at += (size_t)moved;
	flow->ended = moved < 0 && !is_temporary_error();
	return true;
}

static struct pollfd await(const struct flow *flow)
{
	if (flow->ended)
		return (struct pollfd){ .fd = -1 };
	if (flow->at == flow->end)
		return (struct pollfd){ .fd = flow->from, .events = POLLIN };
	return (struct pollfd){ .fd = flow->to->out, .events = POLLOUT };
}

void pump_run(struct pump_end *a, struct pump_end *b, int stop)
{
	SCOPED_FREE struct flow *flows = xcalloc(2, sizeof(*flows));
	bool works = true;

	flows[0].from = a->in;
	flows[0].to = b;
	flows[1].from = b->in;
	flows[1].to = a;
	while (works && !(flows[0].ended && flows[1].ended)) {
		struct pollfd polls[] = { await(&flows[0]),
					  await(&flows[1]),
					  { .fd = stop, .events = POLLIN } };

		if (poll(polls, 3, -1) < 0)
			continue;
		works = !polls[2].revents;
		for (int i = 0; i < 2 && works; i++)
			works = !polls[i].revents || flow_move(&flows[i]);
	}
}
