/* State that ranks take from one view to the next. */
#include "lib/protocol/view.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"

void view_put_kept(struct buf *out, const struct view_kept *kept)
{
	wire_put_u32(out, kept->rank);
	wire_put_u64(out, kept->step);
	wire_put_u8(out, kept->common);
	wire_put_u64(out, kept->first_step);
	wire_put_u64(out, kept->samples);
	wire_put_u64(out, kept->steps_per_epoch);
}

struct view_kept view_get_kept(struct wire *wire)
{
	struct view_kept kept = { .rank = wire_get_u32(wire) };

	kept.step = wire_get_u64(wire);
	kept.common = wire_get_u8(wire);
	kept.first_step = wire_get_u64(wire);
	kept.samples = wire_get_u64(wire);
	kept.steps_per_epoch = wire_get_u64(wire);
	return kept;
}

void view_put_out(struct buf *frames, const struct view_kept *kept, uint32_t count)
{
	struct buf payload = { 0 };

	wire_put_u32(&payload, count);
	for (uint32_t i = 0; i < count; i++)
		view_put_kept(&payload, &kept[i]);
	control_put(frames, CONTROL_OUT, 0, payload.data, payload.length);
	buf_release(&payload);
}

int view_get_out(struct view_kept **out, uint32_t *count, const struct control_frame *frame,
		 struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	uint32_t wanted = wire_get_u32(&wire);

	*count = 0;
	*out = NULL;
	while (*count < wanted && !wire.failed) {
		*out = xgrow(*out, *count, sizeof(**out));
		(*out)[(*count)++] = view_get_kept(&wire);
	}
	if (!wire.failed && !wire.left)
		return 0;
	free(*out);
	*out = NULL;
	*count = 0;
	return error_set(err, "malformed report of what ranks have kept");
}

void view_put_heritage(struct buf *out, const struct view_heritage *heritage)
{
	wire_put_u32(out, heritage->donor);
	wire_put_u8(out, heritage->mean);
	wire_put_u8(out, heritage->common);
	wire_put_u8(out, heritage->evaluated);
	wire_put_u8(out, heritage->saved);
	wire_put_u32(out, heritage->count);
	for (uint32_t i = 0; i < heritage->count; i++)
		wire_put_u32(out, heritage->ranks[i]);
}

struct view_heritage view_get_heritage(struct wire *wire)
{
	struct view_heritage heritage = { 0 };

	heritage.donor = wire_get_u32(wire);
	heritage.mean = wire_get_u8(wire);
	heritage.common = wire_get_u8(wire);
	heritage.evaluated = wire_get_u8(wire);
	heritage.saved = wire_get_u8(wire);
	heritage.count = wire_get_u32(wire);
	if (heritage.count > wire->left / sizeof(uint32_t)) {
		wire->failed = true;
		heritage.count = 0;
	}
	if (heritage.count)
		heritage.ranks = xcalloc(heritage.count, sizeof(*heritage.ranks));
	for (uint32_t i = 0; i < heritage.count; i++)
		heritage.ranks[i] = wire_get_u32(wire);
	return heritage;
}

void view_heritage_release(struct view_heritage *heritage)
{
	free(heritage->ranks);
	*heritage = (struct view_heritage){ 0 };
}
