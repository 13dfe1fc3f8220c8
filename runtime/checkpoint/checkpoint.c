/* A rank's part of a checkpoint: written here, stored by the orchestrator. */
#include "runtime/checkpoint/checkpoint.h"

#include <stdio.h>

#include "lib/base/memory.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/safetensors.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/checkpoint/checkpoint_layout.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_parallel.h"
#include "runtime/sync/core/sync.h"

/* Adds a file of arrays, and empties `arrays`. */
static void add_arrays(struct checkpoint_sender *sender, const char *name,
		       const struct json *schema, struct checkpoint_arrays *arrays)
{
	struct checkpoint_file file = { .name = xstrdup(name), .arrays = *arrays };

	safetensors_header(&file.head, arrays->entries, arrays->count, schema);
	checkpoint_sender_add(sender, &file);
	*arrays = (struct checkpoint_arrays){ 0 };
}

/* Adds a file that the backend writes in a form of its own. */
static int add_state(struct checkpoint_sender *sender, const char *name, struct backend *backend,
		     enum backend_state state, struct error *err)
{
	struct checkpoint_file file = { 0 };

	if (backend->ops->save(backend, state, &file.spool, err) < 0) {
		state_spool_release(&file.spool);
		return -1;
	}
	file.name = xstrdup(name);
	checkpoint_sender_add(sender, &file);
	return 0;
}

/* Ranks with an optimizer of their own save it whole. */
static int add_states(struct checkpoint_sender *sender, const struct checkpoint_parts *parts,
		      struct error *err)
{
	char name[64];

	if (!parts->backend->ops->save)
		return 0;
	if (sender->rank == 0 &&
	    add_state(sender, CHECKPOINT_SCRIPT, parts->backend, BACKEND_COMMON, err) < 0)
		return -1;
	snprintf(name, sizeof(name), "rank-%u.pt", sender->rank);
	return add_state(sender, name, parts->backend,
			 parts->replicated ? BACKEND_OWN : BACKEND_WHOLE, err);
}

/* Adds the files of a rank that holds a whole replica. */
static int add_whole(const struct checkpoint_parts *parts, const float *mean,
		     struct checkpoint_sender *sender, struct error *err)
{
	size_t replica = parts->position.index[AXIS_REPLICA];
	struct checkpoint_arrays arrays = { 0 };
	struct checkpoint_local local;
	char name[64];

	if (replica == 0) {
		checkpoint_arrays_add(&arrays, "", parts->backend->model, mean);
		add_arrays(sender, CHECKPOINT_MODEL, parts->backend->report.schema, &arrays);
		if (!parts->confidential)
			checkpoint_arrays_slots(&arrays, parts->backend, parts->backend->model);
		add_arrays(sender, CHECKPOINT_OPTIMIZER, NULL, &arrays);
	}
	checkpoint_arrays_own(&arrays, parts);
	snprintf(name, sizeof(name), "rank-%zu.safetensors", replica);
	if (arrays.count)
		add_arrays(sender, name, NULL, &arrays);
	if (replica == 0 && parts->store) /* the ranks' files may stay behind */
		checkpoint_arrays_shared(&arrays, parts);
	if (arrays.count)
		add_arrays(sender, CHECKPOINT_SHARED, NULL, &arrays);
	local = checkpoint_arrays_local(parts->backend, false);
	if (local.file)
		add_arrays(sender, local.file, NULL, &local.arrays);
	return add_states(sender, parts, err);
}

int checkpoint_save(const struct checkpoint_parts *parts, size_t step, bool continues,
		    struct checkpoint_sender *sender, struct error *err)
{
	const float *mean;

	if (sync_mean(parts->sync, parts->backend->weight, &mean, err) < 0)
		return -1;
	checkpoint_sender_begin(sender, step);
	sender->spools = parts->backend->ops->save != NULL;
	if ((checkpoint_is_divided(parts) ? checkpoint_layout_save : add_whole)(parts, mean, sender,
										err) < 0)
		return -1;
	checkpoint_sender_send(sender, continues);
	return 0;
}

uint64_t checkpoint_least_bytes(const struct checkpoint_parts *parts, unsigned rank)
{
	const struct backend *backend = parts->backend;
	size_t blocks = 1 + (parts->confidential ? 0 : backend_slots(backend));
	uint64_t count = rank ? 0 : model_count(backend_undivided(backend)) * blocks;
	struct checkpoint_arrays own = { 0 };

	if (!checkpoint_is_divided(parts))
		checkpoint_arrays_own(&own, parts);
	for (size_t i = 0; i < own.count; i++)
		count += own.entries[i].count;
	checkpoint_arrays_release(&own);
	return count * sizeof(float);
}

void checkpoint_save_model(const struct backend *backend, const char *type, const void *weight,
			   size_t step, struct checkpoint_sender *sender)
{
	checkpoint_sender_begin(sender, step);
	if (sender->rank == 0) {
		struct checkpoint_file file = { .name = xstrdup(CHECKPOINT_MODEL) };

		checkpoint_arrays_add(&file.arrays, "", backend_undivided(backend), weight);
		file.size = safetensors_header_as(&file.head, file.arrays.entries,
						  file.arrays.count, type);
		file.size += file.head.length; /* with a shorter type, it ends within the floats */
		checkpoint_sender_add(sender, &file);
	}
	checkpoint_sender_send(sender, false);
	checkpoint_sender_end(sender);
}
