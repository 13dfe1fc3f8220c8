/* Tests the tables in which strategies declare their state. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/base/memory.h"
#include "runtime/sync/core/arrays.h"

enum { COUNT = 5 };

struct inner {
	float flag;
	float *error;
};

struct outer {
	float *scratch, *iterates;
	struct inner inner;
	float sizes[2], irregular[3];
};

static size_t list_first(void *member, struct state_array *arrays)
{
	arrays[0] = (struct state_array){ "first", member, 1 };
	return 1;
}

static const struct sync_array inner_arrays[] = {
	{ "error", SYNC_VECTOR(struct inner, error), .is_needed = sync_is_lossy },
	{ "flag", SYNC_FLOATS(struct inner, flag) },
	{ 0 },
};

static const struct sync_array outer_arrays[] = {
	{ SYNC_VECTOR(struct outer, scratch) },
	{ SYNC_STRUCT(struct outer, inner, inner_arrays) },
	{ SYNC_LIST(struct outer, irregular, list_first) },
	{ "iterates", SYNC_VECTORS(struct outer, iterates, 3) },
	{ "sizes", SYNC_FLOATS(struct outer, sizes) },
	{ 0 },
};

static void checkpoints_list_named_rows_in_table_order(void **state)
{
	struct outer outer = { 0 };
	struct sync_arrays arrays = sync_arrays_new(
		&outer, outer_arrays, NULL, &(struct sync_sizes){ .count = COUNT, .lossy = true });
	const struct state_array expected[] = { { "error", outer.inner.error, COUNT },
						{ "flag", &outer.inner.flag, 1 },
						{ "first", outer.irregular, 1 },
						{ "iterates", outer.iterates, 3 * COUNT },
						{ "sizes", outer.sizes, 2 } };
	struct state_array listed[STATE_ARRAYS];

	(void)state;
	assert_int_equal(sync_arrays_list(&arrays, false, listed), ARRAY_SIZE(expected));
	for (size_t i = 0; i < ARRAY_SIZE(expected); i++) {
		assert_string_equal(listed[i].name, expected[i].name);
		assert_ptr_equal(listed[i].x, expected[i].x);
		assert_int_equal(listed[i].count, expected[i].count);
		assert_true(listed[i].x[listed[i].count - 1] == 0);
	}
	assert_non_null(outer.scratch);
	sync_arrays_release(&arrays);
}

static void unneeded_rows_are_not_allocated_saved_or_counted(void **state)
{
	struct sync_sizes sizes = { .count = COUNT };
	struct outer outer = { 0 };
	struct sync_arrays arrays = sync_arrays_new(&outer, outer_arrays, NULL, &sizes);
	struct state_array listed[STATE_ARRAYS];

	(void)state;
	assert_null(outer.inner.error);
	assert_int_equal(sync_arrays_list(&arrays, false, listed), 4);
	assert_string_equal(listed[0].name, "flag");
	assert_int_equal(sync_arrays_copies(outer_arrays, NULL, &sizes), 4);
	sizes.lossy = true;
	assert_int_equal(sync_arrays_copies(outer_arrays, NULL, &sizes), 5);
	assert_int_equal(sync_arrays_copies(NULL, NULL, &sizes), 0);
	sync_arrays_release(&arrays);
}

/* The sanitizers check that every block is freed once. */
static void vectors_may_be_swapped_and_other_blocks_owned(void **state)
{
	struct outer outer = { 0 };
	struct sync_arrays arrays = sync_arrays_new(
		&outer, outer_arrays, NULL, &(struct sync_sizes){ .count = COUNT, .lossy = true });
	float *scratch = outer.scratch;
	void *block = xmalloc(1);
	struct state_array listed[STATE_ARRAYS];

	(void)state;
	outer.scratch = outer.inner.error;
	outer.inner.error = scratch;
	sync_arrays_list(&arrays, false, listed);
	assert_ptr_equal(listed[0].x, scratch);
	assert_ptr_equal(sync_arrays_own(&arrays, block), block);
	sync_arrays_release(&arrays);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(checkpoints_list_named_rows_in_table_order),
		cmocka_unit_test(unneeded_rows_are_not_allocated_saved_or_counted),
		cmocka_unit_test(vectors_may_be_swapped_and_other_blocks_owned),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
