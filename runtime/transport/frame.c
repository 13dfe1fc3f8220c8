/* Header of a message on a connection. */
#include "runtime/transport/frame.h"

#include <inttypes.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/wire.h"
#include "runtime/transport/mailbox.h"

static const uint32_t magic = 0x4d535344;	   /* "DSSM" */
static const uint32_t end_magic = 0x45535344;	   /* "DSSE" */
static const uint32_t received_magic = 0x52535344; /* "DSSR" */

static void frame_put_kind(struct buf *out, uint32_t kind, const struct envelope *envelope)
{
	out->length = 0;
	wire_put_u32(out, kind);
	wire_put_u32(out, envelope->view);
	wire_put_u64(out, envelope->tag);
	wire_put_u64(out, envelope->length);
}

void frame_put(struct buf *out, const struct envelope *envelope)
{
	frame_put_kind(out, magic, envelope);
}

void frame_put_end(struct buf *out)
{
	frame_put_kind(out, end_magic, &(struct envelope){ 0 });
}

void frame_put_received(struct buf *out, uint64_t received)
{
	frame_put_kind(out, received_magic, &(struct envelope){ .tag = received });
}

int frame_get(struct envelope *envelope, const unsigned char bytes[FRAME_BYTES], struct error *err)
{
	struct wire wire = wire_reader(bytes, FRAME_BYTES);
	uint32_t kind = wire_get_u32(&wire);

	if (kind == end_magic)
		return FRAME_END;
	if (kind != magic && kind != received_magic)
		return error_set(err, "received an invalid message header (protocol error)");
	envelope->view = wire_get_u32(&wire);
	envelope->tag = wire_get_u64(&wire);
	envelope->length = wire_get_u64(&wire);
	if (envelope->length > NET_LENGTH_MAX)
		return error_set(err,
				 "received a message of %" PRIu64
				 " bytes, which exceeds the size limit",
				 envelope->length);
	return kind == magic ? FRAME_MESSAGE : FRAME_RECEIVED;
}
