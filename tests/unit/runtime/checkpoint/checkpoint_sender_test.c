/* Checkpoints on their way from a rank: complete, and of the step that they name. */
/* tags: threads */
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/protocol/control.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/checkpoint/outbox.h"

enum { COUNT = 2 << 20, READ_BYTES = 1 << 16 };

static void fill(float *x, size_t step)
{
	for (size_t i = 0; i < COUNT; i++)
		x[i] = (float)(i % 1000 + step);
}

/* Adds a file with two arrays, which are the halves of x. */
static void add_halves(struct checkpoint_sender *sender, const float *x)
{
	static const char *const names[] = { "first", "second" };
	struct checkpoint_file file = { .name = xstrdup("model.safetensors") };

	file.arrays.entries = xcalloc(2, sizeof(*file.arrays.entries));
	file.arrays.count = 2;
	for (size_t i = 0; i < 2; i++)
		file.arrays.entries[i] = (struct safetensor){ .name = xstrdup(names[i]),
							      .dim = { COUNT / 2 },
							      .rank = 1,
							      .count = COUNT / 2,
							      .x = x + i * COUNT / 2 };
	safetensors_header(&file.head, file.arrays.entries, 2, NULL);
	checkpoint_sender_add(sender, &file);
}

/* Reads until the checkpoint's end; returns its step. */
static uint64_t hear(int fd, struct control_reader *reader, struct buf *file)
{
	struct control_frame frame;
	struct control_chunk chunk;
	struct error err;
	uint64_t step;
	int status;

	for (;;) {
		while ((status = control_next(reader, &frame, &err)) == 0) {
			ssize_t got = read(fd, buf_reserve(&reader->in, READ_BYTES), READ_BYTES);

			assert_true(got > 0);
			reader->in.length += (size_t)got;
		}
		assert_int_equal(status, 1);
		assert_int_equal(frame.rank, 3);
		if (frame.type == CONTROL_FILES_END) {
			assert_int_equal(control_get_number(&step, &frame, &err), 0);
			return step;
		}
		assert_int_equal(control_get_chunk(&chunk, &frame, &err), 0);
		assert_string_equal(chunk.name, "model.safetensors");
		assert_int_equal(chunk.offset, file->length);
		buf_add(file, chunk.bytes, chunk.length);
		free(chunk.name);
	}
}

static void assert_of_step(const struct buf *bytes, size_t step)
{
	float *wanted = xcalloc(COUNT, sizeof(*wanted)), *x = xcalloc(COUNT, sizeof(*x));
	struct safetensors file;
	struct error err;

	fill(wanted, step);
	assert_int_equal(safetensors_read(&file, bytes->data, bytes->length, &err), 0);
	safetensor_floats(safetensors_find(&file, "first"), x);
	safetensor_floats(safetensors_find(&file, "second"), x + COUNT / 2);
	assert_memory_equal(x, wanted, COUNT * sizeof(*x));
	safetensors_release(&file);
	free(wanted);
	free(x);
}

static void training_goes_on_while_a_checkpoint_leaves(void **state)
{
	float *x = xcalloc(COUNT, sizeof(*x));
	struct control_reader reader = { 0 };
	struct checkpoint_sender sender = { .rank = 3 };
	struct error err;
	int ends[2];

	(void)state;
	setenv("XDG_CACHE_HOME", "/dev/null", 1); /* spools then stay in memory */
	assert_int_equal(pipe(ends), 0);
	sender.outbox = outbox_new(ends[1], &err);
	assert_non_null(sender.outbox);
	for (size_t step = 1; step <= 4; step++) {
		struct buf file = { 0 };

		sender.spools = step % 2 == 0;
		fill(x, step);
		checkpoint_sender_begin(&sender, step);
		add_halves(&sender, x);
		checkpoint_sender_send(&sender, true);
		assert_true(sender.threaded); /* nobody has read anything yet */
		fill(x, 77);
		assert_int_equal(hear(ends[0], &reader, &file), step);
		assert_of_step(&file, step);
		buf_release(&file);
	}
	checkpoint_sender_end(&sender);
	checkpoint_sender_begin(&sender, 5);
	add_halves(&sender, x);
	checkpoint_sender_end(&sender); /* as if it had failed */
	assert_int_equal(sender.count, 0);
	control_reader_release(&reader);
	free(x);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(training_goes_on_while_a_checkpoint_leaves),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
