/* Files of a checkpoint to restore. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/excerpt.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/private.h"
#include "lib/checkpoint/safetensors_stream.h"
#include "lib/checkpoint/state_spool.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/control.h"
#include "lib/system/digest.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/checkpoint/checkpoint_layout.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/coll/coll.h"
#include "runtime/device/cpu.h"
#include "runtime/job/backend.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"
#include "runtime/sync/core/sync.h"
#include "runtime/transport/transport.h"

enum kind { MODEL, OPTIMIZER, SHARED, OWN, RESIDUALS, PRIVATE, ARRAY_FILES };

/* A file of arrays. */
struct file {
	const struct checkpoint_parts *parts;
	enum kind kind;
	bool skipped; /* it holds the state of another strategy, compressor or layout */
	bool relaid;  /* some of its arrays belong to another layout */
	struct checkpoint_arrays selected; /* if only an excerpt arrives */
	struct safetensors_stream stream;
	char digest[DIGEST_HEX]; /* "" unless it is in the store */
};

struct checkpoint_reader {
	const struct checkpoint_parts *parts;
	struct net *net;
	const struct group *world;
	struct file files[ARRAY_FILES];
	struct state_spool common, state; /* of backend_ops.save: on rank 0; of this rank */
	struct state_spool
		own; /* of a backend with such state, which is restored before these arrays */
	struct buf residuals; /* that this rank has kept, for any rank */
	bool failed;
	struct error problem; /* the first one */
};

/* Group id of pairs of ranks, which is too large to share counters in memory. */
enum { PAIR = 1 << 12 };

enum { BROADCAST_BYTES = 16 * STATE_SPOOL_PIECE };

static const double DIGEST_S = 4e-9; /* per byte, on a slow CPU */

static const char *const names[ARRAY_FILES] = {
	[MODEL] = CHECKPOINT_MODEL,
	[OPTIMIZER] = CHECKPOINT_OPTIMIZER,
	[SHARED] = CHECKPOINT_SHARED,
	[OWN] = "rank-N.safetensors",
	[RESIDUALS] = CHECKPOINT_RESIDUAL_FILE,
	[PRIVATE] = "private-HOST-SLOT.safetensors",
};

/* A strategy's arrays depend on each other, except for the step size of compressed gossip. */
static bool resets_alone(const char *name)
{
	return strncmp(name, "sync.", strlen("sync.")) != 0 || strcmp(name, "sync.gamma") == 0;
}

static void check_own(struct file *file, const struct checkpoint_arrays *wanted,
		      const struct safetensors *read)
{
	for (size_t i = 0; i < wanted->count; i++) {
		const char *name = wanted->entries[i].name;
		bool relaid;

		if (checkpoint_arrays_found(wanted, name, read) ||
		    strchr(name, '@')) /* only a duplicate */
			continue;
		relaid = checkpoint_layout_differs(file->parts, read, name);
		file->relaid |= relaid;
		file->skipped |= !relaid || !resets_alone(name);
	}
}

static int check_residuals(const struct checkpoint_arrays *wanted, const struct safetensors *read,
			   struct error *err)
{
	for (size_t i = 0; i < wanted->count; i++) {
		const char *name = wanted->entries[i].name;

		if (safetensors_find(read, name) && !checkpoint_arrays_found(wanted, name, read))
			return error_set(err,
					 "array '%s' has the wrong size; check that the recipe "
					 "matches the checkpoint",
					 name);
	}
	return 0;
}

static int check_model(const struct backend *backend, const struct safetensors *read,
		       struct error *err)
{
	size_t count;
	const struct tensor *tensors = model_tensors(backend_undivided(backend), &count);

	return weights_check(tensors, count, read, err);
}

static int place_wanted(struct file *file, const struct checkpoint_arrays *wanted,
			const struct safetensors *read, float **to, struct error *err)
{
	bool optional = file->kind == SHARED || file->kind == OWN;

	if (optional)
		check_own(file, wanted, read);
	if ((file->kind == MODEL && check_model(file->parts->backend, read, err) < 0) ||
	    (file->kind == RESIDUALS && check_residuals(wanted, read, err) < 0))
		return -1;
	if (file->skipped)
		return 0;
	return checkpoint_arrays_place(wanted, !optional && file->kind != RESIDUALS, read, to, err);
}

static int reader_place(void *arg, const struct safetensors *read, float **to, struct error *err)
{
	struct file *file = arg;
	const struct checkpoint_parts *parts = file->parts;
	SCOPED(checkpoint_arrays_release) struct checkpoint_arrays wanted = { 0 };

	if (file->stream.selection)
		return place_wanted(file, &file->selected, read, to, err);
	if (file->kind == MODEL)
		return weights_place(parts->backend->weight, parts->backend->model, read, to, err);
	if (file->kind == OPTIMIZER && parts->confidential)
		return 0;
	if (file->kind == OPTIMIZER)
		checkpoint_arrays_slots(&wanted, parts->backend, parts->backend->model);
	else if (file->kind == SHARED)
		checkpoint_arrays_shared(&wanted, parts);
	else if (file->kind == PRIVATE)
		wanted = checkpoint_arrays_local(parts->backend, true).arrays;
	else
		checkpoint_arrays_own(&wanted, parts);
	return place_wanted(file, &wanted, read, to, err);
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

/* Expects an excerpt of the file, and asks for it under `key` unless that is NULL. */
static void select_file(struct file *file, struct json *json, const char *key,
			void list(struct checkpoint_arrays *, const struct checkpoint_parts *))
{
	list(&file->selected, file->parts);
	file->stream.selection = &file->selected.selection;
	if (key)
		json_add(json, key, selection_to_json(file->stream.selection));
}

static void select_divided(struct checkpoint_reader *reader, struct json *json, bool first)
{
	if (first)
		select_file(&reader->files[MODEL], json, "model", checkpoint_layout_model);
	if (first || reader->parts->backend->layout.sharded)
		select_file(&reader->files[OPTIMIZER], json, "optimizer", checkpoint_layout_slots);
	select_file(&reader->files[OWN], json, "own", checkpoint_layout_own);
	select_file(&reader->files[RESIDUALS], json, NULL, checkpoint_layout_own);
}

char *checkpoint_reader_select(struct checkpoint_reader *reader)
{
	bool first = net_rank(reader->net) == 0;
	SCOPED_JSON struct json *json = json_object_new();
	struct state_array shared[STATE_ARRAYS];
	struct buf text = { 0 };

	if (first && sync_shared_state(reader->parts->sync, shared))
		select_file(&reader->files[SHARED], json, "shared", checkpoint_layout_shared);
	if (checkpoint_is_divided(reader->parts))
		select_divided(reader, json, first);
	if (!json_size(json))
		return NULL;
	json_print(json, 0, &text);
	return buf_take(&text);
}

static void reader_fail(struct checkpoint_reader *reader, enum kind kind)
{
	reader->failed = true;
	error_prefix(&reader->problem, "checkpoint file '%s'%s", names[kind],
		     kind == MODEL ? " (check that the recipe matches the checkpoint)" : "");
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

static void reader_spool(struct checkpoint_reader *reader, struct state_spool *spool,
			 const struct control_chunk *chunk)
{
	if (!reader->failed &&
	    state_spool_add(spool, chunk->bytes, chunk->length, &reader->problem) < 0)
		reader->failed = true;
}

static void reader_add_own(struct checkpoint_reader *reader)
{
	const struct state_spool *own = &reader->own;
	SCOPED_BUF struct buf piece = { 0 };

	for (size_t at = 0; at < own->length && !reader->failed; at += piece.length) {
		reader->failed = state_spool_read(own, at, &piece, &reader->problem) < 0;
		reader_add(reader, OWN, own->length, piece.data, piece.length);
	}
}

void checkpoint_reader_take(struct checkpoint_reader *reader, const struct control_chunk *chunk)
{
	enum kind kind = MODEL;

	while (kind < ARRAY_FILES && strcmp(chunk->name, names[kind]) != 0)
		kind++;
	if (kind == ARRAY_FILES)
		kind = OWN;
	if (private_is_file(chunk->name))
		reader_add(reader, PRIVATE, chunk->size, chunk->bytes, chunk->length);
	else if (strcmp(chunk->name, CHECKPOINT_SCRIPT) == 0)
		reader_spool(reader, &reader->common, chunk);
	else if (strstr(chunk->name, ".pt"))
		reader_spool(reader, &reader->state, chunk);
	else if (chunk->is_stored)
		memcpy(reader->files[kind].digest, chunk->bytes, DIGEST_HEX);
	else if (kind == OWN && reader->parts->backend->ops->restore)
		reader_spool(reader, &reader->own, chunk);
	else
		reader_add(reader, kind, chunk->size, chunk->bytes, chunk->length);
}

static struct excerpt *open_stored(const struct file *file, struct error *err)
{
	const struct selection *selection = file->stream.selection;
	SCOPED_JSON struct json *json = selection ? selection_to_json(selection) : NULL;
	SCOPED_FREE char *path = backup_store_object(file->parts->store, file->digest);
	char digest[DIGEST_HEX];

	if (digest_file(digest, path, err) < 0)
		return NULL;
	if (strcmp(digest, file->digest) == 0)
		return excerpt_open(path, json, err);
	unlink(path);
	error_set(err, "removed the damaged checkpoint file '%s'; resume again", path);
	return NULL;
}

static int read_stored(struct checkpoint_reader *reader, enum kind kind, struct error *err)
{
	struct excerpt *excerpt = open_stored(&reader->files[kind], err);
	SCOPED_BUF struct buf piece = { 0 };
	int status = -1;

	while (excerpt && (status = excerpt_read(excerpt, CONTROL_CHUNK, &piece, err)) == 0 &&
	       piece.length) {
		reader_add(reader, kind, excerpt_file_size(excerpt), piece.data, piece.length);
		piece.length = 0;
	}
	excerpt_free(excerpt);
	return status;
}

/* All ranks get the spool of one. Each broadcast takes round trips, so it carries several pieces.
 */
static int share_spool(struct state_spool *spool, struct net *net, const struct group *world,
		       int root, struct error *err)
{
	SCOPED_BUF struct buf piece = { 0 };
	SCOPED_BUF struct buf pieces = { 0 };
	uint64_t length = spool->length;

	if (coll_broadcast(net, world, root, &length, sizeof(length), err) < 0)
		return -1;
	if (world->index != root)
		state_spool_release(spool);
	for (size_t at = 0; at < length; at += BROADCAST_BYTES) {
		size_t bytes = numbers_min(length - at, BROADCAST_BYTES);

		pieces.length = 0;
		buf_reserve(&pieces, bytes);
		while (world->index == root && pieces.length < bytes) {
			if (state_spool_read(spool, at + pieces.length, &piece, err) < 0)
				return -1;
			buf_add(&pieces, piece.data, piece.length);
		}
		if (coll_broadcast(net, world, root, pieces.data, bytes, err) < 0)
			return -1;
		if (world->index != root && state_spool_add(spool, pieces.data, bytes, err) < 0)
			return -1;
	}
	return 0;
}

/* Rank `from` has the common state of a backend that reads its own. */
static int share_common(struct checkpoint_reader *reader, int from, struct error *err)
{
	struct backend *backend = reader->parts->backend;
	struct state_spool *state = &reader->common;
	int status;

	if (!backend->ops->restore)
		return 0;
	status = share_spool(state, reader->net, reader->world, group_index(reader->world, from),
			     err);
	if (status == 0 && state->length)
		status = backend->ops->restore(backend, state, err);
	state_spool_release(state);
	return status;
}

/* True if the checkpoint has weights and optimizer state for each rank. */
static int have_own(const struct checkpoint_reader *reader, bool *out, struct error *err)
{
	const struct file *own = &reader->files[OWN];
	uint8_t have = own->stream.begun && !own->skipped;

	*out = false;
	if (reader->parts->replicated || reader->parts->confidential ||
	    reader->parts->backend->ops->restore)
		return 0;
	if (coll_broadcast(reader->net, reader->world, group_index(reader->world, 0), &have,
			   sizeof(have), err) < 0)
		return -1;
	if (have && own->skipped)
		return error_set(err,
				 "the checkpoint does not contain the per-rank state that this "
				 "sync.strategy needs; resume with the original strategy");
	*out = have;
	return 0;
}

/* At the start, the ranks usually have equal arrays already. Slow links are worth a comparison. */
static int share_array(const struct checkpoint_reader *reader, int root, float *x, size_t bytes,
		       struct error *err)
{
	const struct coll_cost *cost = reader->world->cost;
	bool equal = false;

	if (cost && cost->beta_s > DIGEST_S && cost->beta_s * (double)bytes > cost->alpha_s &&
	    coll_equal(reader->net, reader->world, x, bytes, &equal, err) < 0)
		return -1;
	return equal ? 0 : coll_broadcast(reader->net, reader->world, root, x, bytes, err);
}

/* All ranks get the optimizer state and the strategy's shared arrays of rank `from`, and if they
 * want them, its weights. */
static int share_arrays(const struct checkpoint_reader *reader, int from, bool weights,
			struct error *err)
{
	const struct backend *backend = reader->parts->backend;
	size_t bytes = model_count(backend->model) * sizeof(float);
	size_t slots = backend->layout.sharded ? 0 : backend_slots(backend);
	struct state_array shared[STATE_ARRAYS];
	size_t count = sync_shared_state(reader->parts->sync, shared);
	int root = group_index(reader->world, from);

	for (size_t i = 0; i < count; i++)
		if (share_array(reader, root, shared[i].x, shared[i].count * sizeof(float), err) <
		    0)
			return -1;
	if (weights && share_array(reader, root, backend->weight, bytes, err) < 0)
		return -1;
	for (size_t i = 0; i < slots; i++)
		if (share_array(reader, root, backend_slot(backend, i), bytes, err) < 0)
			return -1;
	return 0;
}

/* The optimizer state is still zero. New adapters may be rounded differently on another CPU. */
static int share_start(const struct checkpoint_reader *reader, struct error *err)
{
	const struct backend *backend = reader->parts->backend;
	size_t bytes = model_count(backend->model) * sizeof(float);
	bool equal = reader->world->count == 1;

	if (!reader->parts->pretrained)
		return share_arrays(reader, 0, true, err);
	if (!equal &&
	    coll_equal(reader->net, reader->world, backend->weight, bytes, &equal, err) < 0)
		return -1;
	return equal ? 0
		     : coll_broadcast(reader->net, reader->world, group_index(reader->world, 0),
				      backend->weight, bytes, err);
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

const char *checkpoint_reader_warning(const struct checkpoint_reader *reader)
{
	const struct file *own = &reader->files[OWN], *shared = &reader->files[SHARED];

	if (shared->skipped || (shared->stream.selection && !shared->stream.begun))
		return "the checkpoint has no state for this sync strategy, so that state is reset";
	if (!own->relaid || net_rank(reader->net) != 0)
		return NULL;
	if (own->skipped)
		return "the strategy's per-replica state was saved for another layout, so the "
		       "replicas start from the averaged weights";
	return "the compression scheme's state was saved for another layout, so it is reset, apart "
	       "from the residuals";
}

int checkpoint_reader_end(struct checkpoint_reader *reader, struct error *err)
{
	struct backend *backend = reader->parts->backend;
	bool own;

	for (enum kind kind = 0; kind < ARRAY_FILES; kind++)
		if (reader->files[kind].digest[0] && read_stored(reader, kind, err) < 0)
			return -1;
	if (reader_check(reader, err) < 0 || have_own(reader, &own, err) < 0 ||
	    (!own && share_start(reader, err) < 0) || share_common(reader, 0, err) < 0 ||
	    (reader->state.length && backend->ops->restore(backend, &reader->state, err) < 0))
		return -1;
	reader_add_own(reader);
	if (reader->files[OWN].skipped && net_rank(reader->net) == 0)
		log_info("the checkpoint has no per-rank state for this sync strategy and "
			 "compression scheme, so all ranks start from the averaged weights");
	return reader_check(reader, err);
}

static void recall(void *arg, const struct control_chunk *file)
{
	struct checkpoint_reader *reader = arg;

	if (private_is_file(file->name))
		return;
	if (strcmp(file->name, names[RESIDUALS]) == 0)
		buf_add(&reader->residuals, file->bytes, file->length);
	else
		checkpoint_reader_take(reader, file);
}

/* A rank's private tensors remain valid when its other state is outdated. They replace any that
 * came from a checkpoint. */
static void recall_private(void *arg, const struct control_chunk *file)
{
	struct checkpoint_reader *reader = arg;
	struct safetensors_stream *stream = &reader->files[PRIVATE].stream;

	if (!private_is_file(file->name))
		return;
	safetensors_stream_release(stream);
	checkpoint_reader_take(reader, file);
}

/* Sets the weights of all ranks to the mean of those that were kept. */
static int average_kept(const struct checkpoint_reader *reader,
			const struct view_state_source *state_source, struct error *err)
{
	struct backend *backend = reader->parts->backend;
	size_t count = model_count(backend->model), kept = 0;

	for (uint32_t i = 0; i < state_source->count; i++)
		kept += state_source->ranks[i] != VIEW_NONE;
	if (state_source->ranks[net_rank(reader->net)] == VIEW_NONE)
		memset(backend->weight, 0, count * sizeof(float));
	if (coll_allreduce(reader->net, reader->world, COLL_AUTO, backend->weight, count, err) < 0)
		return -1;
	cpu_scale(backend->weight, 1 / (float)kept, count);
	return 0;
}

/* Each rank gets the residuals of the one that had its number. */
static int hand_over_residuals(struct checkpoint_reader *reader,
			       const struct view_state_source *state_source, struct error *err)
{
	uint32_t own = (uint32_t)net_rank(reader->net);
	SCOPED_BUF struct buf mine = { 0 };

	for (uint32_t from = 0; from < state_source->count; from++) {
		uint32_t to = state_source->ranks[from];
		int pair[] = { (int)from, (int)to };
		struct group group = { .ranks = pair, .count = 2, .index = to == own, .id = PAIR };

		if (to >= state_source->count || (own != from && own != to))
			continue;
		if (from == to)
			buf_add(&mine, reader->residuals.data, reader->residuals.length);
		else if (coll_broadcast_buf(reader->net, &group, 0,
					    own == from ? &reader->residuals : &mine, err) < 0)
			return -1;
	}
	if (mine.length)
		reader_add(reader, RESIDUALS, mine.length, mine.data, mine.length);
	return 0;
}

int checkpoint_reader_inherit(struct checkpoint_reader *reader,
			      const struct checkpoint_memory *memory,
			      const struct view_state_source *state_source, struct error *err)
{
	bool all = true;

	if (state_source->ranks[net_rank(reader->net)] != VIEW_NONE &&
	    checkpoint_memory_read(memory, recall, reader, err) < 0)
		return -1;
	if (reader->parts->backend->ops->list_local && memory->fd &&
	    checkpoint_memory_read(memory, recall_private, reader, err) < 0)
		return -1;
	if (reader_check(reader, err) < 0)
		return -1;
	for (uint32_t i = 0; i < state_source->count; i++)
		all &= state_source->ranks[i] != VIEW_NONE;
	if (state_source->mean && average_kept(reader, state_source, err) < 0)
		return -1;
	if ((state_source->mean || !all) &&
	    share_arrays(reader, (int)state_source->donor, !state_source->mean, err) < 0)
		return -1;
	if (share_common(reader, (int)state_source->donor, err) < 0 ||
	    (state_source->common && hand_over_residuals(reader, state_source, err) < 0))
		return -1;
	return reader_check(reader, err);
}

void checkpoint_reader_free(struct checkpoint_reader *reader)
{
	if (!reader)
		return;
	for (enum kind kind = 0; kind < ARRAY_FILES; kind++) {
		safetensors_stream_release(&reader->files[kind].stream);
		checkpoint_arrays_release(&reader->files[kind].selected);
	}
	state_spool_release(&reader->common);
	state_spool_release(&reader->state);
	state_spool_release(&reader->own);
	buf_release(&reader->residuals);
	free(reader);
}
