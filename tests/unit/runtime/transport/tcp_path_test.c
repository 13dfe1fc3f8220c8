/* The number of connections for a round trip. */
#include "tests/support/unit.h"

#include "runtime/transport/tcp_path.h"
#include "runtime/transport/transport.h"

static void streams_grow_with_the_round_trip(void **state)
{
	(void)state;
	assert_int_equal(tcp_path_streams(0, 2), 1);
	assert_int_equal(tcp_path_streams(0.010, 2), 1);
	assert_int_equal(tcp_path_streams(0.030, 2), 3);
	assert_int_equal(tcp_path_streams(0.100, 4), 10);
	assert_int_equal(tcp_path_streams(0.300, 4), NET_STREAMS_MAX);
}

static void streams_stay_within_the_budget_of_a_rank(void **state)
{
	(void)state;
	assert_int_equal(tcp_path_streams(0.100, 33), 4);
	assert_int_equal(tcp_path_streams(0.100, 1000), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(streams_grow_with_the_round_trip),
		cmocka_unit_test(streams_stay_within_the_budget_of_a_rank),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
