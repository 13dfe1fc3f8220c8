/* Header of a message on a connection. */
#include "runtime/transport/frame.h"

#include <inttypes.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/wire.h"
#include "runtime/transport/mailbox.h"

void frame_put(struct buf *out, enum frame kind, const struct envelope *envelope)
{
	out->length = 0;
	wire_put_u32(out, kind);
	wire_put_u32(out, envelope->view);
	wire_put_u64(out, envelope->tag);
	wire_put_u64(out, envelope->length);
}

int frame_get(struct envelope *envelope, const unsigned char bytes[FRAME_BYTES], struct error *err)
{
	struct wire wire = wire_reader(bytes, FRAME_BYTES);
	uint32_t kind = wire_get_u32(&wire);

	if (kind == FRAME_END)
		return FRAME_END;
	if (kind != FRAME_MESSAGE && kind != FRAME_RECEIVED)
		return error_set(err, "received an invalid message header (protocol error)");
	envelope->view = wire_get_u32(&wire);
	envelope->tag = wire_get_u64(&wire);
	envelope->length = wire_get_u64(&wire);
	if (envelope->length > NET_LENGTH_MAX)
		return error_set(err,
				 "received a message of %" PRIu64
				 " bytes, which exceeds the size limit",
				 envelope->length);
	return (int)kind;
}
