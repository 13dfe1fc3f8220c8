/* Step times for every number of ranks, planned or interpolated. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/plan_scaling.h"
#include "tests/support/rack_links.h"

enum { HOSTS = 4, MOST = 70, PLANNED = 64 };

/* The links are so fast that n ranks take little more than 1/n of the time. */
static void check_slots(size_t slots)
{
	struct links links = racks_of((const size_t[]){ HOSTS }, 1, 1e10, 0);
	int host_of[MOST];
	const struct plan_scaling scaling = { .links = &links,
					      .host_of = host_of,
					      .ranks = slots,
					      .bytes = 1e3,
					      .compute_s = 100,
					      .allreduce = true };
	struct error err;
	double *step_s;

	for (size_t i = 0; i < slots; i++)
		host_of[i] = (int)(i * HOSTS / slots);
	set_rtt(&links, 1e-5);
	step_s = plan_scaling_build(&scaling, MOST, &err);
	assert_non_null(step_s);
	for (size_t n = 1; n <= MOST; n++) {
		double expected_s = 100 / fmin((double)n, fmin((double)slots, PLANNED));

		if (!(fabs(step_s[n] / expected_s - 1) < 0.01))
			fail_msg("%zu ranks on %zu slots: %g s, expected %g s", n, slots, step_s[n],
				 expected_s);
	}
	free(step_s);
	links_release(&links);
}

static void every_number_of_ranks_has_a_step_time(void **state)
{
	static const size_t slots[] = { 4, 8, 9, 10, 16, 27, MOST };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(slots); i++)
		check_slots(slots[i]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_number_of_ranks_has_a_step_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
