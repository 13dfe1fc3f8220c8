/*
 * A striped message is announced under its own tag by a header with its length and serial number.
 * The parts follow under tags made from that number. The receiver recognises a header by its
 * length, so a message of that very length is striped too.
 *
 * Unsolicited messages are reassembled here, and later ones from the same peer wait behind them.
 */
#include "runtime/transport/stripe.h"

#include <math.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/base/wire.h"
#include "runtime/transport/queue.h"

enum {
	HEADER = 19,	     /* length, serial number, parts and padding to an unusual size */
	UNSPLIT = 256 << 10, /* the longest message that travels whole */
};
static const uint64_t PART_TAG = UINT64_C(1) << 61, SERIALS = UINT64_C(1) << 48;

/* A striped message in progress. */
struct stripes {
	struct net_request head, parts[NET_STREAMS_MAX];
	size_t count;
	unsigned char header[HEADER];
};

struct inbox {
	struct queue messages; /* unsolicited, not delivered yet; a header stands for its message */
	struct queue parts;
};

struct striper {
	const struct transport *transport;
	void *state;
	int world;
	net_handler *deliver;
	void *arg;
	atomic_uint_fast64_t serial;
	struct inbox *inboxes; /* [world]; used by the progress thread alone */
};

struct header {
	size_t length;
	uint64_t serial;
	size_t parts;
};

static int streams_to(const struct striper *striper, int peer)
{
	return striper->transport->streams ? striper->transport->streams(striper->state, peer) : 1;
}

size_t striper_part_bytes(const struct striper *striper)
{
	return striper->transport->stream_bytes ? striper->transport->stream_bytes(striper->state)
						: NET_STREAM_BYTES;
}

static bool is_striped(const struct striper *striper, int peer, size_t length)
{
	return (length > UNSPLIT || length == HEADER) && streams_to(striper, peer) > 1;
}

static struct header header_get(const void *bytes)
{
	struct wire wire = wire_reader(bytes, HEADER);
	size_t length = (size_t)wire_get_u64(&wire);
	uint64_t serial = wire_get_u64(&wire) % SERIALS;

	return (struct header){ length, serial, (size_t)wire_get_u8(&wire) % NET_STREAMS_MAX + 1 };
}

static void header_put(unsigned char *bytes, struct header header)
{
	SCOPED_BUF struct buf out = { 0 };

	wire_put_u64(&out, header.length);
	wire_put_u64(&out, header.serial);
	wire_put_u8(&out, (uint8_t)(header.parts - 1));
	memcpy(bytes, out.data, out.length);
}

/* Fills in the requests for the parts of a message; returns their number. */
static size_t split(const struct net_request *whole, struct header header,
		    struct net_request parts[NET_STREAMS_MAX])
{
	size_t count = header.parts;
	uint64_t tag =
		(whole->tag & (NET_TAG_UNSOLICITED | NET_TAG_SCRIPT)) | PART_TAG | header.serial;

	for (size_t i = 0; i < count; i++) {
		parts[i] = (struct net_request){
			.tag = NET_TAG_STREAM(tag, i),
			.peer = whole->peer,
			.receive = whole->receive,
		};
		parts[i].bytes = (unsigned char *)whole->bytes +
				 slice_start(header.length, count, i, &parts[i].length);
	}
	return count;
}

static void post(struct striper *striper, struct net_request *request, bool detached)
{
	if (detached)
		request =
			queue_detach(request->peer, request->tag, request->bytes, request->length);
	striper->transport->post_send(striper->state, request);
}

void striper_post_send(struct striper *striper, struct net_request *request)
{
	struct header header = { .length = request->length };
	struct stripes *stripes;

	if (!is_striped(striper, request->peer, request->length)) {
		post(striper, request, false);
		return;
	}
	stripes = request->stripes = xcalloc(1, sizeof(*stripes));
	header.serial = atomic_fetch_add(&striper->serial, 1) % SERIALS;
	header.parts = numbers_min(slice_pieces(header.length, striper_part_bytes(striper)),
				   (size_t)streams_to(striper, request->peer));
	header_put(stripes->header, header);
	stripes->head = (struct net_request){ .bytes = stripes->header,
					      .length = HEADER,
					      .tag = request->tag,
					      .peer = request->peer };
	stripes->count = split(request, header, stripes->parts);
	post(striper, &stripes->head, request->detached);
	for (size_t i = 0; i < stripes->count; i++)
		post(striper, &stripes->parts[i], request->detached);
	if (request->detached) {
		free(stripes);
		free(request);
	}
}

void striper_post_recv(struct striper *striper, struct net_request *request)
{
	if (request->length >= HEADER && streams_to(striper, request->peer) > 1 &&
	    (request->up_to || is_striped(striper, request->peer, request->length))) {
		request->stripes = xcalloc(1, sizeof(*request->stripes));
		request->stripes->head = (struct net_request){ .bytes = request->bytes,
							       .length = request->length,
							       .tag = request->tag,
							       .peer = request->peer,
							       .receive = true,
							       .up_to = true };
		request = &request->stripes->head;
	}
	striper->transport->post_recv(striper->state, request);
}

/* Posts the receives of the parts, if the first message was a header. */
static int expect_parts(struct striper *striper, struct net_request *request, struct error *err)
{
	struct stripes *stripes = request->stripes;
	bool striped = stripes->head.length == HEADER;
	struct header header =
		striped ? header_get(request->bytes) : (struct header){ stripes->head.length };

	if (header.length > request->length || (header.length < request->length && !request->up_to))
		return error_peer(
			err,
			"rank %d sent a message of %zu bytes instead of %s%zu (protocol error)",
			request->peer, header.length, request->up_to ? "at most " : "",
			request->length);
	request->length = header.length;
	stripes->count = striped ? split(request, header, stripes->parts) : 0;
	for (size_t i = 0; i < stripes->count; i++)
		striper->transport->post_recv(striper->state, &stripes->parts[i]);
	return 0;
}

int striper_wait(struct striper *striper, struct net_request *request, double deadline,
		 struct error *err)
{
	struct stripes *stripes = request->stripes;
	struct error later;
	int status;

	status = striper->transport->wait(striper->state, stripes ? &stripes->head : request,
					  deadline, err);
	if (!stripes)
		return status;
	if (status == 0 && request->receive)
		status = expect_parts(striper, request, err);
	for (size_t i = 0; i < stripes->count; i++)
		if (striper->transport->wait(striper->state, &stripes->parts[i],
					     status ? 0 : deadline, status ? &later : err) < 0)
			status = -1;
	request->arrival = stripes->head.arrival;
	for (size_t i = 0; i < stripes->count; i++)
		request->arrival = fmax(request->arrival, stripes->parts[i].arrival);
	free(stripes);
	request->stripes = NULL;
	request->done = status == 0;
	return status;
}

static struct net_request *find_part(const struct inbox *inbox, const struct net_request *wanted)
{
	struct net_request *part = inbox->parts.first;

	while (part && (part->tag != wanted->tag || part->length != wanted->length))
		part = part->next;
	return part;
}

/* Delivers the message that a header stands for; false: a part has not arrived yet. */
static bool reassemble(struct striper *striper, const struct net_request *head)
{
	struct inbox *inbox = &striper->inboxes[head->peer];
	struct net_request parts[NET_STREAMS_MAX], *found[NET_STREAMS_MAX];
	struct header header = header_get(head->bytes);
	SCOPED_BUF struct buf whole = { 0 };
	size_t count = split(head, header, parts);

	for (size_t i = 0; i < count; i++)
		if (!(found[i] = find_part(inbox, &parts[i])))
			return false;
	for (size_t i = 0; i < count; i++) {
		buf_add(&whole, found[i]->bytes, found[i]->length);
		queue_remove(&inbox->parts, found[i]);
		free(found[i]);
	}
	striper->deliver(striper->arg, head->peer, head->tag, whole.data, whole.length);
	return true;
}

void striper_deliver(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct striper *striper = arg;
	struct inbox *inbox = &striper->inboxes[peer];
	struct net_request *first;

	if (!(tag & PART_TAG) && !inbox->messages.first &&
	    (length != HEADER || streams_to(striper, peer) == 1)) {
		striper->deliver(striper->arg, peer, tag, bytes, length);
		return;
	}
	queue_add(tag & PART_TAG ? &inbox->parts : &inbox->messages,
		  queue_detach(peer, tag, bytes, length));
	while ((first = inbox->messages.first)) {
		if (first->length != HEADER)
			striper->deliver(striper->arg, peer, first->tag, first->bytes,
					 first->length);
		else if (!reassemble(striper, first))
			return;
		free(queue_take(&inbox->messages));
	}
}

struct striper *striper_new(const struct transport *transport, void *state, int world,
			    net_handler *deliver, void *arg)
{
	struct striper *striper = xcalloc(1, sizeof(*striper));

	striper->transport = transport;
	striper->state = state;
	striper->world = world;
	striper->deliver = deliver;
	striper->arg = arg;
	striper->inboxes = xcalloc((size_t)world, sizeof(*striper->inboxes));
	return striper;
}

void striper_free(struct striper *striper)
{
	for (int peer = 0; peer < striper->world; peer++) {
		queue_free(&striper->inboxes[peer].messages);
		queue_free(&striper->inboxes[peer].parts);
	}
	free(striper->inboxes);
	free(striper);
}
