/* Checkpoints in pieces from several hosts: the same files as from rank 0 alone, and more from
 * faster links. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/checkpoint/safetensors.h"
#include "lib/protocol/control.h"
#include "lib/rundir/collect.h"
#include "runtime/checkpoint/checkpoint_pieces.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/coll/coll.h"
#include "tests/support/cluster.h"
#include "tests/support/remove_tree.h"

enum { WORLD = 4, ARRAYS = 3, STEPS = 3, READ_BYTES = 1 << 16 };

/* Two files together have room for four pieces. */
static const size_t counts[ARRAYS] = { 1 << 20, 3, (3 << 20) + 1 };

struct save {
	float *x;
	pthread_mutex_t lock; /* of collect */
	struct collect collect;
	uint64_t sent[STEPS][WORLD]; /* bytes */
};

static void add_file(struct checkpoint_sender *sender, const char *name, const float *x)
{
	static const char *const names[ARRAYS] = { "one", "two", "three" };
	struct checkpoint_file file = { .name = xstrdup(name) };

	file.arrays.entries = xcalloc(ARRAYS, sizeof(*file.arrays.entries));
	file.arrays.count = ARRAYS;
	for (size_t i = 0; i < ARRAYS; x += counts[i++])
		file.arrays.entries[i] = (struct safetensor){ .name = xstrdup(names[i]),
							      .dim = { counts[i] },
							      .rank = 1,
							      .count = counts[i],
							      .x = x };
	safetensors_header(&file.head, file.arrays.entries, ARRAYS, NULL);
	/* Headers may differ, as data may. */
	if (sender->rank == 1)
		buf_add(&file.head, "        ", 8);
	checkpoint_sender_add(sender, &file);
}

/* Stores what a rank sends, until the end of its part. */
static void store(struct save *save, int fd, struct control_reader *reader, uint64_t *sent)
{
	struct control_frame frame;
	struct control_chunk chunk;
	struct error err;
	int status;

	for (;;) {
		while ((status = control_next(reader, &frame, &err)) == 0) {
			ssize_t got = read(fd, buf_reserve(&reader->in, READ_BYTES), READ_BYTES);

			assert(got > 0);
			reader->in.length += (size_t)got;
		}
		assert(status == 1);
		if (frame.type == CONTROL_FILES_END)
			return;
		cluster_must(control_get_chunk(&chunk, &frame, &err), &err);
		*sent += chunk.length;
		pthread_mutex_lock(&save->lock);
		cluster_must(collect_chunk(&save->collect, &chunk, &err), &err);
		pthread_mutex_unlock(&save->lock);
		free(chunk.name);
	}
}

/* Checkpoint 1 comes from rank 0 alone, 2 from all, 3 from links of different rates. */
static void send_three(int rank, struct net *net, void *arg)
{
	static const double rates[WORLD] = { 1.4e6, 1e3, 1.2e6, 1.4e6 };
	struct save *save = arg;
	struct checkpoint_sender sender = { .rank = (unsigned)rank };
	struct control_reader reader = { 0 };
	int numbers[WORLD], ends[2];
	struct group world = group_world(numbers, WORLD, rank);
	struct error err;

	assert(pipe(ends) == 0);
	sender.outbox = outbox_new(ends[1], &err);
	assert(sender.outbox);
	sender.pieces = (struct checkpoint_pieces){ .net = net, .world = &world };
	for (size_t step = 1; step <= STEPS; step++) {
		checkpoint_sender_begin(&sender, step);
		sender.pieces.bytes_per_s = step == 3 ? rates[rank] : 1e6;
		if (rank == 0 || step > 1) {
			add_file(&sender, "model.safetensors", save->x);
			add_file(&sender, "optimizer.safetensors", save->x + 5);
		}
		if (step > 1)
			cluster_must(checkpoint_pieces_cut(&sender.pieces, sender.files,
							   sender.count, &err),
				     &err);
		checkpoint_sender_send(&sender, true);
		store(save, ends[0], &reader, &save->sent[step - 1][rank]);
	}
	checkpoint_sender_end(&sender);
	control_reader_release(&reader);
}

static void assert_same(const struct manifest *a, const struct manifest *b)
{
	assert_int_equal(a->file_count, b->file_count);
	for (size_t i = 0; i < a->file_count; i++) {
		assert_string_equal(a->files[i].name, b->files[i].name);
		assert_string_equal(a->files[i].digest, b->files[i].digest);
	}
}

static void the_files_are_those_of_one_sender(void **state)
{
	static const uint64_t part[STEPS][WORLD] = { { 32 }, { 8, 8, 8, 8 }, { 11, 0, 10, 11 } };
	char dir[] = "/tmp/checkpoint_pieces_test.XXXXXX";
	struct save save = { .x = xcalloc(5 << 20, sizeof(float)) };
	struct manifest found[STEPS] = { 0 };
	struct error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	save.collect = (struct collect){ .dir = xstrdup(dir), .keep = STEPS };
	save.collect.likeness.world = WORLD;
	pthread_mutex_init(&save.lock, NULL);
	for (size_t i = 0; i < 5 << 20; i++)
		save.x[i] = (float)i;
	cluster_run("inproc", WORLD, send_three, &save);
	for (size_t step = 1; step <= STEPS; step++) {
		char *path = xasprintf("%s/step-%zu", dir, step);

		for (int rank = 0; rank < WORLD; rank++) {
			assert_int_equal(collect_end(&save.collect, step, 0, &err),
					 rank == WORLD - 1);
			assert_int_equal((save.sent[step - 1][rank] + (1 << 19)) >> 20,
					 part[step - 1][rank]);
		}
		assert_int_equal(manifest_read(&found[step - 1], path, &err), 0);
		assert_same(&found[step - 1], &found[0]);
		free(path);
	}
	for (size_t i = 0; i < STEPS; i++)
		manifest_release(&found[i]);
	collect_release(&save.collect);
	assert_int_equal(remove_tree(dir, &err), 0);
	free(save.x);
}

static void assert_shares(const float *rates, uint64_t mib, const uint64_t *wanted)
{
	uint64_t ends[WORLD], before = 0;

	checkpoint_pieces_share(rates, WORLD, mib << 18, ends);
	for (size_t i = 0; i < WORLD; before = ends[i++])
		assert_int_equal((ends[i] - before) >> 18, wanted[i]);
	assert_int_equal(ends[WORLD - 1], mib << 18);
}

static void links_get_what_they_can_carry(void **state)
{
	(void)state;
	assert_shares((float[]){ 0, 0, 0, 0 }, 400, (uint64_t[]){ 250, 50, 50, 50 });
	assert_shares((float[]){ 0, -1, 0, -1 }, 400, (uint64_t[]){ 300, 0, 100, 0 });
	assert_shares((float[]){ 1, 4, 2, 1 }, 400, (uint64_t[]){ 50, 200, 100, 50 });
	assert_shares((float[]){ 100, 0, -1, 300 }, 600, (uint64_t[]){ 100, 200, 0, 300 });
	/* Too little for all. */
	assert_shares((float[]){ 0, 0, 0, 0 }, 16, (uint64_t[]){ 16, 0, 0, 0 });
	assert_shares((float[]){ 9, 0, 0, 9 }, 16, (uint64_t[]){ 8, 8, 0, 0 });
	assert_shares((float[]){ 1, 100, 0.5, 100 }, 100, (uint64_t[]){ 0, 50, 0, 50 });
	/* The orchestrator is there. */
	assert_shares((float[]){ 0, 1e9F, INFINITY, -1 }, 400, (uint64_t[]){ 0, 0, 400, 0 });
	assert_shares((float[]){ INFINITY, -1, -1, 5 }, 400, (uint64_t[]){ 400, 0, 0, 0 });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_files_are_those_of_one_sender),
		cmocka_unit_test(links_get_what_they_can_carry),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
