/* Reads the samples that a draft describes. Of large data, only a part is read. */
#include <stdlib.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/stream/input.h"
#include "lib/system/cache_file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/notes.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/table_sample.h"
#include "runtime/data/table/syntax/typed_table.h"
#include "runtime/data/text/arrow_file.h"

enum {
	LARGE_BYTES = 8 << 20, /* less data is read in full */
	MAX_FILES = 3,	       /* read from a large list of files */
	FEW_SAMPLES = 100,     /* fewer may leave none to hold out */
	PIECES = 32,
	PIECE_BYTES = 96 << 10, /* their total is too small to be cached */
};

/* A temporary file with lines from all over a large file. */
struct excerpt {
	char *path;
	struct cache_file *file;
};

struct excerpts {
	struct excerpt *entries;
	size_t count;
};

/* Reads up to `bytes` more. Returns 1, 0 at the end of the file, or -1. */
static int read_piece(struct input *input, struct buf *piece, size_t bytes, struct error *err)
{
	int got = 1;

	for (size_t end = piece->length + bytes; got > 0 && piece->length < end;)
		got = input_read(input, piece, end - piece->length, err);
	return got;
}

/* Removes the incomplete last line or, if there is only one, its last character. */
static void trim_piece(struct buf *piece)
{
	size_t length = piece->length;

	if (memchr(piece->data, '\0', length)) /* UTF-16 or UTF-32 */
		return;
	while (length > 0 && piece->data[length - 1] != '\n')
		length--;
	if (length == 0)
		for (length = piece->length - 1; length && (piece->data[length] & 0xc0) == 0x80;)
			length--;
	piece->length = length;
}

/* A compressed file, or one with very long lines, is sampled only at its start. */
static int read_lines(struct input *input, struct buf *out, double *scale, struct error *err)
{
	int got = read_piece(input, out, PIECE_BYTES, err);
	double done, total;

	input_progress(input, &done, &total);
	if (got <= 0 || !memchr(out->data, '\n', PIECE_BYTES / 4) ||
	    memchr(out->data, '\0', out->length) || total <= LARGE_BYTES ||
	    !input_seek(input, out->length)) {
		got = got <= 0 ? got : read_piece(input, out, (PIECES - 1) * PIECE_BYTES, err);
		input_progress(input, &done, &total);
		*scale = got > 0 ? total / done : 1;
		if (got > 0)
			trim_piece(out);
		return got < 0 ? -1 : 0;
	}
	trim_piece(out);
	for (size_t i = 1; i < PIECES && got >= 0; i++) {
		SCOPED_BUF struct buf piece = { 0 };
		const char *first;

		input_seek(input, (size_t)((total - PIECE_BYTES) * (double)i / (PIECES - 1)));
		got = read_piece(input, &piece, PIECE_BYTES, err);
		first = got < 0 ? NULL : memchr(buf_text(&piece), '\n', piece.length);
		if (first) {
			trim_piece(&piece);
			buf_add(out, first + 1, piece.length - (size_t)(first + 1 - piece.data));
		}
	}
	*scale = total / (double)out->length;
	return got < 0 ? -1 : 0;
}

/* Writes the strings in a sample of a Parquet or Arrow file as JSON Lines. */
static int read_rows(const char *path, struct buf *out, double *scale, struct error *err)
{
	static const struct table_params params = { .version = TABLE_VERSION };
	struct table_reader *reader;
	struct record record;
	double rows = 0;
	int got;

	if (table_reader_open_sample(&reader, path, &params, PIECES * PIECE_BYTES, NULL, err) < 0)
		return -1;
	for (; (got = table_reader_record(reader, &record, err)) > 0; rows++) {
		const struct table_layout *layout = table_reader_layout(reader);
		SCOPED_JSON struct json *object = json_object_new();

		for (size_t i = 0; i < layout->width; i++)
			if (typed_table_is_string(layout, i))
				json_add_text(object, layout->names[i], record.fields[i]);
		json_print(object, 0, out);
		buf_addf(out, "\n");
	}
	*scale = rows > 0 ? table_reader_progress(reader).rows / rows : 1;
	table_reader_close(reader);
	return got;
}

static int write_excerpt(void *text, struct cache_writer *writer, struct error *err)
{
	const struct buf *lines = text;

	return spool_append(cache_output(writer), lines->data, lines->length, err);
}

/* Replaces *path with that of an excerpt if the file is large, once decompressed. */
static int take_excerpt(struct excerpts *excerpts, char **path, double *scale, struct error *err)
{
	SCOPED_BUF struct buf lines = { 0 };
	struct cache_request request = { .name = *path, .write = write_excerpt, .arg = &lines };
	struct excerpt excerpt = { .path = *path };
	struct input *input = NULL;
	int status = arrow_file_is(*path)		  ? read_rows(*path, &lines, scale, err)
		     : input_open(&input, *path, err) < 0 ? -1
							  : read_lines(input, &lines, scale, err);

	if (status == 0 && *scale * (double)lines.length <= LARGE_BYTES)
		*scale = 1;
	else if (status == 0)
		status = cache_file_open(&excerpt.file, &request, err);
	if (excerpt.file) {
		ARRAY_APPEND(excerpts->entries, excerpts->count, excerpt);
		*path = xstrdup(excerpt.file->path);
	}
	input_close(input);
	return status;
}

/* Keeps the first, the last and evenly spaced files of a large list. */
static void keep_few_files(struct opt_texts *paths)
{
	struct opt_texts few = { 0 };

	if (paths->count <= MAX_FILES || table_sample_total_bytes(paths) <= LARGE_BYTES)
		return;
	for (size_t i = 0; i < MAX_FILES; i++)
		opt_texts_add(&few, paths->values[i * (paths->count - 1) / (MAX_FILES - 1)]);
	opt_texts_release(paths);
	*paths = few;
}

/* Returns the files of the key `train` or `test`. */
static struct opt_texts *find_paths(const struct part *format, const char *key)
{
	const struct opt *row = recipe_option(format->entry->options, key);

	return (struct opt_texts *)(void *)((char *)format->params + row->offset);
}

/* Replaces large files of lines with excerpts. Sets *scale to the ratio of sizes. */
static int reduce_files(struct opt_texts *paths, struct excerpts *excerpts, double *scale,
			struct error *err)
{
	double whole = table_sample_total_bytes(paths), kept = 0;

	keep_few_files(paths);
	for (size_t i = 0; i < paths->count; i++) {
		const struct opt_texts one = { &paths->values[i], 1 };
		double bytes = table_sample_total_bytes(&one), ratio = 1;

		if (take_excerpt(excerpts, &paths->values[i], &ratio, err) < 0)
			return -1;
		kept += bytes / ratio;
	}
	*scale = kept < whole ? whole / kept : 0;
	return 0;
}

/* Replaces the paths of excerpts in a message with those of the user's files. Caller frees. */
static char *name_sources(const struct excerpts *excerpts, const char *text)
{
	struct buf out = { 0 };

	while (*text) {
		const struct excerpt *found = NULL;

		for (size_t i = 0; i < excerpts->count; i++) {
			const char *path = excerpts->entries[i].file->path;

			if (strncmp(text, path, strlen(path)) == 0)
				found = &excerpts->entries[i];
		}
		if (found)
			buf_addf(&out, "%s (sample)", found->path);
		else
			buf_add(&out, text, 1);
		text += found ? strlen(found->file->path) : 1;
	}
	return buf_take(&out);
}

static int preview(const struct job *job, enum data_part part, struct dataset *out,
		   struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);

	if (format->preview)
		return format->preview(job->data.params, part, out, err);
	return part == DATA_TRAIN ? dataset_describe(&job->data, job->params.seed, out, err)
				  : dataset_load(&job->data, job->params.seed, NULL, out, err);
}

static int read_splits(struct draft *draft, const struct job *job, struct dataset *train,
		       struct buf *notes, struct error *err)
{
	SCOPED(dataset_release) struct dataset test = { 0 };
	int status = preview(job, DATA_TRAIN, train, err);

	if (status == 0 && draft->test) {
		status = preview(job, DATA_TEST, &test, err);
		draft->alone = status < 0;
	} else if (status == 0 &&
		   (train->count < FEW_SAMPLES || draft_given(draft, "data.test_share"))) {
		SCOPED(dataset_release) struct dataset held = { 0 };
		struct error ignored; /* `run` reports it */

		draft->untested = preview(job, DATA_TEST, &held, &ignored) == 0 && held.count == 0;
	}
	if (status == 0)
		notes_add(notes, train, &test, &job->data);
	return status;
}

int draft_read_samples(struct draft *draft, struct dataset *train, struct error *err)
{
	struct excerpts excerpts = { 0 };
	SCOPED(job_load_release) struct job_load load = { 0 };
	SCOPED_BUF struct buf notes = { 0 };
	int status = draft_load(draft, &load, err);
	const struct part *format = &load.job.data;
	double unused;
	SCOPED_FREE char *text = NULL;

	dataset_release(train);
	if (status == 0 && draft->lines &&
	    (reduce_files(find_paths(format, "train"), &excerpts, &draft->scale, err) < 0 ||
	     reduce_files(find_paths(format, "test"), &excerpts, &unused, err) < 0))
		status = -1;
	if (status == 0)
		status = read_splits(draft, &load.job, train, &notes, err);
	if (status == 0 && draft->rows > 0 && draft->scale > 0) /* extrapolates from the rows */
		draft->scale = draft->rows *
			       (1 - recipe_real(&load.resolved, "data.test_share", 0)) /
			       (double)train->count;
	text = name_sources(&excerpts, status < 0 ? err->text : buf_text(&notes));
	if (status < 0)
		error_set(err, "%s", text);
	else
		buf_addf(&draft->notes, "%s", text);
	for (size_t i = 0; i < excerpts.count; i++) {
		cache_file_close(excerpts.entries[i].file);
		free(excerpts.entries[i].path);
	}
	free(excerpts.entries);
	return status;
}
