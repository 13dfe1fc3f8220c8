/* A copy of the program is told from a damaged one. */
#include "tests/support/unit.h"

#include <gnu/libc-version.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/system/file.h"
#include "lib/system/program.h"

static void every_changed_bit_and_length_changes_the_checksum(void **state)
{
	enum { LENGTH = 200 };
	char bytes[LENGTH + 1] = "", whole[DIGEST_HEX], other[DIGEST_HEX];

	(void)state;
	for (size_t i = 0; i < LENGTH; i++)
		bytes[i] = (char)(7 * i);
	program_checksum(whole, bytes, LENGTH);
	assert_int_equal(strlen(whole), DIGEST_HEX - 1);
	for (size_t bit = 0; bit < 8 * LENGTH; bit++) {
		bytes[bit / 8] ^= (char)(1 << bit % 8);
		program_checksum(other, bytes, LENGTH);
		assert_string_not_equal(other, whole);
		bytes[bit / 8] ^= (char)(1 << bit % 8);
	}
	program_checksum(other, bytes, LENGTH);
	assert_string_equal(other, whole);
	program_checksum(other, bytes, LENGTH - 1);
	assert_string_not_equal(other, whole);
	program_checksum(other, bytes, LENGTH + 1); /* a zero more */
	assert_string_not_equal(other, whole);
}

static void a_process_knows_the_checksum_of_its_file(void **state)
{
	char own[DIGEST_HEX], whole[DIGEST_HEX];
	struct buf file = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(file_read(&file, "/proc/self/exe", SIZE_MAX, &err), 0);
	program_checksum(whole, file.data, file.length);
	program_own_checksum(own);
	assert_string_equal(own, whole);
	buf_release(&file);
}

static void a_program_says_what_it_needs(void **state)
{
	char own[DIGEST_HEX], same[DIGEST_HEX], *loader;
	struct buf file = { 0 };
	struct error err;
	unsigned here = 0;

	(void)state;
	assert_int_equal(file_read(&file, "/proc/self/exe", SIZE_MAX, &err), 0);
	loader = program_loader(&file);
	assert_true(loader && file_exists(loader));
	sscanf(gnu_get_libc_version(), "2.%u", &here);
	assert_in_range(program_glibc(&file), 17, here);
	program_build_id(own);
	program_build_id_of(same, "/proc/self/exe");
	assert_string_equal(own, same);
	program_build_id_of(same, "/etc/passwd");
	assert_string_equal(same, "");
	free(loader);
	buf_release(&file);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_changed_bit_and_length_changes_the_checksum),
		cmocka_unit_test(a_process_knows_the_checksum_of_its_file),
		cmocka_unit_test(a_program_says_what_it_needs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
