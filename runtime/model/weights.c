/* Reads a model's weights from a safetensors file, as written by dstrain or PyTorch. */
#include "runtime/model/weights.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/pretrained.h"
#include "lib/system/file.h"
#include "runtime/model/node.h"
#include "runtime/model/stage.h"

enum { LISTED = 8 }; /* names listed of each kind; the rest is counted */

/* "missing 'a', 'b' and 3 more" */
struct list {
	struct buf text;
	size_t count;
};

static void list_name(struct list *list, const char *what, const char *name)
{
	if (list->count++ < LISTED)
		buf_addf(&list->text, "%s'%s'", list->count == 1 ? what : ", ", name);
}

static void list_end(struct list *list, struct buf *all)
{
	if (list->count > LISTED)
		buf_addf(&list->text, " and %zu more", list->count - LISTED);
	if (list->count)
		buf_addf(all, "%s%s", all->length ? "; " : "", buf_text(&list->text));
	buf_release(&list->text);
}

static void show_shape(struct buf *out, const size_t *dim, size_t rank)
{
	buf_addf(out, "[");
	for (size_t i = 0; i < rank; i++)
		buf_addf(out, "%s%zu", i ? ", " : "", dim[i]);
	buf_addf(out, "]");
}

static void list_shape(struct list *list, const struct tensor *tensor,
		       const struct safetensor *found)
{
	if (list->count++ >= LISTED)
		return;
	buf_addf(&list->text, "%s'%s' has shape ", list->count == 1 ? "" : ", ", tensor->name);
	show_shape(&list->text, found->dim, found->rank);
	buf_addf(&list->text, " instead of ");
	show_shape(&list->text, tensor_whole(tensor)->dim, tensor_whole(tensor)->rank);
}

static bool same_shape(const struct tensor *tensor, const struct safetensor *found)
{
	const struct shape *whole = tensor_whole(tensor);

	return whole->rank == found->rank &&
	       memcmp(whole->dim, found->dim, found->rank * sizeof(*found->dim)) == 0;
}

int weights_check(const struct tensor *tensors, size_t count, const struct safetensors *file,
		  struct error *err)
{
	struct list missing = { 0 }, unexpected = { 0 }, shapes = { 0 };
	SCOPED_BUF struct buf all = { 0 };

	for (size_t i = 0; i < count; i++) {
		const struct safetensor *found = safetensors_find(file, tensors[i].name);

		if (!found)
			list_name(&missing, "missing ", tensors[i].name);
		else if (!same_shape(&tensors[i], found))
			list_shape(&shapes, &tensors[i], found);
	}
	for (size_t i = 0; i < file->count; i++)
		if (!weights_has_tensor(tensors, count, file->entries[i].name))
			list_name(&unexpected, "unexpected ", file->entries[i].name);
	list_end(&missing, &all);
	list_end(&unexpected, &all);
	list_end(&shapes, &all);
	if (all.length)
		return error_set(err, "the weights do not match the model: %s", buf_text(&all));
	return 0;
}

void *weights_slice(struct safetensor *slice, const struct tensor *tensor,
		    const struct safetensors *file)
{
	const struct safetensor *found = safetensors_find(file, tensor->name);
	struct placement placement = tensor->placement;
	struct placement_ranges own;
	size_t swapped[] = { found->dim[1], found->dim[0] }, size;
	unsigned char *copy;

	*slice = *found;
	if (placement.kind != PLACEMENT_SPLIT)
		return NULL;
	size = safetensor_size(found) / found->count;
	slice->count = tensor->count;
	memcpy(slice->dim, tensor->shape.dim, found->rank * sizeof(*slice->dim));
	if (found->transposed)
		placement.axis = 1 - placement.axis;
	own = placement_ranges(&placement, found->transposed ? swapped : found->dim, found->rank);
	slice->bytes += own.first * size;
	if (own.count == 1)
		return NULL;
	copy = xcalloc(tensor->count, size);
	for (size_t i = 0; i < own.count; i++)
		memcpy(copy + i * own.length * size, slice->bytes + i * own.stride * size,
		       own.length * size);
	slice->bytes = copy;
	return copy;
}

int weights_copy(float *weight, const struct model *model, const struct safetensors *file,
		 struct error *err)
{
	const struct model *whole = model_whole(model);

	if (weights_check(whole->tensors, whole->tensor_count, file, err) < 0)
		return -1;
	for (size_t i = 0; i < model->tensor_count; i++) {
		struct safetensor slice;
		void *copy = weights_slice(&slice, &model->tensors[i], file);

		safetensor_floats(&slice, weight + model->tensors[i].offset);
		free(copy);
	}
	return 0;
}

int weights_place(float *weight, const struct model *model, const struct safetensors *file,
		  float **to, struct error *err)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	if (weights_check(tensors, count, file, err) < 0)
		return -1;
	for (size_t i = 0; i < count; i++)
		to[safetensors_find(file, tensors[i].name) - file->entries] =
			weight + tensors[i].offset;
	return 0;
}

static int parse_any(struct safetensors *file, const struct model *model, const void *bytes,
		     size_t length, struct error *err)
{
	if (!model->preset || !model->preset->read || model->env.lora.rank)
		return safetensors_read(file, bytes, length, err);
	return model->preset->read(model_whole(model), bytes, length, file, err);
}

static int weights_read_any(float *weight, const struct model *model, const void *bytes,
			    size_t length, struct error *err)
{
	struct safetensors file;
	int status;

	if (parse_any(&file, model, bytes, length, err) < 0)
		return -1;
	status = weights_copy(weight, model, &file, err);
	safetensors_release(&file);
	return status;
}

/* Returns NULL unless the file's tensors are floats, in the model's order and without gaps. */
static float *find_block(const struct model *model, const struct safetensors *file)
{
	uintptr_t block = 0;

	for (size_t i = 0; i < model->tensor_count; i++) {
		const struct safetensor *found = safetensors_find(file, model->tensors[i].name);
		uintptr_t start =
			(uintptr_t)found->bytes - model->tensors[i].offset * sizeof(float);

		if (found->transposed || strcmp(safetensor_type(found), "F32") != 0 ||
		    start % sizeof(float) != 0 || (i > 0 && start != block))
			return NULL;
		block = start;
	}
	return (float *)block;
}

float *weights_map(struct pretrained_file *file, const struct model *model, const char *path)
{
	struct pretrained_file mapped;
	struct safetensors arrays;
	struct error ignored; /* weights_read_file reports it */
	float *block = NULL;
	uint64_t size;

	if (file_size(&size, path, &ignored) < 0 || pretrained_map(&mapped, path, &ignored) < 0)
		return NULL;
	if (parse_any(&arrays, model, mapped.bytes, mapped.length, &ignored) == 0) {
		if (weights_check(model->tensors, model->tensor_count, &arrays, &ignored) == 0)
			block = find_block(model, &arrays);
		safetensors_release(&arrays);
	}
	if (block)
		*file = mapped;
	else
		pretrained_unmap(&mapped);
	return block;
}

/* The whole file may not fit in the memory of a rank that holds a part of the model. */
static int read_mapped(float *weight, const struct model *model, const char *path,
		       struct error *err)
{
	struct pretrained_file file;
	int status;

	if (pretrained_map(&file, path, err) < 0)
		return -1;
	status = weights_read_any(weight, model, file.bytes, file.length, err);
	pretrained_unmap(&file);
	return status < 0 ? error_prefix(err, "'%s'", path) : 0;
}

int weights_read_file(float *weight, const struct model *model, const char *path, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };

	if (model->env.part.stages > 1 || model->env.part.members > 1)
		return read_mapped(weight, model, path, err);
	if (file_read(&bytes, path, SIZE_MAX / 2, err) < 0)
		return -1;
	if (weights_read_any(weight, model, bytes.data, bytes.length, err) < 0)
		return error_prefix(err, "'%s'", path);
	return 0;
}

static int read_arrays(struct safetensors *file, struct buf *bytes, const char *path,
		       struct error *err)
{
	if (file_read(bytes, path, SIZE_MAX / 2, err) < 0)
		return -1;
	if (safetensors_read(file, bytes->data, bytes->length, err) < 0)
		return error_prefix(err, "'%s'", path);
	return 0;
}

/* Appends a file with the tensors of `shared`, and the model's tensors among those of `own`. */
static void merge_files(struct buf *out, const struct model *model,
			const struct safetensors *shared, const struct safetensors *own)
{
	SCOPED_FREE struct safetensor *entries =
		xcalloc(shared->count + own->count, sizeof(*entries));
	size_t count = 0;

	for (size_t i = 0; i < shared->count; i++)
		entries[count++] = shared->entries[i];
	for (size_t i = 0; i < own->count; i++)
		if (weights_has_tensor(model->tensors, model->tensor_count, own->entries[i].name))
			entries[count++] = own->entries[i];
	safetensors_header(out, entries, count, NULL);
	for (size_t i = 0; i < count; i++)
		buf_add(out, entries[i].bytes, safetensor_size(&entries[i]));
}

int weights_read_personal(float *weight, const struct model *model, const char *path,
			  const char *private_path, struct error *err)
{
	SCOPED(safetensors_release) struct safetensors shared = { 0 }, own = { 0 };
	SCOPED_BUF struct buf bytes = { 0 };
	SCOPED_BUF struct buf own_bytes = { 0 };
	SCOPED_BUF struct buf merged = { 0 };

	if (read_arrays(&shared, &bytes, path, err) < 0 ||
	    read_arrays(&own, &own_bytes, private_path, err) < 0)
		return -1;
	merge_files(&merged, model, &shared, &own);
	if (weights_read_any(weight, model, merged.data, merged.length, err) < 0)
		return error_prefix(err, "'%s' with '%s'", path, private_path);
	return 0;
}

/* Appends a matrix by its columns. */
static void put_transposed(struct buf *out, const float *x, size_t rows, size_t columns)
{
	float *to = (float *)(void *)buf_reserve(out, rows * columns * sizeof(*x));

	for (size_t i = 0; i < rows; i++)
		for (size_t j = 0; j < columns; j++)
			to[j * rows + i] = x[i * columns + j];
	out->length += rows * columns * sizeof(*x);
}

struct output {
	struct buf head;
	const struct safetensor *entries;
	size_t count;
};

static int write_output(const void *arg, int fd)
{
	const struct output *output = arg;
	SCOPED_BUF struct buf matrix = { 0 };
	int status = file_write_all(fd, output->head.data, output->head.length);

	for (size_t i = 0; i < output->count && status == 0; i++) {
		const struct safetensor *entry = &output->entries[i];

		matrix.length = 0;
		if (entry->transposed)
			put_transposed(&matrix, entry->x, entry->dim[1], entry->dim[0]);
		status =
			file_write_all(fd, entry->transposed ? (const void *)matrix.data : entry->x,
				       entry->count * sizeof(*entry->x));
	}
	return status;
}

int weights_write_file(const float *weight, const struct model *model, const struct json *schema,
		       const char *path, struct error *err)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);
	SCOPED_FREE struct safetensor *entries = xcalloc(count, sizeof(*entries));
	struct output out = { .entries = entries, .count = count };
	int status;

	for (size_t i = 0; i < count; i++) {
		const struct shape *shape = &tensors[i].shape;
		struct safetensor *entry = &entries[i];

		*entry = (struct safetensor){ .name = (char *)(uintptr_t)tensors[i].name,
					      .rank = shape->rank,
					      .count = shape_count(shape),
					      .x = weight + tensors[i].offset };
		memcpy(entry->dim, shape->dim, shape->rank * sizeof(*shape->dim));
		entry->transposed = shape->rank == 2 && model->preset &&
				    model->preset->transposes &&
				    model->preset->transposes(entry->name);
		if (entry->transposed) {
			entry->dim[0] = shape->dim[1];
			entry->dim[1] = shape->dim[0];
		}
	}
	safetensors_header(&out.head, entries, count, schema);
	status = file_save_stream(path, write_output, &out, err);
	buf_release(&out.head);
	return status;
}

bool weights_shorten(const struct part *part)
{
	const struct preset *preset = PART_AS(part, struct preset);

	return preset && preset->shortens;
}

bool weights_has_tensor(const struct tensor *tensors, size_t count, const char *name)
{
	for (size_t i = 0; i < count; i++)
		if (strcmp(tensors[i].name, name) == 0)
			return true;
	return false;
}
