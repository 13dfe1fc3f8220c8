/* Checkpoints that a worker keeps in memory for failure recovery. */
#define _GNU_SOURCE /* memfd_create */
#include "tests/support/unit.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/checkpoint/checkpoint_memory.h"

static void checkpoints_are_sorted_by_rank_with_empty_ones_last(void **state)
{
	struct checkpoint_memory memories[] = { { .fd = 5, .about.rank = 7 },
						{ 0 },
						{ .fd = 6, .about.rank = 2 },
						{ .fd = 7, .about.rank = 4 } };
	static const int sorted[] = { 6, 7, 5, 0 };

	(void)state;
	checkpoint_memory_sort(memories, ARRAY_SIZE(memories));
	for (size_t i = 0; i < ARRAY_SIZE(sorted); i++)
		assert_int_equal(memories[i].fd, sorted[i]);
}

static void take_nothing(void *arg, const struct control_chunk *file)
{
	(void)arg;
	(void)file;
	fail_msg("a file was read");
}

static void assert_unreadable(const struct checkpoint_memory *memory)
{
	struct error err;

	assert_int_equal(checkpoint_memory_read(memory, take_nothing, NULL, &err), -1);
	assert_non_null(
		strstr(err.text, "cannot read the training state saved for failure recovery: "));
}

static void an_empty_or_closed_checkpoint_is_an_error(void **state)
{
	struct checkpoint_memory memory = { .fd = memfd_create("empty", 0) };

	(void)state;
	assert_true(memory.fd > 0);
	assert_unreadable(&memory);
	close(memory.fd);
	assert_unreadable(&memory);
}

static void a_truncated_checkpoint_is_not_inherited(void **state)
{
	int fd = memfd_create("dstrain-rank-state", 0);
	struct checkpoint_memory *memories;

	(void)state;
	assert_int_equal(write(fd, "\x40\0", 2), 2);
	assert_int_equal(checkpoint_memory_inherit(&memories), 0);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(checkpoints_are_sorted_by_rank_with_empty_ones_last),
		cmocka_unit_test(an_empty_or_closed_checkpoint_is_an_error),
		cmocka_unit_test(a_truncated_checkpoint_is_not_inherited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
