/* The sparse samples of a batch on a GPU: indices and values of all rows, one after the other. */
#include "runtime/model/gpu_rows.h"

#include <string.h>

#include "runtime/gpu/gpu.h"
#include "runtime/model/batch.h"

void gpu_rows_release(struct gpu_rows *rows)
{
	gpu_free(rows->gpu, rows->device);
	gpu_host_free(rows->gpu, rows->here);
	*rows = (struct gpu_rows){ .gpu = rows->gpu };
}

static size_t bytes_of(size_t rows, size_t values)
{
	return (rows + 1) * sizeof(uint32_t) + values * (sizeof(uint32_t) + sizeof(float));
}

static int reserve(struct gpu_rows *rows, size_t count, size_t values, struct error *err)
{
	if (rows->device && count <= rows->rows && values <= rows->values)
		return 0;
	gpu_rows_release(rows);
	if (gpu_alloc(rows->gpu, &rows->device, bytes_of(count, 2 * values), err) < 0)
		return -1;
	rows->here = gpu_host_alloc(rows->gpu, bytes_of(count, 2 * values));
	rows->rows = count;
	rows->values = 2 * values;
	return 0;
}

int gpu_rows_load(struct gpu_rows *rows, const struct sparse_row *from, size_t count,
		  struct error *err)
{
	uint32_t *start, *index, at = 0;
	float *value;
	size_t values = 0;

	for (size_t i = 0; i < count; i++)
		values += from[i].count;
	if (reserve(rows, count, values, err) < 0)
		return -1;
	start = rows->here;
	index = start + count + 1;
	value = (float *)(void *)(index + values);
	for (size_t i = 0; i < count; i++) {
		start[i] = at;
		memcpy(index + at, from[i].index, from[i].count * sizeof(*index));
		memcpy(value + at, from[i].value, from[i].count * sizeof(*value));
		at += (uint32_t)from[i].count;
	}
	start[count] = at;
	gpu_up(rows->gpu, GPU_COMPUTE, rows->device, rows->here, bytes_of(count, values));
	rows->resident.start = rows->device;
	rows->resident.index = rows->resident.start + count + 1;
	rows->resident.value = (const float *)(const void *)(rows->resident.index + values);
	return 0;
}
