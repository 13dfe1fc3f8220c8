/* Work that repeats is queued twice, then launched as a whole, with the same results. */
#include "tests/support/unit.h"

#include "runtime/gpu/gpu_graph.h"
#include "tests/support/gpu.h"

enum { COUNT = 100, TIMES = 5 };

/* Adds 1 to each element. Returns whether the work was queued. */
static bool add_one(struct gpu *gpu, struct gpu_graph *graph, float *x, const float *ones, int key)
{
	bool queues = gpu_graph_begin(graph, &key, sizeof(key));

	if (!queues)
		return false;
	gpu_launch_each(gpu, GPU_sum, COUNT,
			&(struct sum_call){ .y = x, .x = x, .z = ones, .count = COUNT });
	gpu_graph_end(graph);
	return true;
}

static void the_same_work_is_recorded(void **state)
{
	struct gpu *gpu = gpu_opened();
	struct gpu_graph *graph = gpu_graph_new(gpu);
	float zeros[COUNT] = { 0 }, ones[COUNT], got[COUNT];
	float *x = gpu_copied(gpu, zeros, sizeof(zeros)), *one;
	struct error err = { "" };

	(void)state;
	for (size_t i = 0; i < COUNT; i++)
		ones[i] = 1;
	one = gpu_copied(gpu, ones, sizeof(ones));
	for (int i = 0; i < TIMES; i++)
		assert_int_equal(add_one(gpu, graph, x, one, 1), i < 2);
	assert_true(add_one(gpu, graph, x, one, 2));
	assert_true(add_one(gpu, graph, x, one, 1)); /* one key at a time */
	gpu_fetched(gpu, got, x, sizeof(got));
	for (size_t i = 0; i < COUNT; i++)
		assert_true(got[i] == TIMES + 2);
	assert_int_equal(gpu_check(gpu, &err), 0);
	gpu_graph_free(graph);
	gpu_free(gpu, x);
	gpu_free(gpu, one);
	gpu_close(gpu);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_same_work_is_recorded),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
