/* Named arrays of a checkpoint's files. */
#include "runtime/checkpoint/checkpoint_arrays.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/safetensors.h"
#include "runtime/checkpoint/checkpoint_parts.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/backend.h"
#include "runtime/model/model.h"
#include "runtime/sync/core/sync.h"

void checkpoint_arrays_flat(struct checkpoint_arrays *arrays, const char *prefix, const char *name,
			    const float *x, size_t count)
{
	struct safetensor entry = { .dim = { count }, .rank = 1, .count = count, .x = x };

	entry.name = xasprintf("%s%s", prefix, name);
	ARRAY_APPEND(arrays->entries, arrays->count, entry);
}

void checkpoint_arrays_add(struct checkpoint_arrays *arrays, const char *prefix,
			   const struct model *model, const float *block)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < count; i++) {
		struct safetensor entry = { .name = xasprintf("%s%s", prefix, tensors[i].name),
					    .rank = tensors[i].shape.rank,
					    .count = tensors[i].count,
					    .x = block ? block + tensors[i].offset : NULL };

		memcpy(entry.dim, tensors[i].shape.dim, sizeof(entry.dim));
		ARRAY_APPEND(arrays->entries, arrays->count, entry);
	}
}

void checkpoint_arrays_slots(struct checkpoint_arrays *arrays, const struct backend *backend,
			     const struct model *model)
{
	size_t slots = backend_slots(backend);

	for (size_t i = 0; i < slots; i++) {
		const char *name;
		const float *slot = backend->ops->slot(backend, i, &name);
		SCOPED_FREE char *prefix = xasprintf("%s.", name);

		checkpoint_arrays_add(arrays, prefix, model, slot);
	}
}

struct checkpoint_local checkpoint_arrays_local(struct backend *backend, bool restoring)
{
	struct checkpoint_local local = { 0 };

	if (backend->ops->list_local)
		backend->ops->list_local(backend, restoring, &local);
	return local;
}

void checkpoint_arrays_shared(struct checkpoint_arrays *arrays,
			      const struct checkpoint_parts *parts)
{
	struct state_array state[STATE_ARRAYS];
	size_t states = sync_shared_state(parts->sync, state);

	for (size_t i = 0; i < states; i++)
		checkpoint_arrays_flat(arrays, "sync.", state[i].name, state[i].x, state[i].count);
}

void checkpoint_arrays_flats(struct checkpoint_arrays *arrays, const struct checkpoint_parts *parts)
{
	struct state_array state[STATE_ARRAYS];
	size_t states = sync_state(parts->sync, state);

	for (size_t i = 0; i < states; i++)
		checkpoint_arrays_flat(arrays, "sync.", state[i].name, state[i].x, state[i].count);
	states = exchange_state(parts->exchange, state);
	for (size_t i = 0; i < states; i++)
		checkpoint_arrays_flat(arrays, "", state[i].name, state[i].x, state[i].count);
	if (parts->shares)
		checkpoint_arrays_flat(arrays, "", "shares", parts->shares, parts->world);
}

void checkpoint_arrays_own(struct checkpoint_arrays *arrays, const struct checkpoint_parts *parts)
{
	checkpoint_arrays_flats(arrays, parts);
	if (!parts->replicated && !parts->confidential) {
		checkpoint_arrays_add(arrays, "weight.", parts->backend->model,
				      parts->backend->weight);
		checkpoint_arrays_slots(arrays, parts->backend, parts->backend->model);
	}
}

void checkpoint_arrays_residuals(struct checkpoint_arrays *arrays,
				 const struct checkpoint_parts *parts)
{
	static const char *const residuals[] = { CHECKPOINT_RESIDUALS };
	struct state_array state[STATE_ARRAYS];
	size_t states = exchange_state(parts->exchange, state);

	for (size_t i = 0; i < states; i++)
		for (size_t k = 0; k < ARRAY_SIZE(residuals); k++)
			if (strcmp(state[i].name, residuals[k]) == 0)
				checkpoint_arrays_flat(arrays, "", state[i].name, state[i].x,
						       state[i].count);
}

void checkpoint_arrays_release(struct checkpoint_arrays *arrays)
{
	for (size_t i = 0; i < arrays->count; i++)
		free(arrays->entries[i].name);
	free(arrays->entries);
	selection_release(&arrays->selection);
	*arrays = (struct checkpoint_arrays){ 0 };
}

/* Returns the array from which entry i is read, or NULL unless the file has one of that size. */
static const struct safetensor *find_entry(const struct checkpoint_arrays *wanted, size_t i,
					   const struct safetensors *read)
{
	const struct safetensor *from;

	if (wanted->selection.count)
		return selection_find(read, &wanted->selection.items[i]);
	from = safetensors_find(read, wanted->entries[i].name);
	return from && from->count == wanted->entries[i].count ? from : NULL;
}

int checkpoint_arrays_place(const struct checkpoint_arrays *wanted, bool all,
			    const struct safetensors *read, float **to, struct error *err)
{
	const struct selection_item *items = wanted->selection.items;

	for (size_t i = 0; i < wanted->count; i++) {
		const struct safetensor *place = &wanted->entries[i];
		const struct safetensor *from = find_entry(wanted, i, read);

		if (!from && all)
			return error_set(err,
					 "expected an array '%s' with %zu values; check that the "
					 "recipe matches the checkpoint",
					 place->name, items ? items[i].whole : place->count);
		if (from) /* the arrays were made from writable pointers */
			to[items ? i : (size_t)(from - read->entries)] =
				(float *)(uintptr_t)place->x;
	}
	return 0;
}

bool checkpoint_arrays_found(const struct checkpoint_arrays *wanted, const char *name,
			     const struct safetensors *read)
{
	for (size_t i = 0; i < wanted->count; i++)
		if (strcmp(wanted->entries[i].name, name) == 0 && find_entry(wanted, i, read))
			return true;
	return false;
}
