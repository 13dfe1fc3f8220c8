/* Files that gzip(1) and zstd(1) wrote are read to the same bytes, or refused by name. */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/stream/decompress.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

static struct error err;

/* Reads the file "packed" in pieces of an odd size. `out` may be NULL. */
static int read_packed(struct buf *out, size_t piece)
{
	char *bytes = xmalloc(piece);
	struct decompress *file;
	size_t got = piece;
	int status = 0;

	assert_int_equal(decompress_open(&file, "packed", &err), 0);
	while (got == piece && (status = decompress_read(file, bytes, piece, &got, &err)) == 0)
		if (out)
			buf_add(out, bytes, got);
	decompress_close(file);
	free(bytes);
	return status;
}

static void common_options_give_the_original_bytes(void **state)
{
	static const char *const commands[] = {
		"cat plain",
		"gzip -c plain",
		"head -c 1000 plain | gzip; tail -c +1001 plain | gzip",
		"zstd -c plain",
		"zstd --no-check <plain",
		"cat plain | zstd --long",
		"head -c 1000 plain | zstd; : | zstd; tail -c +1001 plain | zstd",
		"printf 'P*M\\030\\001\\0\\0\\0x'; zstd -c plain; printf 'P*M\\030\\0\\0\\0\\0'",
	};
	struct buf plain = { 0 };

	(void)state;
	assert_int_equal(system("seq 150000 >plain"), 0);
	assert_int_equal(file_read(&plain, "plain", SIZE_MAX / 2, &err), 0);
	for (size_t i = 0; i < 2 * ARRAY_SIZE(commands); i++) {
		char *command = xasprintf("{ %s; } >packed", commands[i / 2]);
		struct buf got = { 0 };

		assert_int_equal(system(command), 0);
		assert_int_equal(read_packed(&got, i % 2 ? 777 : plain.length), 0);
		assert_int_equal(got.length, plain.length);
		assert_memory_equal(got.data, plain.data, plain.length);
		buf_release(&got);
		free(command);
	}
	buf_release(&plain);
}

static void truncated_and_corrupt_zstd_files_are_refused(void **state)
{
	struct buf whole = { 0 };

	(void)state;
	assert_int_equal(system("seq 100 | zstd >whole"), 0);
	assert_int_equal(file_read(&whole, "whole", SIZE_MAX / 2, &err), 0);
	for (size_t length = DECOMPRESS_MAGIC_BYTES; length < whole.length; length++) {
		scratch_write("packed", whole.data, length);
		assert_int_equal(read_packed(NULL, 100), -1);
		assert_string_equal(err.text,
				    "'packed' is truncated: unexpected end of compressed data");
	}
	whole.data[whole.length - 1] ^= 1;
	scratch_write("packed", whole.data, whole.length);
	assert_int_equal(read_packed(NULL, 100), -1);
	assert_non_null(strstr(err.text, "'packed' is corrupt: "));
	whole.data[5] = (char)((32 - 10) << 3); /* the window descriptor: 4 GiB */
	scratch_write("packed", whole.data, whole.length);
	assert_int_equal(read_packed(NULL, 100), -1);
	assert_non_null(strstr(err.text, "'packed' needs too much memory for its zstd window"));
	buf_release(&whole);
}

static void expansion_is_limited_unless_the_limit_is_raised(void **state)
{
	struct buf start = { 0 };

	(void)state;
	assert_int_equal(system("head -c 10M /dev/zero | zstd >part; "
				"for i in $(seq 50); do cat part; done >packed"),
			 0);
	unsetenv("DSTRAIN_MAX_EXPANSION");
	assert_int_equal(read_packed(&start, 1 << 20), -1);
	assert_true(start.length <= 4 << 20); /* the caller has not had to parse the rest */
	buf_release(&start);
	assert_non_null(strstr(err.text, "'packed' expands more than 500 times"));
	setenv("DSTRAIN_MAX_EXPANSION", "100000", 1);
	assert_int_equal(read_packed(NULL, 1 << 20), 0);
	setenv("DSTRAIN_MAX_EXPANSION", "0", 1);
	assert_int_equal(decompress_check_ratio("packed", 1, UINT64_MAX, &err), 0);
	setenv("DSTRAIN_MAX_EXPANSION", "many", 1);
	assert_int_equal(decompress_check_ratio("packed", 1, UINT64_MAX, &err), -1);
	assert_non_null(strstr(err.text, "DSTRAIN_MAX_EXPANSION: "));
}

static void a_zstd_frame_that_needs_a_dictionary_is_refused(void **state)
{
	(void)state;
	/* The magic number, a header with dictionary 7 and one byte of content, and a raw block. */
	assert_int_equal(system("printf '\\50\\265\\57\\375\\41\\7\\1\\11\\0\\0x' >packed"), 0);
	assert_int_equal(read_packed(NULL, 16), -1);
	assert_string_equal(err.text,
			    "'packed' needs a zstd dictionary; decompress it with zstd -d -D");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(common_options_give_the_original_bytes),
		cmocka_unit_test(truncated_and_corrupt_zstd_files_are_refused),
		cmocka_unit_test(expansion_is_limited_unless_the_limit_is_raised),
		cmocka_unit_test(a_zstd_frame_that_needs_a_dictionary_is_refused),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
