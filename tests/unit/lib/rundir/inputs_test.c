/* Input files are identified by content, and their history survives a round trip. */
#include "tests/support/unit.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "lib/base/memory.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/layout.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"
#include "tests/support/scratch.h"

enum { LARGE = 1 << 20 };

/* Each pair of letters is a path and its contents: "a1b2". */
static struct inputs inputs_of(const char *pairs, uint64_t from_step)
{
	struct inputs inputs = { .from_step = from_step };

	for (; *pairs; pairs += 2) {
		char key[] = "data.train", path[] = { pairs[0], '\0' };
		struct input_file file = { .key = key, .path = path };

		digest_bytes(file.digest, pairs + 1, 1);
		inputs_append(&inputs, &file);
	}
	return inputs;
}

static void a_difference_names_the_file(void **state)
{
	static const char *const cases[][2] = {
		{ "a1b2", "" },
		{ "x1y2", "" },
		{ "a1b3", "'b' (data.train) has changed" },
		{ "a1c3b2", "'c' (data.train) has been added" },
		{ "b2", "'a' (data.train) has been removed" },
		{ "b2a1", "'b' (data.train) has replaced 'a'" },
	};
	struct inputs before = inputs_of("a1b2", 0);

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct inputs now = inputs_of(cases[i][0], 0);
		struct error change = { 0 };

		assert_int_equal(inputs_differ(&before, &now, "data", &change), *cases[i][1] != 0);
		assert_string_equal(change.text, cases[i][1]);
		assert_false(inputs_differ(&before, &now, "data.t", &change));
		inputs_release(&now);
	}
	inputs_release(&before);
}

static void a_checkpoint_has_the_versions_before_its_step(void **state)
{
	static const char *const versions[] = { "a1", "b1", "b2" };
	struct input_history history = { 0 };
	struct error err;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
		struct inputs inputs = inputs_of(versions[i], 10 * i);

		input_history_add(&history, &inputs);
		inputs_release(&inputs);
	}
	assert_int_equal(input_history_write(&history, ".", &err), 0);
	for (uint64_t step = 20; step <= 21; step++) {
		input_history_release(&history);
		assert_int_equal(input_history_read(&history, ".", step, &err), 0);
		assert_int_equal(history.count, step == 20 ? 1 : 2);
		assert_string_equal(history.versions[0].files[0].path, "b");
	}
	input_history_release(&history);
	write_text(RUNDIR_INPUTS, "{");
	assert_int_equal(input_history_read(&history, ".", 1, &err), -1);
}

/* Keeps inode, size and mtime. */
static void overwrite(const char *path, char byte)
{
	int fd = open(path, O_WRONLY);
	struct stat about;

	assert_int_equal(fstat(fd, &about), 0);
	assert_int_equal(write(fd, &byte, 1), 1);
	assert_int_equal(futimens(fd, (struct timespec[]){ about.st_atim, about.st_mtim }), 0);
	close(fd);
}

static void the_cache_notices_immediate_edits_that_keep_size_and_mtime(void **state)
{
	char *bytes = xcalloc(LARGE, 1), cached[DIGEST_HEX], expected[DIGEST_HEX];
	struct file_stamp stamp;
	struct error err;

	(void)state;
	setenv("XDG_CACHE_HOME", scratch, 1);
	scratch_write("large", bytes, LARGE);
	for (char byte = 1; byte < 6; byte++) {
		overwrite("large", bytes[0] = byte);
		assert_int_equal(digest_cached(cached, &stamp, "large", &err), 0);
		digest_bytes(expected, bytes, LARGE);
		assert_string_equal(cached, expected);
	}
	assert_true(file_exists("dstrain/digests"));
	free(bytes);
}

static void a_watch_notices_edits_and_ignores_a_replaced_mapping(void **state)
{
	struct file_watch *watch = file_watch_new();
	char digest[DIGEST_HEX];
	struct error err;

	(void)state;
	digest_bytes(digest, "abc", 3);
	write_text("data", "abd");
	assert_int_equal(file_watch_add(watch, "data", digest, &err), -1);
	write_text("data", "abc");
	assert_int_equal(file_watch_add(watch, "data", digest, &err), 0);
	assert_int_equal(file_watch_verify(watch, NULL, &err), 0);
	overwrite("data", 'x');
	assert_int_equal(file_watch_verify(watch, NULL, &err), -1);
	assert_int_equal(file_watch_check_mapped(watch, &err), 0);
	file_watch_mark_mapped(watch, 3);
	assert_int_equal(file_watch_check_mapped(watch, &err), -1);
	assert_int_equal(file_write("data", "new", 3, &err), 0);
	assert_int_equal(file_watch_check_mapped(watch, &err), 0);
	file_watch_free(watch);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_difference_names_the_file),
		cmocka_unit_test(a_checkpoint_has_the_versions_before_its_step),
		cmocka_unit_test(the_cache_notices_immediate_edits_that_keep_size_and_mtime),
		cmocka_unit_test(a_watch_notices_edits_and_ignores_a_replaced_mapping),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
