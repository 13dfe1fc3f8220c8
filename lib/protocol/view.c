/* State that ranks take from one view to the next. */
#include "lib/protocol/view.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/wire.h"

void view_put_kept(struct buf *out, const struct view_kept *kept)
{
	wire_put_u32(out, kept->rank);
	wire_put_u32(out, kept->owner);
	wire_put_u64(out, kept->step);
	wire_put_u8(out, kept->common);
	wire_put_u64(out, kept->first_step);
	wire_put_u64(out, kept->samples);
	wire_put_u64(out, kept->steps_per_epoch);
}

struct view_kept view_get_kept(struct wire *wire)
{
	struct view_kept kept = { .rank = wire_get_u32(wire) };

	kept.owner = wire_get_u32(wire);
	kept.step = wire_get_u64(wire);
	kept.common = wire_get_u8(wire);
	kept.first_step = wire_get_u64(wire);
	kept.samples = wire_get_u64(wire);
	kept.steps_per_epoch = wire_get_u64(wire);
	return kept;
}

void view_put_state_source(struct buf *out, const struct view_state_source *state_source)
{
	wire_put_u32(out, state_source->donor);
	wire_put_u8(out, state_source->mean);
	wire_put_u8(out, state_source->common);
	wire_put_u8(out, state_source->evaluated);
	wire_put_u8(out, state_source->saved);
	wire_put_u32(out, state_source->count);
	for (uint32_t i = 0; i < state_source->count; i++)
		wire_put_u32(out, state_source->ranks[i]);
}

struct view_state_source view_get_state_source(struct wire *wire)
{
	struct view_state_source state_source = { 0 };

	state_source.donor = wire_get_u32(wire);
	state_source.mean = wire_get_u8(wire);
	state_source.common = wire_get_u8(wire);
	state_source.evaluated = wire_get_u8(wire);
	state_source.saved = wire_get_u8(wire);
	state_source.count = wire_get_u32(wire);
	if (state_source.count > wire->left / sizeof(uint32_t)) {
		wire->failed = true;
		state_source.count = 0;
	}
	if (state_source.count)
		state_source.ranks = xcalloc(state_source.count, sizeof(*state_source.ranks));
	for (uint32_t i = 0; i < state_source.count; i++)
		state_source.ranks[i] = wire_get_u32(wire);
	return state_source;
}

void view_state_source_release(struct view_state_source *state_source)
{
	free(state_source->ranks);
	*state_source = (struct view_state_source){ 0 };
}
