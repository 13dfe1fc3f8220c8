/* Reads an image, or all images below a folder, for predictions. Each record keeps its path. */
#include "runtime/data/image/image_rows.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/stream/input.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "runtime/data/core/mapped.h"
#include "runtime/data/image/picture_read.h"
#include "runtime/data/image/tally.h"
#include "runtime/data/table/syntax/csv_writer.h"

struct image_rows {
	struct rows_reader base;
	struct rows_env env;
	struct picture_params params;
	struct folder files;
	bool single; /* the input is one image, not a folder */
	int fd;	     /* copy of a pipe, or -1 */
	size_t next, records;
	struct tally tally;
	struct rows rows;
};

static void keep_path(struct image_rows *r, const char *path)
{
	struct rows *rows = &r->rows;

	if (r->env.keep == ROWS_KEEP_JSON) {
		SCOPED_FREE char *valid = xstrdup(path);

		utf8_mask_controls(valid);
		buf_addf(&rows->kept, "\"file\": ");
		json_print_text(valid, &rows->kept);
		buf_addf(&rows->kept, ", ");
	} else {
		csv_writer_cell(r->env.writer, path, &rows->kept);
		buf_addf(&rows->kept, ",");
	}
	rows->ends[rows->data.count + rows->bad_count] = rows->kept.length;
	r->records++;
}

/* Moves the sample of a valid picture next to the previous one in `samples`. */
static void add_picture(struct image_rows *r, const struct picture *picture, uint8_t *samples)
{
	const char *path = r->single ? r->env.path : picture->path;
	struct rows *rows = &r->rows;
	bool ignored = picture->status == PICTURE_UNSUPPORTED && !r->single;

	if (ignored || picture->status == PICTURE_READ)
		tally_add_picture(&r->tally, picture, path);
	if (ignored)
		return;
	keep_path(r, path);
	if (picture->status == PICTURE_READ) {
		memmove(samples + rows->data.count++ * rows->data.stride, picture->sample,
			rows->data.stride);
		return;
	}
	error_set(&rows->err, "cannot read '%s': %s", path, picture->err.text);
	rows->failed = !r->env.skips;
	if (r->env.skips)
		rows_add_bad(rows, rows->data.count);
}

static float *copy_channels(const float *values, size_t channels)
{
	return memcpy(xcalloc(channels, sizeof(*values)), values, channels * sizeof(*values));
}

static void read_chunk(struct image_rows *r, size_t count)
{
	const struct dataset *about = r->env.about;
	size_t bytes = picture_bytes(&r->params);
	SCOPED_FREE struct picture *pictures = xcalloc(count, sizeof(*pictures));
	uint8_t *samples = xcalloc(count, bytes);
	struct mapped file = mapped_own(samples, count * bytes);

	r->rows.ends = xcalloc(count, sizeof(*r->rows.ends));
	r->rows.data = (struct dataset){ .shape = about->shape,
					 .stride = bytes,
					 .scale = copy_channels(about->scale, r->params.channels),
					 .shift = copy_channels(about->shift, r->params.channels) };
	dataset_add_file(&r->rows.data, &file, samples, 0);
	for (size_t i = 0; i < count; i++)
		pictures[i] = (struct picture){ r->files.paths[r->next++], &r->params,
						samples + i * bytes };
	picture_read_all(pictures, count, r->env.pool);
	for (size_t i = 0; i < count && !r->rows.failed; i++)
		add_picture(r, &pictures[i], samples);
}

static int image_rows_next(struct rows_reader *reader, struct rows **rows, size_t *count,
			   struct error *err)
{
	struct image_rows *r = (struct image_rows *)reader;
	size_t left = r->files.count - r->next, most = picture_batch_size(&r->params, r->env.pool);
	struct buf notes = { 0 };

	rows_release(&r->rows);
	if (left > 0)
		read_chunk(r, left < most ? left : most);
	*rows = &r->rows;
	*count = 1;
	if (left > most)
		return 1;
	tally_print(&r->tally, &notes);
	r->rows.data.notes = buf_take(&notes);
	if (r->records == 0)
		return error_file(err, r->env.path, "has no JPEG or PNG images%s%.*s",
				  r->tally.count ? ": " : "",
				  (int)strcspn(r->rows.data.notes, "\n"), r->rows.data.notes);
	return left > 0;
}

static void image_rows_close(struct rows_reader *reader)
{
	struct image_rows *r = (struct image_rows *)reader;

	rows_release(&r->rows);
	tally_release(&r->tally);
	folder_release(&r->files);
	file_close(&r->fd);
}

int image_rows_open(int background, bool xmp, const struct rows_env *env, struct rows_reader **out,
		    struct error *err)
{
	struct image_rows *r = xcalloc(1, sizeof(*r));
	const struct shape *shape = &env->about->shape;

	*r = (struct image_rows){ .env = *env,
				  .params = { shape->dim[1], shape->dim[0], background, xmp },
				  .single = strcmp(env->path, "-") == 0 || !folder_is(env->path),
				  .fd = -1 };
	r->base = (struct rows_reader){ .next = image_rows_next, .close = image_rows_close };
	*out = &r->base;
	if (shape->rank != 3 || (shape->dim[0] != 1 && shape->dim[0] != 3) ||
	    shape->dim[1] != shape->dim[2] || shape->dim[1] > PICTURE_MOST_SIZE ||
	    !env->about->stride)
		return error_set(err, "the model was not trained on square images of bytes with 1 "
				      "or 3 channels, so it cannot read image files");
	buf_addf(&r->base.names, "file,");
	if (!r->single)
		return folder_list(&r->files, env->path, err);
	r->files = (struct folder){ .paths = xcalloc(1, sizeof(*r->files.paths)), .count = 1 };
	r->files.paths[0] = input_path(env->path, &r->fd, err);
	return r->files.paths[0] ? 0 : -1;
}
