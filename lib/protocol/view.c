/* State that ranks take from one view to the next. */
#include "lib/protocol/view.h"

#include <stdlib.h>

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

void view_state_source_release(struct view_state_source *state_source)
{
	free(state_source->ranks);
	*state_source = (struct view_state_source){ 0 };
}
