/* Files of a checkpoint to restore. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/safetensors_stream.h"
#include "lib/protocol/control.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/coll/coll.h"
#include "runtime/device/cpu.h"
#include "runtime/job/trainee.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"
#include "runtime/transport/transport.h"

enum kind { MODEL, OPTIMIZER, OWN, DEBTS, ARRAY_FILES };

/* A file of arrays. */
struct file {
	const struct checkpoint_parts *parts;
	enum kind kind;
	bool skipped; /* it holds the state of another strategy or compressor */
	struct safetensors_stream stream;
};

struct checkpoint_reader {
	const struct checkpoint_parts *parts;
	struct net *net;
	const struct group *world;
	struct file files[ARRAY_FILES];
	struct buf common, state; /* of trainee_ops.save: on rank 0; of this rank */
	struct buf own;	  /* of a trainee with such state, which is restored before these arrays */
	struct buf debts; /* that this rank has kept, for any rank */
	bool failed;
	struct error problem; /* the first one */
};

/* Group id of pairs of ranks, which is too large to share counters in memory. */
enum { PAIR = 1 << 12 };

static const char *const names[ARRAY_FILES] = {
	[MODEL] = "model.safetensors",
	[OPTIMIZER] = "optimizer.safetensors",
	[OWN] = "rank-N.safetensors",
	[DEBTS] = "debts.safetensors",
};

/* Finds the arrays of `wanted`, which need equal sizes: either all are required, or missing ones
 * are skipped. */
static int find_places(const struct checkpoint_arrays *wanted, bool all,
		       const struct safetensors *read, float **to, struct error *err)
{
	for (size_t i = 0; i < wanted->count; i++) {
		const struct safetensor *place = &wanted->entries[i];
		const struct safetensor *from = safetensors_find(read, place->name);

		if (!from && !all)
			continue;
		if (!from || from->count != place->count)
			return error_set(err,
					 "no array '%s' of %zu numbers; was the recipe changed?",
					 place->name, place->count);
		/* The arrays were made from writable pointers. */
		to[from - read->entries] = (float *)(uintptr_t)place->x;
	}
	return 0;
}

static bool has_all(const struct safetensors *read, const struct checkpoint_arrays *wanted)
{
	for (size_t i = 0; i < wanted->count; i++) {
		const struct safetensor *from = safetensors_find(read, wanted->entries[i].name);

		if (!from || from->count != wanted->entries[i].count)
			return false;
	}
	return true;
}

static int reader_place(void *arg, const struct safetensors *read, float **to, struct error *err)
{
	struct file *file = arg;
	const struct checkpoint_parts *parts = file->parts;
	struct checkpoint_arrays wanted = { 0 };
	int status;

	if (file->kind == MODEL)
		return weights_place(parts->trainee->weight, parts->trainee->model, read, to, err);
	if (file->kind == OPTIMIZER)
		checkpoint_arrays_slots(&wanted, parts);
	else
		checkpoint_arrays_own(&wanted, parts);
	file->skipped = file->kind == OWN && !has_all(read, &wanted);
	status = file->skipped ? 0 : find_places(&wanted, file->kind != DEBTS, read, to, err);
	checkpoint_arrays_release(&wanted);
	return status;
}

struct checkpoint_reader *checkpoint_reader_new(const struct checkpoint_parts *parts,
						struct net *net, const struct group *world)
{
	struct checkpoint_reader *reader = xcalloc(1, sizeof(*reader));

	reader->parts = parts;
	reader->net = net;
	reader->world = world;
	for (enum kind kind = 0; kind < ARRAY_FILES; kind++)
		reader->files[kind] = (struct file){ .parts = parts, .kind = kind };
	return reader;
}

static void reader_fail(struct checkpoint_reader *reader, enum kind kind)
{
	reader->failed = true;
	error_prefix(&reader->problem, "checkpoint file '%s'%s", names[kind],
		     kind == MODEL ? " (was the recipe changed?)" : "");
}

static void reader_add(struct checkpoint_reader *reader, enum kind kind, size_t size,
		       const void *bytes, size_t length)
{
	struct file *file = &reader->files[kind];
	struct safetensors_stream *stream = &file->stream;

	stream->size = size;
	stream->place = reader_place;
	stream->arg = file;
	if (!reader->failed && safetensors_stream_add(stream, bytes, length, &reader->problem) < 0)
		reader_fail(reader, kind);
}

void checkpoint_reader_take(struct checkpoint_reader *reader, const struct control_chunk *chunk)
{
	enum kind kind = MODEL;

	if (strcmp(chunk->name, "script.pt") == 0) {
		buf_add(&reader->common, chunk->bytes, chunk->length);
		return;
	}
	if (strstr(chunk->name, ".pt")) {
		buf_add(&reader->state, chunk->bytes, chunk->length);
		return;
	}
	while (kind < ARRAY_FILES && strcmp(chunk->name, names[kind]) != 0)
		kind++;
	if (kind == ARRAY_FILES)
		kind = OWN;
	if (kind == OWN && reader->parts->trainee->ops->restore)
		buf_add(&reader->own, chunk->bytes, chunk->length);
	else
		reader_add(reader, kind, chunk->size, chunk->bytes, chunk->length);
}

/* All members of the group get the bytes of one. */
static int share_bytes(struct buf *bytes, struct net *net, const struct group *group, int root,
		       struct error *err)
{
	uint64_t length = bytes->length;

	if (coll_broadcast(net, group, root, &length, sizeof(length), err) < 0)
		return -1;
	if (group->index != root) {
		buf_release(bytes);
		buf_reserve(bytes, length);
		bytes->length = length;
	}
	return length ? coll_broadcast(net, group, root, bytes->data, length, err) : 0;
}

/* Rank `from` has the common state of a trainee that reads its own. */
static int share_common(struct checkpoint_reader *reader, int from, struct error *err)
{
	struct trainee *trainee = reader->parts->trainee;
	struct buf *state = &reader->common;
	int status;

	if (!trainee->ops->restore)
		return 0;
	status = share_bytes(state, reader->net, reader->world, group_index(reader->world, from),
			     err);
	if (status == 0 && state->length)
		status = trainee->ops->restore(trainee, state, err);
	buf_release(state);
	return status;
}

/* True if the checkpoint has weights and optimizer state for each rank. */
static int have_own(const struct checkpoint_reader *reader, bool *out, struct error *err)
{
	const struct file *own = &reader->files[OWN];
	uint8_t have = own->stream.begun && !own->skipped;

	*out = false;
	if (reader->parts->replicated || reader->parts->trainee->ops->restore)
		return 0;
	if (coll_broadcast(reader->net, reader->world, group_index(reader->world, 0), &have,
			   sizeof(have), err) < 0)
		return -1;
	if (have && own->skipped)
		return error_set(err,
				 "the checkpoint lacks the state of this rank for the recipe's "
				 "sync strategy; resume with the original strategy");
	*out = have;
	return 0;
}

/* All ranks get the optimizer state of rank `from`, and if they want them, its weights. */
static int share_arrays(const struct checkpoint_reader *reader, int from, bool weights,
			struct error *err)
{
	const struct trainee *trainee = reader->parts->trainee;
	size_t bytes = model_count(trainee->model) * sizeof(float);
	size_t slots = trainee_slots(trainee);
	int root = group_index(reader->world, from);
	const char *name;

	if (weights &&
	    coll_broadcast(reader->net, reader->world, root, trainee->weight, bytes, err) < 0)
		return -1;
	for (size_t i = 0; i < slots; i++)
		if (coll_broadcast(reader->net, reader->world, root,
				   trainee->ops->slot(trainee, i, &name), bytes, err) < 0)
			return -1;
	return 0;
}

static int reader_check(struct checkpoint_reader *reader, struct error *err)
{
	for (enum kind kind = 0; kind < ARRAY_FILES && !reader->failed; kind++) {
		const struct safetensors_stream *stream = &reader->files[kind].stream;

		if (stream->size && safetensors_stream_end(stream, &reader->problem) < 0)
			reader_fail(reader, kind);
	}
	if (!reader->failed)
		return 0;
	*err = reader->problem;
	return -1;
}

int checkpoint_reader_end(struct checkpoint_reader *reader, struct error *err)
{
	struct trainee *trainee = reader->parts->trainee;
	bool own;

	if (reader_check(reader, err) < 0 || have_own(reader, &own, err) < 0 ||
	    (!own && share_arrays(reader, 0, true, err) < 0) || share_common(reader, 0, err) < 0 ||
	    (reader->state.length && trainee->ops->restore(trainee, &reader->state, err) < 0))
		return -1;
	if (reader->own.length)
		reader_add(reader, OWN, reader->own.length, reader->own.data, reader->own.length);
	if (reader->files[OWN].skipped && net_rank(reader->net) == 0)
		log_info("the checkpoint has no per-rank state for this sync strategy and "
			 "compressor; all ranks start from its averaged weights");
	return reader_check(reader, err);
}

static void recall(void *arg, const struct control_chunk *file)
{
	struct checkpoint_reader *reader = arg;

	if (strcmp(file->name, names[DEBTS]) == 0)
		buf_add(&reader->debts, file->bytes, file->length);
	else
		checkpoint_reader_take(reader, file);
}

/* Sets the weights of all ranks to the mean of those that were kept. */
static int average_kept(const struct checkpoint_reader *reader,
			const struct view_heritage *heritage, struct error *err)
{
	struct trainee *trainee = reader->parts->trainee;
	size_t count = model_count(trainee->model), kept = 0;

	for (uint32_t i = 0; i < heritage->count; i++)
		kept += heritage->ranks[i] != VIEW_NONE;
	if (heritage->ranks[net_rank(reader->net)] == VIEW_NONE)
		memset(trainee->weight, 0, count * sizeof(float));
	if (coll_allreduce(reader->net, reader->world, COLL_AUTO, trainee->weight, count, err) < 0)
		return -1;
	cpu_scale(trainee->weight, 1 / (float)kept, count);
	return 0;
}

/* Each rank gets the debts of the one that had its number. */
static int hand_over_debts(struct checkpoint_reader *reader, const struct view_heritage *heritage,
			   struct error *err)
{
	uint32_t own = (uint32_t)net_rank(reader->net);
	struct buf mine = { 0 };
	int status = 0;

	for (uint32_t from = 0; from < heritage->count && status == 0; from++) {
		uint32_t to = heritage->ranks[from];
		int pair[] = { (int)from, (int)to };
		struct group group = { .ranks = pair, .count = 2, .index = to == own, .id = PAIR };

		if (to >= heritage->count || (own != from && own != to))
			continue;
		if (from == to)
			buf_add(&mine, reader->debts.data, reader->debts.length);
		else
			status = share_bytes(own == from ? &reader->debts : &mine, reader->net,
					     &group, 0, err);
	}
	if (status == 0 && mine.length)
		reader_add(reader, DEBTS, mine.length, mine.data, mine.length);
	buf_release(&mine);
	return status;
}

int checkpoint_reader_inherit(struct checkpoint_reader *reader,
			      const struct checkpoint_memory *memory,
			      const struct view_heritage *heritage, struct error *err)
{
	bool all = true;

	if (heritage->ranks[net_rank(reader->net)] != VIEW_NONE &&
	    checkpoint_memory_read(memory, recall, reader, err) < 0)
		return -1;
	if (reader_check(reader, err) < 0)
		return -1;
	for (uint32_t i = 0; i < heritage->count; i++)
		all &= heritage->ranks[i] != VIEW_NONE;
	if (heritage->mean && average_kept(reader, heritage, err) < 0)
		return -1;
	if ((heritage->mean || !all) &&
	    share_arrays(reader, (int)heritage->donor, !heritage->mean, err) < 0)
		return -1;
	if (share_common(reader, (int)heritage->donor, err) < 0 ||
	    (heritage->common && hand_over_debts(reader, heritage, err) < 0))
		return -1;
	return reader_check(reader, err);
}

void checkpoint_reader_free(struct checkpoint_reader *reader)
{
	if (!reader)
		return;
	for (enum kind kind = 0; kind < ARRAY_FILES; kind++)
		safetensors_stream_release(&reader->files[kind].stream);
	buf_release(&reader->common);
	buf_release(&reader->state);
	buf_release(&reader->own);
	buf_release(&reader->debts);
	free(reader);
}
