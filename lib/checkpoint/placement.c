/* The elements of a tensor that a rank holds. */
#include "lib/checkpoint/placement.h"

#include <assert.h>

#include "lib/base/slice.h"

static size_t product(const size_t *dim, size_t begin, size_t end)
{
	size_t count = 1;

	for (size_t i = begin; i < end; i++)
		count *= dim[i];
	return count;
}

struct placement_ranges placement_ranges(const struct placement *placement, const size_t *dim,
					 size_t rank)
{
	size_t axis = placement->axis, sections = placement->sections ? placement->sections : 1;
	size_t all = product(dim, 0, rank), inner, section;
	size_t first = placement->first, length = placement->length;

	if (placement->kind != PLACEMENT_SPLIT)
		return (struct placement_ranges){ .length = all, .stride = all, .count = 1 };
	assert(axis < rank && dim[axis] % sections == 0);
	inner = product(dim, axis + 1, rank);
	section = dim[axis] / sections;
	if (length == 0)
		first = slice_start(section, placement->members, placement->member, &length);
	return (struct placement_ranges){ .first = first * inner,
					  .length = length * inner,
					  .stride = section * inner,
					  .count = product(dim, 0, axis) * sections };
}
