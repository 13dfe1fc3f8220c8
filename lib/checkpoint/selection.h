/* The parts of a checkpoint file's arrays that one rank saves or restores. */
#ifndef DSTRAIN_LIB_CHECKPOINT_SELECTION_H
#define DSTRAIN_LIB_CHECKPOINT_SELECTION_H

#include <stddef.h>

#include "lib/checkpoint/placement.h"

struct json;
struct safetensor;
struct safetensors;

/* A slice of `ranges`: `count` elements after the first `skip`. */
struct selection_item {
	char *name;   /* of the array; owned */
	size_t whole; /* elements of the array */
	struct placement_ranges ranges;
	size_t skip, count;
};

/* A zeroed struct is valid and empty. */
struct selection {
	struct selection_item *items;
	size_t count;
};

/* Copies *item, and gives it a copy of `name`. */
void selection_add(struct selection *selection, const char *name,
		   const struct selection_item *item);
/* Returns the item's array, or NULL unless the file has it, as floats, in the expected size. */
const struct safetensor *selection_find(const struct safetensors *file,
					const struct selection_item *item);
/* Returns the item's next elements after `done`: at least 1 and at most `most`. */
struct placement_ranges selection_next(const struct selection_item *item, size_t done, size_t most);
struct json *selection_to_json(const struct selection *selection);
void selection_from_json(struct selection *out, const struct json *json);
void selection_release(struct selection *selection);

#endif
