/* Members save and restore their columns of a matrix, and nothing else, in few frames. */
#include "tests/support/unit.h"

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/excerpt.h"
#include "lib/checkpoint/safetensors_stream.h"
#include "lib/protocol/control.h"
#include "lib/rundir/collect.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/checkpoint/outbox.h"
#include "tests/support/scratch.h"

enum { ROWS = 3001, COLUMNS = 101, COUNT = ROWS * COLUMNS, READ_BYTES = 1 << 16 };

/* One of two flat slices of a member's columns, as with a sharded optimizer. */
static struct selection_item item_of(size_t rank, size_t members)
{
	struct placement placement = {
		.kind = PLACEMENT_SPLIT, .member = rank / 2, .members = members, .axis = 1
	};
	struct selection_item item = { .whole = COUNT,
				       .ranges = placement_ranges(&placement,
								  (size_t[]){ ROWS, COLUMNS }, 2) };
	size_t all = ROWS * item.ranges.length;

	item.skip = rank % 2 ? all / 2 : 0;
	item.count = rank % 2 ? all - all / 2 : all / 2;
	return item;
}

/* Each element of the matrix equals its index. */
static float *values_of(const struct selection_item *item)
{
	float *x = xcalloc(item->count, sizeof(*x));

	for (size_t i = 0, at = item->skip; i < item->count; i++, at++) {
		size_t index = at / item->ranges.length * COLUMNS + item->ranges.first +
			       at % item->ranges.length;

		x[i] = (float)index;
	}
	return x;
}

static void store(struct collect *collect, int fd, size_t expected_bytes)
{
	struct control_reader reader = { 0 };
	struct control_frame frame;
	struct control_chunk chunk;
	size_t bytes = 0, frames = 0;
	struct error err;

	for (;; frames++) {
		while (control_next(&reader, &frame, &err) == 0) {
			ssize_t got = read(fd, buf_reserve(&reader.in, READ_BYTES), READ_BYTES);

			assert_true(got > 0);
			reader.in.length += (size_t)got;
		}
		if (frame.type == CONTROL_FILES_END)
			break;
		assert_int_equal(control_get_chunk(&chunk, &frame, &err), 0);
		assert_int_equal(collect_chunk(collect, &chunk, &err), 0);
		bytes += chunk.length;
		free(chunk.name);
	}
	assert_int_equal(bytes, expected_bytes);
	assert_in_range(frames, 1, bytes / CONTROL_CHUNK + 3);
	control_reader_release(&reader);
}

static void save(struct collect *collect, size_t rank, struct checkpoint_sender *sender, int fd)
{
	struct checkpoint_file file = { .name = xstrdup("model.safetensors") };
	struct selection_item item = item_of(rank, collect->ranks / 2);
	float *x = values_of(&item);
	struct error err;

	checkpoint_arrays_flat(&file.arrays, "", "w", x, COUNT);
	file.size = safetensors_header(&file.head, file.arrays.entries, 1, NULL);
	file.size += file.head.length;
	item.ranges.first += file.head.length / sizeof(float);
	file.arrays.entries[0].count = item.count;
	selection_add(&file.arrays.selection, "w", &item);
	if (rank)
		buf_release(&file.head);
	checkpoint_sender_begin(sender, 1);
	checkpoint_sender_add(sender, &file);
	checkpoint_sender_send(sender, false);
	store(collect, fd, file.head.length + item.count * sizeof(float));
	assert_int_equal(collect_end(collect, 1, 0, &err), rank + 1 == collect->ranks);
	free(x);
}

static int place(void *arg, const struct safetensors *file, float **to, struct error *err)
{
	(void)err;
	assert_int_equal(file->entries[0].count, COUNT);
	to[2] = arg;
	return 0;
}

/* The first two items do not fit the file. */
static void restore(size_t rank, size_t members)
{
	struct selection_item item = item_of(rank, members), beyond = item;
	float *wanted = values_of(&item), *x = xcalloc(item.count, sizeof(*x));
	struct selection selection = { 0 };
	struct safetensors_stream stream = { .place = place, .arg = x, .selection = &selection };
	struct excerpt *excerpt;
	struct buf bytes = { 0 };
	struct error err;
	struct json *json;

	beyond.ranges.first += COLUMNS;
	selection_add(&selection, "missing", &item);
	selection_add(&selection, "w", &beyond);
	selection_add(&selection, "w", &item);
	json = selection_to_json(&selection);
	excerpt = excerpt_open("step-1/model.safetensors", json, &err);
	assert_non_null(excerpt);
	for (size_t before = 1; before != bytes.length;) {
		before = bytes.length;
		assert_int_equal(excerpt_read(excerpt, 10000, &bytes, &err), 0);
		assert_in_range(bytes.length - before, 0, 10000);
	}
	assert_int_equal(bytes.length - safetensors_header_length(bytes.data, bytes.length),
			 item.count * sizeof(float));
	stream.size = excerpt_file_size(excerpt);
	assert_int_equal(safetensors_stream_add(&stream, bytes.data, bytes.length, &err), 0);
	assert_int_equal(safetensors_stream_end(&stream, &err), 0);
	assert_memory_equal(x, wanted, item.count * sizeof(float));
	safetensors_stream_release(&stream);
	selection_release(&selection);
	excerpt_free(excerpt);
	buf_release(&bytes);
	json_free(json);
	free(wanted);
	free(x);
}

static void each_rank_transfers_only_its_ranges(void **state)
{
	struct collect collect = { .dir = xstrdup("."), .keep = 1, .ranks = 4 };
	struct checkpoint_sender sender = { 0 };
	struct error err;
	int ends[2];

	(void)state;
	assert_int_equal(pipe(ends), 0);
	sender.outbox = outbox_new(ends[1], &err);
	assert_non_null(sender.outbox);
	for (size_t rank = 0; rank < collect.ranks; rank++)
		save(&collect, rank, &sender, ends[0]);
	for (size_t rank = 0; rank < 6; rank++)
		restore(rank, 3);
	collect_release(&collect);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_rank_transfers_only_its_ranges),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
