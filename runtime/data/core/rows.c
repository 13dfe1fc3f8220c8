/* Streaming reader of inference inputs for a trained model. */
#include "runtime/data/core/rows.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/input.h"
#include "lib/system/file.h"
#include "runtime/data/core/notes.h"

void rows_release(struct rows *rows)
{
	dataset_release(&rows->data);
	buf_release(&rows->kept);
	free(rows->bad);
	free(rows->ends);
	free(rows->why);
	*rows = (struct rows){ 0 };
}

void rows_add_bad(struct rows *rows, size_t samples)
{
	ARRAY_APPEND(rows->bad, rows->bad_count, samples);
	if (!rows->why)
		rows->why = xstrdup(rows->err.text);
}

void rows_copy_scaling(struct dataset *data, const struct dataset *about)
{
	size_t bytes = about->shape.dim[0] * sizeof(float);

	data->scale = memcpy(xmalloc(bytes), about->scale, bytes);
	data->shift = memcpy(xmalloc(bytes), about->shift, bytes);
}

struct file_rows {
	struct rows_reader base;
	struct rows rows;
	bool ended;
};

/* Scales samples as those of the training data. */
static int fit_samples(struct dataset *data, const struct dataset *about, const char *path,
		       struct error *err)
{
	char here[SHAPE_TEXT], there[SHAPE_TEXT];
	bool bytes = data->piece_count && !data->floats;

	if (memcmp(&data->shape, &about->shape, sizeof(data->shape)) != 0)
		return error_file(err, path, "has samples of shape %s, but the model expects %s",
				  shape_show(here, &data->shape), shape_show(there, &about->shape));
	if (bytes != (about->stride > 0))
		return error_file(err, path, "has %s, but the model was trained on %s",
				  bytes ? "uint8 data" : "non-uint8 data",
				  bytes ? "non-uint8 data" : "uint8 data");
	if (about->scale)
		rows_copy_scaling(data, about);
	return 0;
}

static int next_file(struct rows_reader *reader, struct rows **rows, size_t *count,
		     struct error *err)
{
	struct file_rows *r = (struct file_rows *)reader;

	(void)err;
	*rows = &r->rows;
	*count = 1;
	r->ended = !r->ended;
	return r->ended;
}

static void close_file(struct rows_reader *reader)
{
	rows_release(&((struct file_rows *)reader)->rows);
}

static int open_file(const struct rows_source *source, const void *params,
		     const struct rows_env *env, struct rows_reader **out, struct error *err)
{
	struct file_rows *r = xcalloc(1, sizeof(*r));
	SCOPED(file_close) int fd = -1;
	SCOPED_FREE char *path = input_path(env->path, &fd, err);

	r->base = (struct rows_reader){ .next = next_file, .close = close_file };
	*out = &r->base;
	if (!path || source->load(params, path, &r->rows.data, &r->base.labelled, err) < 0 ||
	    fit_samples(&r->rows.data, env->about, path, err) < 0)
		return -1;
	scale_note_inputs(&r->rows.data, env->path);
	return 0;
}

int rows_open(const struct rows_source *source, const void *params, const struct rows_env *env,
	      struct rows_reader **out, struct error *err)
{
	return source->load ? open_file(source, params, env, out, err)
			    : source->open(params, env, out, err);
}

void rows_close(struct rows_reader *reader)
{
	reader->close(reader);
	buf_release(&reader->names);
	free(reader);
}

void sparse_builder_begin_row(struct sparse_builder *builder)
{
	size_t values = builder->value.length / sizeof(float);

	buf_add(&builder->start, &values, sizeof(values));
}

void sparse_builder_add(struct sparse_builder *builder, size_t index, float value)
{
	uint32_t narrow = (uint32_t)index;

	buf_add(&builder->index, &narrow, sizeof(narrow));
	buf_add(&builder->value, &value, sizeof(value));
}

struct sparse_rows sparse_builder_take(struct sparse_builder *builder)
{
	sparse_builder_begin_row(builder); /* ends the last row */
	return (struct sparse_rows){ (void *)buf_take(&builder->start),
				     (void *)buf_take(&builder->index),
				     (void *)buf_take(&builder->value) };
}
