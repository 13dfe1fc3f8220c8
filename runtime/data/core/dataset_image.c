/*
 * The file has the arrays, then a trailer with all other fields and the places of the arrays, then
 * the length of the trailer as u64. Only the build that wrote it reads it, on the same machine, so
 * the arrays are stored as they are in memory.
 */
#include "runtime/data/core/dataset_image.h"

#include <assert.h>
#include <fcntl.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/cache_file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/mapped.h"

enum { ALIGNMENT = 64, TAIL = 8, COPY_BYTES = 1 << 20 };
enum array { BYTES, FLOATS, STARTS, INDICES, VALUES, TARGETS, ROWS, SCALE, SHIFT, ARRAYS };

struct span {
	const void *start; /* NULL: the dataset has no such array */
	uint64_t length;
	struct spool *spool; /* contains the array, at `offset`; may be NULL */
	uint64_t offset;
};

static const struct field numbers[] = {
	FIELD(dataset, stride),	      FIELD(dataset, token_width),
	FIELD(dataset, labels),	      FIELD(dataset, classes),
	FIELD(dataset, vocabulary),   FIELD(dataset, target_shift),
	FIELD(dataset, target_scale), { 0 },
};

static size_t stored_samples(const struct dataset *data)
{
	size_t count = data->rows ? 0 : data->count;

	for (size_t i = 0; data->rows && i < data->count; i++)
		count = data->rows[i] >= count ? data->rows[i] + (size_t)1 : count;
	return count;
}

static void list_arrays(struct span out[ARRAYS], const struct dataset *data)
{
	const struct sparse_rows *sparse = &data->sparse;
	size_t samples = stored_samples(data), count = data->count;
	size_t values = sparse->start ? sparse->start[count] : 0;
	size_t last = data->token_width ? (data->labels + 1) * data->token_width : data->stride;
	size_t channels = data->shape.dim[0] * sizeof(float);

	assert(data->piece_count <= 1);
	out[BYTES] = (struct span){ .start = data->piece_count ? data->pieces[0].start : NULL,
				    .length = samples ? (samples - 1) * data->stride + last : 0 };
	out[FLOATS] =
		(struct span){ .start = data->floats,
			       .length = samples * shape_count(&data->shape) * sizeof(float) };
	out[STARTS] =
		(struct span){ .start = sparse->start, .length = (count + 1) * sizeof(size_t) };
	out[INDICES] = (struct span){ .start = sparse->index, .length = values * sizeof(uint32_t) };
	out[VALUES] = (struct span){ .start = sparse->value, .length = values * sizeof(float) };
	out[TARGETS] = (struct span){ .start = data->targets,
				      .length = count * data->labels * sizeof(float) };
	out[ROWS] = (struct span){ .start = data->rows, .length = count * sizeof(uint32_t) };
	out[SCALE] = (struct span){ .start = data->scale, .length = channels };
	out[SHIFT] = (struct span){ .start = data->shift, .length = channels };
}

/* Reads a spool through its file, so that its pages do not become resident. */
static int copy_span(struct spool *output, struct span *span, struct error *err)
{
	static const char zeros[ALIGNMENT];
	SCOPED_FREE char *piece = span->spool ? xmalloc(COPY_BYTES) : NULL;
	uint64_t from = span->offset;

	if (spool_append(output, zeros, -spool_length(output) % ALIGNMENT, err) < 0)
		return -1;
	span->offset = spool_length(output);
	if (!span->spool)
		return spool_append(output, span->start, span->length, err);
	for (uint64_t at = 0; at < span->length; at += COPY_BYTES) {
		size_t length = span->length - at < COPY_BYTES ? span->length - at : COPY_BYTES;

		if (spool_read(span->spool, from + at, piece, length, err) < 0 ||
		    spool_append(output, piece, length, err) < 0)
			return -1;
	}
	return 0;
}

/* Copies the arrays that are not in the output yet, and sets their offsets. */
static int place_arrays(struct cache_writer *writer, struct span *spans, size_t count,
			struct error *err)
{
	struct spool *output = cache_output(writer);
	uint64_t more = 0;

	for (struct span *span = spans; span < spans + count; span++) {
		span->spool = cache_spool_of(writer, span->start, &span->offset);
		more += span->start && span->spool != output ? span->length : 0;
	}
	if (more && cache_expect(writer, cache_written(writer) + more, err) < 0)
		return -1;
	for (struct span *span = spans; span < spans + count; span++)
		if (span->start && span->spool != output && copy_span(output, span, err) < 0)
			return -1;
	return 0;
}

static void put_fields(struct buf *out, const struct dataset *data)
{
	SCOPED_BUF struct buf schema = { 0 };

	wire_put_u64(out, data->count);
	wire_put_u64(out, data->shape.rank);
	for (size_t i = 0; i < SHAPE_DIMS; i++)
		wire_put_u64(out, data->shape.dim[i]);
	fields_put(out, numbers, data);
	wire_put_text(out, data->notes ? data->notes : "");
	if (data->schema)
		json_print(data->schema, 0, &schema);
	wire_put_text(out, buf_text(&schema));
	wire_put_u8(out, data->words != NULL);
	for (size_t i = 0; data->words && i < data->vocabulary; i++)
		wire_put_text(out, data->words[i]);
}

int dataset_image_write(struct cache_writer *writer, const struct dataset *splits,
			const struct opt_texts *paths, struct error *err)
{
	struct span spans[2 * ARRAYS];
	SCOPED_BUF struct buf trailer = { 0 };

	list_arrays(spans, &splits[DATA_TRAIN]);
	list_arrays(spans + ARRAYS, &splits[DATA_TEST]);
	if (place_arrays(writer, spans, ARRAY_SIZE(spans), err) < 0)
		return -1;
	wire_put_u8(&trailer, splits[DATA_TRAIN].tokenizer || splits[DATA_TEST].tokenizer);
	for (size_t part = 0; part < 2; part++) {
		SCOPED_BUF struct buf fields = { 0 };

		put_fields(&fields, &splits[part]);
		for (size_t i = part * ARRAYS; i < (part + 1) * ARRAYS; i++) {
			wire_put_u8(&fields, spans[i].start != NULL);
			wire_put_u64(&fields, spans[i].offset);
			wire_put_u64(&fields, spans[i].length);
		}
		for (size_t i = 0; splits[part].notes && i < paths->count; i++)
			wire_put_text(&fields, paths->values[i]);
		wire_put_bytes(&trailer, fields.data, fields.length);
	}
	wire_put_u64(&trailer, trailer.length);
	return spool_append(cache_output(writer), trailer.data, trailer.length, err);
}

static void get_fields(struct wire *wire, struct dataset *out)
{
	const char *schema;
	size_t length;

	out->count = wire_get_u64(wire);
	out->shape.rank = wire_get_u64(wire);
	for (size_t i = 0; i < SHAPE_DIMS; i++)
		out->shape.dim[i] = wire_get_u64(wire);
	fields_get(out, numbers, wire);
	out->notes = wire_get_text(wire);
	schema = wire_get_bytes(wire, &length);
	out->schema = length ? json_parse(schema, length, IGNORE_ERROR) : NULL;
	wire->failed |= (length && !out->schema) || out->shape.rank > SHAPE_DIMS;
	if (!wire_get_u8(wire) || out->vocabulary > wire->left)
		return;
	out->words = xcalloc(out->vocabulary, sizeof(*out->words));
	for (size_t i = 0; i < out->vocabulary; i++)
		out->words[i] = wire_get_text(wire);
}

static void *get_array(struct wire *wire, const struct mapped *file, bool copy)
{
	bool present = wire_get_u8(wire);
	uint64_t at = wire_get_u64(wire), length = wire_get_u64(wire);

	wire->failed |= present && (at > file->length || length > file->length - at);
	if (!present || wire->failed)
		return NULL;
	return copy ? memcpy(xmalloc(length + 1), file->bytes + at, length)
		    : (void *)(uintptr_t)(file->bytes + at);
}

/* Messages name a file as 'PATH', or as PATH: at the start of a word. */
static bool names_path(const char *notes, const char *at, const char *path)
{
	size_t length = strlen(path);
	bool quoted = at > notes && at[-1] == '\'';

	return length && strncmp(at, path, length) == 0 &&
	       (quoted ? at[length] == '\''
		       : at[length] == ':' && (at == notes || strchr("\n (", at[-1])));
}

/* The rest of `wire` has the original paths. Returns NULL for empty notes. */
static char *update_notes(const char *notes, struct wire *wire, const struct opt_texts *paths)
{
	size_t count = paths && notes[0] ? paths->count : 0;
	char **before = xcalloc(count + 1, sizeof(*before));
	struct buf out = { 0 };

	for (size_t i = 0; i < count; i++)
		before[i] = wire_get_text(wire);
	for (const char *at = notes; *at;) {
		size_t i = 0;

		while (i < count && !names_path(notes, at, before[i]))
			i++;
		if (i < count)
			buf_addf(&out, "%s", paths->values[i]);
		else
			buf_add(&out, at, 1);
		at += i < count ? strlen(before[i]) : 1;
	}
	texts_free(before, count);
	return out.data;
}

/* Takes ownership of `file`. */
static bool get_split(struct dataset *out, struct wire *wire, const struct mapped *file,
		      const struct opt_texts *paths)
{
	SCOPED_FREE char *notes = NULL;

	out->image = true;
	get_fields(wire, out);
	dataset_add_file(out, file, get_array(wire, file, false), 0);
	out->floats = get_array(wire, file, false);
	out->sparse.start = get_array(wire, file, false);
	out->sparse.index = get_array(wire, file, false);
	out->sparse.value = get_array(wire, file, false);
	out->targets = get_array(wire, file, false);
	out->rows = get_array(wire, file, false);
	out->scale = get_array(wire, file, true);
	out->shift = get_array(wire, file, true);
	notes = out->notes;
	out->notes = update_notes(notes, wire, paths);
	return !wire->failed;
}

static struct wire read_trailer(const struct mapped *file)
{
	size_t before = file->length > TAIL ? file->length - TAIL : 0;
	struct wire tail = wire_reader(file->bytes + before, file->length - before);
	uint64_t length = wire_get_u64(&tail);

	length = length <= before ? length : 0;
	return wire_reader(file->bytes + before - length, length);
}

static int map_split(struct dataset *out, enum data_part part, int fd,
		     const struct opt_texts *paths, bool *tokenized, struct error *err)
{
	struct cache_file *cached;
	struct mapped file;
	struct wire wire;
	const void *fields;
	size_t length;

	if (cache_file_adopt(&cached, fcntl(fd, F_DUPFD_CLOEXEC, 0), err) < 0)
		return -1;
	file = mapped_cached(cached);
	wire = read_trailer(&file);
	*tokenized = wire_get_u8(&wire);
	fields = wire_get_bytes(&wire, &length);
	if (part == DATA_TEST)
		fields = wire_get_bytes(&wire, &length);
	wire = wire_reader(fields, length);
	if (get_split(out, &wire, &file, paths))
		return 0;
	return error_set(err, "the converted data is damaged; remove it with `dstrain clean`");
}

int dataset_image_map(struct dataset *const splits[2], int fd, const struct opt_texts *paths,
		      bool *tokenized, struct error *err)
{
	bool ignored;
	int status = 0;

	for (enum data_part part = DATA_TRAIN; part <= DATA_TEST; part++) {
		if (splits[part])
			*splits[part] = (struct dataset){ 0 };
		if (splits[part] && status == 0)
			status = map_split(splits[part], part, fd, paths,
					   tokenized ? tokenized : &ignored, err);
	}
	for (size_t part = 0; part < 2 && status < 0; part++)
		if (splits[part])
			dataset_release(splits[part]);
	return status;
}
