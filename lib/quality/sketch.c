/* The wire format of sketches. Vectors that are not set take no space. */
#include "lib/quality/sketch.h"

#include <string.h>

#include "lib/base/wire.h"

void sketch_put(struct buf *out, const struct sketch *sketch)
{
	uint32_t bits[SKETCH_VECTORS][SKETCH_SIZE];

	memcpy(bits, sketch->x, sizeof(bits));
	wire_put_u8(out, sketch->has);
	wire_put_u8(out, sketch->flags);
	for (enum sketch_vector v = 0; v < SKETCH_VECTORS; v++)
		for (int k = 0; k < SKETCH_SIZE && sketch_has(sketch, v); k++)
			wire_put_u32(out, bits[v][k]);
}

struct sketch sketch_get(struct wire *wire)
{
	uint32_t bits[SKETCH_VECTORS][SKETCH_SIZE] = { 0 };
	struct sketch sketch = { .has = wire_get_u8(wire) };

	sketch.flags = wire_get_u8(wire);
	for (enum sketch_vector v = 0; v < SKETCH_VECTORS; v++)
		for (int k = 0; k < SKETCH_SIZE && sketch_has(&sketch, v); k++)
			bits[v][k] = wire_get_u32(wire);
	memcpy(sketch.x, bits, sizeof(bits));
	return sketch;
}
