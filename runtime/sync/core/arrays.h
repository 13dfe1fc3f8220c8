/*
 * The declared state of a strategy. A table lists each array once, and `sync` allocates it,
 * saves it in checkpoints, counts it in the predicted memory, and frees it.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_ARRAYS_H
#define DSTRAIN_RUNTIME_SYNC_CORE_ARRAYS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/exchange/state_array.h"

/* The properties of a run that determine a strategy's memory use. */
struct sync_sizes {
	size_t count, ranks, slots; /* parameters, ranks, and arrays of optimizer state */
	bool lossy;		    /* some tensor is compressed */
	bool velocity;		    /* sync_env.velocity is set */
	bool uneven;		    /* the ranks have different numbers of samples */
};

/* A row of a table that ends with a zero row; write it with one of the macros below. The names and
 * the order of the rows are part of the checkpoint format. */
struct sync_array {
	const char *name; /* in checkpoints; NULL: not saved */
	size_t offset;	  /* of the member in the state */
	size_t copies, floats;
	/* It is equal on all ranks and suits any number of them, so it survives a change of ranks.
	 * The strategy's other arrays are then reset, and must not depend on it. */
	bool shared;
	const struct sync_array *table;
	size_t (*list)(void *member, struct state_array *arrays);
	bool (*is_needed)(const void *params, const struct sync_sizes *sizes); /* NULL: always */
};

/* A float pointer to `n` times sync_env.count zeros; NULL if it is not needed. Set before init. */
#define SYNC_VECTORS(type, member, n) .offset = offsetof(type, member), .copies = (n)
#define SYNC_VECTOR(type, member)     SYNC_VECTORS(type, member, 1)
/* A float, or an array or struct of floats, within the state. */
#define SYNC_FLOATS(type, member) \
	.offset = offsetof(type, member), .floats = sizeof(((type *)0)->member) / sizeof(float)
/* A struct with its own table. Its conditions receive the params of the strategy. */
#define SYNC_STRUCT(type, member, rows) .offset = offsetof(type, member), .table = (rows)
/* Irregular arrays that init allocates. The function receives the address of the member, fills in
 * the arrays to save, and returns their number. `.list` alone passes the whole struct. */
#define SYNC_LIST(type, member, function) .offset = offsetof(type, member), .list = (function)

bool sync_is_lossy(const void *params, const struct sync_sizes *sizes); /* for is_needed */
/* Zeroes the range if it is large, so that it takes no memory until written. Returns x. */
float *sync_discard(float *x, size_t count);

/* The arrays of one running strategy. A zeroed struct is valid. */
struct sync_arrays {
	char *state;
	size_t count;		 /* floats of a vector */
	struct sync_array *rows; /* the needed rows, with nested tables expanded */
	size_t row_count;
	void **blocks; /* to free */
	size_t block_count;
};

/* Returns the size of the needed vectors, in copies of the weights. `table` may be NULL. */
size_t sync_arrays_copies(const struct sync_array *table, const void *params,
			  const struct sync_sizes *sizes);
/* Allocates the needed vectors of `state`, which is borrowed. `table` may be NULL. */
struct sync_arrays sync_arrays_new(void *state, const struct sync_array *table, const void *params,
				   const struct sync_sizes *sizes);
/* Takes ownership of a block from malloc, and returns it. */
void *sync_arrays_own(struct sync_arrays *arrays, void *block);
/* Fills in the arrays to checkpoint, or only the shared ones, and returns their number. */
size_t sync_arrays_list(const struct sync_arrays *arrays, bool only_shared,
			struct state_array *out);
void sync_arrays_release(struct sync_arrays *arrays);

#endif
