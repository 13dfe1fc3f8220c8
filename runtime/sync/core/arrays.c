/* Allocates, lists, counts and frees the arrays that a strategy declares. */
#define _DEFAULT_SOURCE /* madvise */
#include "runtime/sync/core/arrays.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "lib/base/memory.h"

bool sync_is_lossy(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	return sizes->lossy;
}

/* Zeroes the edges too, so that checkpoints do not depend on addresses. */
float *sync_discard(float *x, size_t count)
{
	enum { PAGE = 16 << 10, FEWEST = 1 << 20 }; /* floats; the page is the largest in use */
	size_t head = -(uintptr_t)x / sizeof(*x) % PAGE, tail = (count - head) % PAGE;

	if (count >= FEWEST) {
		memset(x, 0, head * sizeof(*x));
		madvise(x + head, (count - head - tail) * sizeof(*x), MADV_DONTNEED);
		memset(x + count - tail, 0, tail * sizeof(*x));
	}
	return x;
}

/* Appends the needed rows of the table of a struct at `offset` in the state. */
static void select_rows(struct sync_arrays *arrays, const struct sync_array *row, size_t offset,
			const void *params, const struct sync_sizes *sizes)
{
	for (; row && (row->copies || row->floats || row->table || row->list); row++) {
		if (row->is_needed && !row->is_needed(params, sizes))
			continue;
		if (row->table) {
			select_rows(arrays, row->table, offset + row->offset, params, sizes);
			continue;
		}
		arrays->rows = xgrow(arrays->rows, arrays->row_count, sizeof(*row));
		arrays->rows[arrays->row_count] = *row;
		arrays->rows[arrays->row_count++].offset += offset;
	}
}

size_t sync_arrays_copies(const struct sync_array *table, const void *params,
			  const struct sync_sizes *sizes)
{
	struct sync_arrays arrays = { 0 };
	size_t copies = 0;

	select_rows(&arrays, table, 0, params, sizes);
	for (size_t i = 0; i < arrays.row_count; i++)
		copies += arrays.rows[i].copies;
	sync_arrays_release(&arrays);
	return copies;
}

struct sync_arrays sync_arrays_new(void *state, const struct sync_array *table, const void *params,
				   const struct sync_sizes *sizes)
{
	struct sync_arrays arrays = { .state = state, .count = sizes->count };

	select_rows(&arrays, table, 0, params, sizes);
	for (size_t i = 0; i < arrays.row_count; i++) {
		size_t count = arrays.rows[i].copies * arrays.count;
		void *member = arrays.state + arrays.rows[i].offset;

		if (arrays.rows[i].copies)
			*(float **)member = sync_arrays_own(
				&arrays, sync_discard(xaligned(count * sizeof(float)), count));
	}
	return arrays;
}

void *sync_arrays_own(struct sync_arrays *arrays, void *block)
{
	arrays->blocks = xgrow(arrays->blocks, arrays->block_count, sizeof(*arrays->blocks));
	return arrays->blocks[arrays->block_count++] = block;
}

size_t sync_arrays_list(const struct sync_arrays *arrays, bool only_shared, struct state_array *out)
{
	size_t count = 0;

	for (size_t i = 0; i < arrays->row_count; i++) {
		const struct sync_array *row = &arrays->rows[i];
		void *member = arrays->state + row->offset;

		if (only_shared && !row->shared)
			continue;
		if (row->list)
			count += row->list(member, out + count);
		else if (row->name && row->floats)
			out[count++] = (struct state_array){ row->name, member, row->floats };
		else if (row->name)
			out[count++] = (struct state_array){ row->name, *(float **)member,
							     row->copies * arrays->count };
	}
	return count;
}

void sync_arrays_release(struct sync_arrays *arrays)
{
	for (size_t i = 0; i < arrays->block_count; i++)
		free(arrays->blocks[i]);
	free(arrays->blocks);
	free(arrays->rows);
	*arrays = (struct sync_arrays){ 0 };
}
