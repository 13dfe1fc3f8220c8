/* A spool keeps its bytes, on disk if it can and in memory if it cannot. */
/* tags: quick */
#include "tests/support/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/state_spool.h"

enum { PART = 300001 };

static void add_parts(struct state_spool *spool, size_t count)
{
	unsigned char *part = xmalloc(PART);
	struct error err;

	while (count-- > 0) {
		for (size_t i = 0; i < PART; i++)
			part[i] = (unsigned char)((spool->length + i) % 251);
		assert_int_equal(state_spool_add(spool, part, PART, &err), 0);
	}
	free(part);
}

static void assert_parts(const struct state_spool *spool, size_t count)
{
	struct buf piece = { 0 };
	struct error err;
	size_t wrong = 0;

	assert_int_equal(spool->length, count * PART);
	assert_int_equal(lseek(spool->fd, 0, SEEK_END), count * PART);
	for (size_t at = 0; at < spool->length; at += piece.length) {
		assert_int_equal(state_spool_read(spool, at, &piece, &err), 0);
		assert_in_range(piece.length, 1, STATE_SPOOL_PIECE);
		for (size_t i = 0; i < piece.length; i++)
			wrong += (unsigned char)piece.data[i] != (at + i) % 251;
	}
	assert_int_equal(wrong, 0);
	buf_release(&piece);
}

static void a_large_spool_moves_to_disk_and_back_if_writes_fail(void **state)
{
	char cache[] = "/tmp/dstrain-spool-test-XXXXXX", *path;
	struct state_spool spool = { 0 };
	int read_only;

	(void)state;
	setenv("XDG_CACHE_HOME", mkdtemp(cache), 1);
	add_parts(&spool, 2);
	assert_false(spool.on_disk);
	add_parts(&spool, 6);
	assert_true(spool.on_disk);
	assert_parts(&spool, 8);

	path = xasprintf("/proc/self/fd/%d", spool.fd);
	read_only = open(path, O_RDONLY);
	assert_int_equal(dup2(read_only, spool.fd), spool.fd);
	close(read_only);
	free(path);
	add_parts(&spool, 2);
	assert_false(spool.on_disk);
	assert_parts(&spool, 10);
	state_spool_release(&spool);

	path = xasprintf("%s/dstrain", cache);
	assert_int_equal(rmdir(path), 0); /* no file is left behind */
	assert_int_equal(rmdir(cache), 0);
	free(path);
}

static void without_a_cache_directory_it_stays_in_memory(void **state)
{
	struct state_spool spool = { 0 };

	(void)state;
	setenv("XDG_CACHE_HOME", "/dev/null", 1);
	add_parts(&spool, 8);
	assert_false(spool.on_disk);
	assert_parts(&spool, 8);
	state_spool_release(&spool);
}

static void a_spool_whose_file_was_truncated_is_an_error(void **state)
{
	struct state_spool spool = { 0 };
	struct buf piece = { 0 };
	struct error err;
	int sink = open("/dev/null", O_WRONLY);

	(void)state;
	setenv("XDG_CACHE_HOME", "/dev/null", 1);
	add_parts(&spool, 1);
	assert_int_equal(ftruncate(spool.fd, PART / 2), 0);
	assert_int_equal(state_spool_read(&spool, PART / 2, &piece, &err), -1);
	assert_string_equal(err.text,
			    "cannot read a temporary checkpoint file: Input/output error");
	assert_int_equal(state_spool_copy(&spool, sink), -1);
	assert_int_equal(errno, EIO);
	close(sink);
	buf_release(&piece);
	state_spool_release(&spool);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_large_spool_moves_to_disk_and_back_if_writes_fail),
		cmocka_unit_test(without_a_cache_directory_it_stays_in_memory),
		cmocka_unit_test(a_spool_whose_file_was_truncated_is_an_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
