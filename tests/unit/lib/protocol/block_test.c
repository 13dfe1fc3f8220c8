/* The stream format of uploads. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/protocol/block.h"
#include "lib/system/digest.h"

static char bytes[BLOCK_BYTES];

/* Returns the stored length. */
static size_t round_trip(struct block_packer *packer)
{
	static char back[BLOCK_BYTES];
	struct block block = { 3, UINT64_C(5) << 32, BLOCK_BYTES, .payload = bytes };
	struct block_reader reader = { 0 };
	struct error err;

	block_put(&reader.in, packer, &block);
	block = (struct block){ 0 };
	assert_int_equal(block_peek(&reader, &block, &err), 1);
	assert_true(block.file == 3 && block.offset == UINT64_C(5) << 32);
	assert_int_equal(block_unpack(back, &block, &err), 0);
	assert_memory_equal(back, bytes, BLOCK_BYTES);
	block_reader_release(&reader);
	return block.stored;
}

static void blocks_are_compressed_only_where_that_pays(void **state)
{
	struct block_packer packer = { 0 };
	struct error err;

	(void)state;
	memset(bytes, 'a', sizeof(bytes));
	assert_true(round_trip(&packer) < BLOCK_BYTES / 10);
	packer.debt_s = 1; /* the link has been faster than the CPU */
	assert_int_equal(round_trip(&packer), BLOCK_BYTES);
	block_packer_waited(&packer, 100);
	assert_true(round_trip(&packer) < BLOCK_BYTES / 10);
	block_packer_waited(&packer, 100);
	assert_int_equal(random_bytes(bytes, sizeof(bytes), &err), 0);
	assert_int_equal(round_trip(&packer), BLOCK_BYTES);
}

static void a_banner_is_skipped_and_later_garbage_refused(void **state)
{
	struct buf stream = { 0 };
	struct block_reader reader = { 0 };
	struct block block;
	struct error err;

	(void)state;
	buf_addf(&stream, "Welcome to a host with a long message of the day\n");
	block_put_message(&stream, json_object_new());
	for (size_t i = 0; i < stream.length; i++) {
		buf_add(&reader.in, stream.data + i, 1);
		assert_int_equal(block_peek(&reader, &block, &err), i + 1 == stream.length);
	}
	assert_memory_equal(block.payload, "{}", 2);
	block_drop(&reader, &block);
	buf_add(&reader.in, stream.data, stream.length);
	assert_int_equal(block_peek(&reader, &block, &err), -1);
	block = (struct block){ .length = 100, .stored = 20, .payload = stream.data };
	assert_int_equal(block_unpack(bytes, &block, &err), -1);
	block_reader_release(&reader);
	buf_release(&stream);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(blocks_are_compressed_only_where_that_pays),
		cmocka_unit_test(a_banner_is_skipped_and_later_garbage_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
