/* A host's part of a model whose first weight is split by inputs. */
#include "runtime/methods/vertical/vertical_part.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"

static struct tensor slice_inputs(const struct tensor *whole, size_t first, size_t length)
{
	struct tensor slice = *whole;

	slice.whole = whole->shape;
	slice.shape.dim[1] = length;
	slice.count = shape_count(&slice.shape);
	slice.placement = (struct placement){
		.kind = PLACEMENT_SPLIT, .axis = 1, .first = first, .length = length
	};
	return slice;
}

struct model *vertical_part_outline(struct vertical_part *part)
{
	size_t count, used = 0, offset = 0, leading = 0;
	const struct tensor *whole = model_tensors(part->whole, &count);
	SCOPED_FREE struct tensor *own = xcalloc(count + 1, sizeof(*own));
	const uint32_t *inputs = part->inputs;

	while (leading < part->local && inputs[leading] == inputs[0] + leading)
		leading++;
	part->leading = leading;
	part->width = whole->shape.dim[0];
	if (leading > 0)
		own[used++] = slice_inputs(whole, inputs[0], leading);
	if (leading < part->local)
		own[used++] = slice_inputs(whole, inputs[leading], part->local - leading);
	for (size_t i = 1; i < count && part->holds; i++)
		own[used++] = whole[i];
	for (size_t i = 0; i < used; offset += own[i++].count)
		own[i].offset = offset;

	return model_outline(own, used);
}

int vertical_part_init(const struct vertical_part *part, const char *path, float *weight,
		       struct error *err)
{
	size_t tensors, count = model_count(part->whole);
	const struct tensor *first = model_tensors(part->whole, &tensors);
	SCOPED_FREE float *whole = xaligned(count * sizeof(*whole));

	if (!path)
		model_init(part->whole, whole);
	else if (weights_read_file(whole, part->whole, path, err) < 0)
		return -1;
	for (size_t k = 0; k < part->local; k++)
		for (size_t o = 0; o < part->width; o++)
			weight[vertical_part_index(part, o, k)] =
				whole[o * first->shape.dim[1] + part->inputs[k]];
	if (part->holds)
		memcpy(weight + part->width * part->local, whole + first->count,
		       (count - first->count) * sizeof(*whole));
	return 0;
}
