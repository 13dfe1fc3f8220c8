/* One end of a flow or of a ping. The receiver controls a flow: it requests messages of a length
 * that it chooses, as many as its window holds, and none at the end. */
#include "runtime/probe/probe_flow.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/clock.h"
#include "runtime/probe/probe_pace.h"
#include "runtime/transport/transport.h"

enum { SLOTS = PROBE_SLOTS, WORD = 8 }; /* messages in flight; bytes of a request */
enum { TRIPS = 3, TRIP_BYTES = 64 };	/* to measure a round trip that no ping has measured */
enum { PINGS = 50 };			/* per step, at most */
#define PINGS_LEAST_S 0.2		/* time in which up to PINGS_LEAST pings are sent */
enum { PINGS_LEAST = 5 };
enum { UNSTRIPED = 256 << 10 }; /* the transport spreads longer messages over all streams */
enum { TAG_DATA = 1, TAG_WISH, TAG_PING, TAG_PONG = 11 }; /* 4 to 7 would set NET_TAG_SCRIPT */

static uint64_t probe_flow_tag_of(const struct probe_flow *flow, uint64_t kind)
{
	uint64_t tag =
		kind << 52 | (uint64_t)(flow->step & 0xffffff) << 24 | (flow->number & 0xffffff);

	return NET_TAG_STREAM(tag, flow->stream);
}

/* Ring buffer of messages in flight. */
struct ring {
	struct net_request requests[SLOTS];
	unsigned char words[SLOTS][WORD]; /* contents of the requests */
	size_t posted, done;
};

/* Frees a slot for one more message. */
static int ring_slot(struct ring *ring, struct net *net, size_t *slot, struct error *err)
{
	if (ring->posted - ring->done == SLOTS &&
	    net_wait(net, &ring->requests[ring->done++ % SLOTS], err) < 0)
		return -1;
	*slot = ring->posted++ % SLOTS;
	return 0;
}

static int ring_finish(struct ring *ring, struct net *net, struct error *err)
{
	int status = 0;

	while (ring->done < ring->posted)
		if (net_wait(net, &ring->requests[ring->done++ % SLOTS],
			     status ? IGNORE_ERROR : err) < 0)
			status = -1;
	return status;
}

struct receiver {
	struct probe_flow *flow;
	struct probe_pace pace;
	struct ring in, wishes;
	struct {
		double at, bytes;
	} asked[SLOTS];	  /* time of each request, and the bytes received until then */
	size_t under_way; /* bytes in flight */
	unsigned char *bytes;
};

/* Requests `count` messages of `length` bytes; 0: ends the flow. */
static int wish(struct receiver *r, uint32_t count, uint32_t length, struct error *err)
{
	const struct probe_flow *flow = r->flow;
	SCOPED_BUF struct buf word = { 0 };
	size_t slot;

	if (ring_slot(&r->wishes, flow->site->net, &slot, err) < 0)
		return -1;
	wire_put_u32(&word, count);
	wire_put_u32(&word, length);
	memcpy(r->wishes.words[slot], word.data, WORD);
	net_post_send(flow->site->net, flow->peer, probe_flow_tag_of(flow, TAG_WISH),
		      r->wishes.words[slot], WORD, &r->wishes.requests[slot]);
	return 0;
}

/* Posts the receives before it requests messages, so that none has to be buffered. All use the same
 * buffer, which is never read. */
static int probe_flow_ask(struct receiver *r, uint32_t count, size_t length, struct error *err)
{
	const struct probe_flow *flow = r->flow;

	for (uint32_t i = 0; i < count; i++) {
		size_t slot = r->in.posted++ % SLOTS;

		r->asked[slot].at = clock_now();
		r->asked[slot].bytes = flow->bytes;
		net_post_recv(flow->site->net, flow->peer, probe_flow_tag_of(flow, TAG_DATA),
			      r->bytes, length, &r->in.requests[slot]);
	}
	r->under_way += count * length;
	return wish(r, count, (uint32_t)length, err);
}

/* Requests as many messages as fit in the window. */
static int fill_window(struct receiver *r, struct error *err)
{
	bool several = net_streams(r->flow->site->net, r->flow->peer) > 1;
	size_t length =
		numbers_min(probe_pace_chunk(&r->pace), several ? UNSTRIPED : PROBE_CHUNK_MOST);
	size_t slots = SLOTS - (r->in.posted - r->in.done);
	size_t room = (size_t)ceil(fmax(r->pace.window - (double)r->under_way, 0) / (double)length);

	if (room == 1 && r->under_way >= 6 * length)
		return 0; /* waits to request two at a time */
	if (room > slots)
		room = slots;
	return room ? probe_flow_ask(r, (uint32_t)room, length, err) : 0;
}

/* A received message. */
struct delivery {
	double at, rtt_s;
	double delivered; /* bytes received since its request */
	size_t length;
};

static int probe_flow_take(struct receiver *r, struct delivery *got, struct error *err)
{
	size_t slot = r->in.done % SLOTS;

	got->length = r->in.requests[slot].length;
	if (net_wait(r->flow->site->net, &r->in.requests[slot], err) < 0)
		return -1;
	r->in.done++;
	r->under_way -= got->length;
	r->flow->bytes += (double)got->length;
	got->at = clock_now();
	got->rtt_s = got->at - r->asked[slot].at;
	got->delivered = r->flow->bytes - r->asked[slot].bytes;
	return 0;
}

/* Sets the first window. Measures the round trip of the idle path if no ping has. */
static int begin_pace(struct receiver *r, struct error *err)
{
	struct probe_flow *flow = r->flow;
	const struct probe_path *path = &flow->site->paths[flow->peer];
	struct delivery got;

	flow->rtt_min_s = path->rtt_min_s;
	for (int i = 0; i < TRIPS && isinf(path->rtt_min_s); i++) {
		if (probe_flow_ask(r, 1, TRIP_BYTES, err) < 0 || probe_flow_take(r, &got, err) < 0)
			return -1;
		flow->rtt_min_s = fmin(flow->rtt_min_s, got.rtt_s);
	}
	probe_pace_begin(&r->pace, clock_now(), flow->rtt_min_s, path->bytes_per_s,
			 net_streams(flow->site->net, flow->peer));
	return 0;
}

static int probe_flow_receive_bytes(struct receiver *r, struct error *err)
{
	struct delivery got;

	if (begin_pace(r, err) < 0)
		return -1;
	do {
		if (fill_window(r, err) < 0 || probe_flow_take(r, &got, err) < 0)
			return -1;
		probe_pace_arrived(&r->pace, got.at, got.length, got.delivered, got.rtt_s);
	} while (r->flow->arrived(r->flow, got.at, got.length));
	if (wish(r, 0, 0, err) < 0)
		return -1;
	while (r->in.done < r->in.posted)
		if (probe_flow_take(r, &got, err) < 0)
			return -1;
	return 0;
}

int probe_flow_receive(struct probe_flow *flow, struct error *err)
{
	SCOPED_FREE struct receiver *r = xcalloc(1, sizeof(*r));
	int status;

	r->flow = flow;
	r->bytes = xmalloc(PROBE_CHUNK_MOST);
	status = probe_flow_receive_bytes(r, err);
	if (status < 0)
		net_revoke(flow->site->net, err->text); /* no requests are posted after the waits */
	if (ring_finish(&r->in, flow->site->net, status ? IGNORE_ERROR : err) < 0 ||
	    ring_finish(&r->wishes, flow->site->net, status ? IGNORE_ERROR : err) < 0)
		status = -1;
	free(r->bytes);
	return status;
}

static int receive_word(struct probe_flow *flow, uint64_t kind, unsigned char *word,
			struct error *err)
{
	struct net_request request;

	net_post_recv(flow->site->net, flow->peer, probe_flow_tag_of(flow, kind), word, WORD,
		      &request);
	return net_wait(flow->site->net, &request, err);
}

static int receive_request(struct probe_flow *flow, uint32_t *count, uint32_t *length,
			   struct error *err)
{
	unsigned char word[WORD];
	struct wire wire;

	if (receive_word(flow, TAG_WISH, word, err) < 0)
		return -1;
	wire = wire_reader(word, WORD);
	*count = wire_get_u32(&wire);
	*length = wire_get_u32(&wire);
	if (*count > SLOTS || *length > PROBE_CHUNK_MOST)
		return error_set(err,
				 "invalid probe request from rank %d (%s): %u messages of %u bytes "
				 "(protocol error)",
				 flow->peer, net_host(flow->site->net, flow->peer), *count,
				 *length);
	return 0;
}

int probe_flow_send(struct probe_flow *flow, struct error *err)
{
	const struct probe_site *site = flow->site;
	SCOPED_FREE struct ring *out = xcalloc(1, sizeof(*out));
	uint32_t count = 0, length = 0;
	size_t slot;
	int status;

	while ((status = receive_request(flow, &count, &length, err)) == 0 && count > 0) {
		while (count-- > 0 && status == 0) {
			status = ring_slot(out, site->net, &slot, err);
			if (status == 0)
				net_post_send(site->net, flow->peer,
					      probe_flow_tag_of(flow, TAG_DATA), site->noise,
					      length, &out->requests[slot]);
		}
	}
	if (status < 0)
		net_revoke(site->net, err->text);
	if (ring_finish(out, site->net, status ? IGNORE_ERROR : err) < 0)
		status = -1;
	return status;
}

static int send_ping(struct probe_flow *flow, uint64_t kind, double value, struct error *err)
{
	struct net_request request;
	SCOPED_BUF struct buf word = { 0 };

	wire_put_f64(&word, value);
	net_post_send(flow->site->net, flow->peer, probe_flow_tag_of(flow, kind), word.data, WORD,
		      &request);
	return net_wait(flow->site->net, &request, err);
}

/* A ping carries 0; the last one has no reply, and carries the minimum round-trip time. */
int probe_ping(struct probe_flow *flow, struct error *err)
{
	double trips[PINGS + 1], began = clock_now();
	unsigned char word[WORD];
	size_t count = 0;

	while (count <= PINGS &&
	       (count < 3 ||
		clock_now() < began + (count <= PINGS_LEAST ? PINGS_LEAST_S : flow->seconds))) {
		double at = clock_now();

		if (send_ping(flow, TAG_PING, 0, err) < 0 ||
		    receive_word(flow, TAG_PONG, word, err) < 0)
			return -1;
		trips[count++] = clock_now() - at;
		if (clock_now() < at + flow->seconds / PINGS)
			clock_sleep(at + flow->seconds / PINGS - clock_now());
	}
	/* The first trip includes the start of the peer, so the longest one is dropped. */
	numbers_sort(trips, count--);
	flow->rtt_s = trips[(count - 1) / 2];
	flow->rtt_min_s = trips[0];
	return send_ping(flow, TAG_PING, flow->rtt_min_s, err);
}

int probe_pong(struct probe_flow *flow, struct error *err)
{
	unsigned char word[WORD];

	while (receive_word(flow, TAG_PING, word, err) == 0) {
		struct wire wire = wire_reader(word, WORD);

		flow->rtt_min_s = wire_get_f64(&wire);
		if (flow->rtt_min_s > 0)
			return 0;
		if (send_ping(flow, TAG_PONG, 0, err) < 0)
			break;
	}
	return -1;
}
