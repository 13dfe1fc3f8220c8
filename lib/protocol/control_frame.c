/* Writes and reads the frames that carry control messages. */
#include <assert.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"

enum { HEADER_BYTES = 12 };

static const unsigned char magic[4] = { 0xd5, 'D', 'S', 0x0a };

void control_put(struct buf *out, enum control_type type, unsigned rank, const void *payload,
		 size_t length)
{
	assert(length <= CONTROL_LARGEST);
	buf_add(out, magic, sizeof(magic));
	wire_put_u16(out, (uint16_t)type);
	wire_put_u16(out, (uint16_t)rank);
	wire_put_bytes(out, payload, length);
}

/* Drops output of a login shell before the first frame. */
static void skip_noise(struct control_reader *reader)
{
	struct buf *in = &reader->in;
	size_t at = 0, left;

	while ((left = in->length - at) > 0 &&
	       memcmp(in->data + at, magic, left < sizeof(magic) ? left : sizeof(magic)) != 0)
		at++;
	buf_consume(in, at);
}

/* Drops handled frames only once they are half of the buffer, so that few bytes are moved. */
static void leave_behind(struct control_reader *reader)
{
	struct buf *in = &reader->in;

	reader->from += reader->taken;
	reader->taken = 0;
	if (!in->secret && reader->from < in->length - reader->from)
		return;
	buf_consume(in, reader->from);
	reader->from = 0;
}

int control_next(struct control_reader *reader, struct control_frame *frame, struct error *err)
{
	struct buf *in = &reader->in;
	const char *start;
	struct wire wire;
	uint32_t length;
	size_t left;

	leave_behind(reader);
	if (!reader->begun)
		skip_noise(reader);
	left = in->length - reader->from;
	if (left < HEADER_BYTES)
		return 0;
	reader->begun = true;
	start = in->data + reader->from;
	wire = wire_reader(start + sizeof(magic), HEADER_BYTES - sizeof(magic));
	frame->type = (enum control_type)wire_get_u16(&wire);
	frame->rank = wire_get_u16(&wire);
	length = wire_get_u32(&wire);
	if (memcmp(start, magic, sizeof(magic)) != 0 || length > CONTROL_LARGEST ||
	    frame->type == 0 || frame->type >= CONTROL_TYPES)
		return error_set(
			err, "received invalid data on the control connection (protocol error)");
	if (left - HEADER_BYTES < length)
		return 0;
	frame->payload = start + HEADER_BYTES;
	frame->length = length;
	reader->taken = HEADER_BYTES + length;
	return 1;
}

void control_reader_release(struct control_reader *reader)
{
	buf_release(&reader->in);
	*reader = (struct control_reader){ 0 };
}
