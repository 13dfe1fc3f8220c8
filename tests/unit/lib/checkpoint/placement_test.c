/* The ranges of split tensors, compared with each element's coordinates. */
/* tags: quick */
#include "lib/base/slice.h"
#include "lib/checkpoint/placement.h"
#include "tests/support/unit.h"

static const size_t dim[] = { 6, 15, 9 }, inner[] = { 15 * 9, 9, 1 };

/* The ranges must list exactly the member's elements, in ascending order. */
static void check_member(const struct placement *placement)
{
	struct placement_ranges ranges = placement_ranges(placement, dim, 3);
	size_t axis = placement->axis, section = dim[axis] / placement->sections, found = 0;

	for (size_t i = 0; i < dim[0] * inner[0]; i++) {
		if (slice_at(section, placement->members, i / inner[axis] % section) !=
		    placement->member)
			continue;
		assert_int_equal(i, ranges.first + found / ranges.length * ranges.stride +
					    found % ranges.length);
		found++;
	}
	assert_int_equal(found, ranges.count * ranges.length);
}

static void ranges_hold_the_slices_of_each_section(void **state)
{
	struct placement p = { .kind = PLACEMENT_SPLIT };

	(void)state;
	for (p.axis = 0; p.axis < 3; p.axis++)
		for (p.sections = 1; p.sections <= 3; p.sections += 2)
			for (p.members = 1; p.members <= 4; p.members++)
				for (p.member = 0; p.member < p.members; p.member++)
					check_member(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ranges_hold_the_slices_of_each_section),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
