/* Named arrays in the safetensors format; see the header. */
#include "lib/checkpoint/safetensors.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"

enum { ALIGNMENT = 8, LONGEST_HEADER = 100 * 1000 * 1000 }; /* limit of other readers */

static float from_float(const unsigned char *from)
{
	float value;

	memcpy(&value, from, sizeof(value));
	return value;
}

static float from_double(const unsigned char *from)
{
	double value;

	memcpy(&value, from, sizeof(value));
	return (float)value;
}

/* The upper half of a float. */
static float from_bfloat(const unsigned char *from)
{
	const unsigned char whole[] = { 0, 0, from[0], from[1] };

	return from_float(whole);
}

/* IEEE 754: a sign, 5 bits of exponent, 10 of mantissa. */
static float from_half(const unsigned char *from)
{
	int exponent = from[1] >> 2 & 31, mantissa = (from[1] & 3) << 8 | from[0];
	float size = exponent == 31 ? (mantissa ? NAN : INFINITY)
		     : exponent	    ? ldexpf((float)(1024 + mantissa), exponent - 25)
				    : ldexpf((float)mantissa, -24);

	return from[1] >> 7 ? -size : size;
}

static float from_long(const unsigned char *from)
{
	int64_t value;

	memcpy(&value, from, sizeof(value));
	return (float)value;
}

static float from_int(const unsigned char *from)
{
	int32_t value;

	memcpy(&value, from, sizeof(value));
	return (float)value;
}

static float from_byte(const unsigned char *from)
{
	return *from;
}

static const struct type {
	const char *name;
	size_t bytes;
	float (*read)(const unsigned char *from);
} types[] = {
	{ "F32", 4, from_float },   { "F64", 8, from_double }, { "F16", 2, from_half },
	{ "BF16", 2, from_bfloat }, { "I64", 8, from_long },   { "I32", 4, from_int },
	{ "U8", 1, from_byte },	    { "BOOL", 1, from_byte },
};

size_t safetensor_size(const struct safetensor *tensor)
{
	return tensor->count * types[tensor->type].bytes;
}

static void add_metadata(struct json *header, const struct json *schema)
{
	struct json *metadata = json_add_object(header, "__metadata__");
	SCOPED_BUF struct buf text = { 0 };

	json_add_text(metadata, "format", "pt"); /* Transformers refuses files without it */
	if (schema) {
		json_print(schema, 0, &text);
		json_add_text(metadata, "schema", buf_text(&text));
	}
}

static size_t add_header(struct buf *out, const struct safetensor *tensors, size_t count,
			 const struct type *type, const struct json *schema)
{
	SCOPED_JSON struct json *header = json_object_new();
	SCOPED_BUF struct buf text = { 0 };
	size_t start = 0;

	add_metadata(header, schema);
	for (size_t i = 0; i < count; i++) {
		struct json *entry = json_add_object(header, tensors[i].name);
		size_t range[] = { start, start + tensors[i].count * type->bytes };

		json_add_text(entry, "dtype", type->name);
		json_add_counts(entry, "shape", tensors[i].dim, tensors[i].rank);
		json_add_counts(entry, "data_offsets", range, ARRAY_SIZE(range));
		start = range[1];
	}
	json_print(header, 0, &text);
	if (schema && text.length > LONGEST_HEADER - ALIGNMENT)
		return add_header(out, tensors, count, type, NULL);
	while (text.length % ALIGNMENT)
		buf_add(&text, " ", 1);
	wire_put_u64(out, text.length);
	buf_add(out, text.data, text.length);
	return start;
}

size_t safetensors_header(struct buf *out, const struct safetensor *tensors, size_t count,
			  const struct json *schema)
{
	return add_header(out, tensors, count, &types[0], schema);
}

size_t safetensors_header_as(struct buf *out, const struct safetensor *tensors, size_t count,
			     const char *type)
{
	const struct type *found = types;

	while (strcmp(found->name, type) != 0)
		found++;
	return add_header(out, tensors, count, found, NULL);
}

/* Fills dims, rank and count. `most` is how many numbers the file could hold. */
static int read_shape(struct safetensor *tensor, const struct json *shape, size_t most,
		      struct error *err)
{
	bool larger = false; /* a dimension of 0 may follow */

	tensor->rank = json_size(shape);
	tensor->count = 1;
	if (!shape || tensor->rank > SAFETENSORS_DIMS)
		return error_set(err, "needs a 'shape' of at most %d dimensions", SAFETENSORS_DIMS);
	for (size_t i = 0; i < tensor->rank; i++) {
		uint64_t dim = json_count(json_at(shape, i), UINT64_MAX);

		if (dim == UINT64_MAX)
			return error_set(err, "'shape' must contain non-negative integers");
		larger = dim && (larger || tensor->count > most / dim);
		tensor->dim[i] = dim;
		tensor->count = larger ? tensor->count : tensor->count * dim;
	}
	return larger ? error_set(err, "is larger than the file") : 0;
}

static int read_range(struct safetensor *tensor, const struct json *range, size_t length,
		      struct error *err)
{
	uint64_t start = json_count(json_at(range, 0), UINT64_MAX);
	uint64_t end = json_count(json_at(range, 1), UINT64_MAX);

	if (json_size(range) != 2 || start == UINT64_MAX || end == UINT64_MAX || start > end)
		return error_set(err, "needs 'data_offsets' with a start and an end");
	if (end > length)
		return error_set(err, "ends at byte %llu, but there are only %zu bytes of data",
				 (unsigned long long)end, length);
	if (end - start != safetensor_size(tensor))
		return error_set(err, "has %llu bytes of data, but its shape needs %zu",
				 (unsigned long long)(end - start), safetensor_size(tensor));
	tensor->start = start;
	return 0;
}

static int read_type(struct safetensor *tensor, const char *name, struct error *err)
{
	SCOPED_BUF struct buf known = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		buf_addf(&known, "%s%s", i ? ", " : "", types[i].name);
		if (name && strcmp(types[i].name, name) == 0) {
			tensor->type = i;
			return 0;
		}
	}
	return error_set(err, "has unsupported dtype '%s'; expected one of %s", name ? name : "",
			 buf_text(&known));
}

static int read_tensor(struct safetensor *tensor, const struct json *entry, size_t length,
		       struct error *err)
{
	if (read_type(tensor, json_get_text(entry, "dtype"), err) < 0 ||
	    read_shape(tensor, json_get(entry, "shape"), length / types[tensor->type].bytes, err) <
		    0)
		return -1;
	return read_range(tensor, json_get(entry, "data_offsets"), length, err);
}

static int by_start(const void *a, const void *b)
{
	const struct safetensor *one = *(const struct safetensor *const *)a;
	const struct safetensor *two = *(const struct safetensor *const *)b;

	if (one->start != two->start)
		return one->start < two->start ? -1 : 1;
	return one->count < two->count ? -1 : one->count > two->count;
}

/* Every byte of data belongs to exactly one tensor. */
static int check_cover(const struct safetensors *file, size_t length, struct error *err)
{
	SCOPED_FREE const struct safetensor **sorted =
		xcalloc(file->count, sizeof(struct safetensor *));
	size_t expected = 0;

	for (size_t i = 0; i < file->count; i++)
		sorted[i] = &file->entries[i];
	qsort(sorted, file->count, sizeof(struct safetensor *), by_start);
	for (size_t i = 0; i < file->count; i++) {
		size_t start = sorted[i]->start;

		if (start < expected)
			return error_set(err, "tensor '%s' overlaps tensor '%s'", sorted[i]->name,
					 sorted[i - 1]->name);
		if (start > expected)
			return error_set(err, "%zu unused bytes before tensor '%s'",
					 start - expected, sorted[i]->name);
		expected = start + safetensor_size(sorted[i]);
	}
	if (expected != length)
		return error_set(err, "%zu unused bytes after the last tensor", length - expected);
	return 0;
}

static int read_entries(struct safetensors *out, const struct json *header, size_t length,
			struct error *err)
{
	out->entries = xcalloc(json_size(header), sizeof(*out->entries));
	for (size_t i = 0; i < json_size(header); i++) {
		struct safetensor *tensor = &out->entries[out->count];
		const char *name = json_key_at(header, i);

		if (!name)
			return error_set(err, "the safetensors header is not a JSON object");
		if (strcmp(name, "__metadata__") == 0)
			continue;
		if (read_tensor(tensor, json_at(header, i), length, err) < 0)
			return error_prefix(err, "tensor '%s'", name);
		tensor->name = xstrdup(name);
		out->count++;
	}
	return check_cover(out, length, err);
}

size_t safetensors_header_length(const void *bytes, size_t length)
{
	struct wire wire = wire_reader(bytes, length);
	uint64_t header_length = wire_get_u64(&wire);

	if (wire.failed)
		return 0;
	/* An excessive length is an error of safetensors_read_header. */
	return sizeof(header_length) + (header_length > LONGEST_HEADER ? 0 : (size_t)header_length);
}

struct json *safetensors_schema(const void *bytes, size_t length)
{
	size_t end = safetensors_header_length(bytes, length);
	const char *header = (const char *)bytes + sizeof(uint64_t), *text;
	SCOPED_JSON struct json *json = NULL;

	if (end <= sizeof(uint64_t) || end > length)
		return NULL;
	json = json_parse(header, end - sizeof(uint64_t), IGNORE_ERROR);
	text = json_get_text(json_get(json, "__metadata__"), "schema");
	return text ? json_parse(text, strlen(text), IGNORE_ERROR) : NULL;
}

int safetensors_read_header(struct safetensors *out, const void *bytes, size_t length, size_t size,
			    struct error *err)
{
	struct wire wire = wire_reader(bytes, length);
	uint64_t header_length = wire_get_u64(&wire);
	SCOPED_JSON struct json *header = NULL;
	int status;

	*out = (struct safetensors){ 0 };
	if (wire.failed)
		return error_set(err, "not a safetensors file: only %zu bytes", length);
	if (header_length > wire.left || header_length > LONGEST_HEADER)
		return error_set(err,
				 "not a safetensors file, or truncated: the header needs %llu "
				 "bytes, but the file has only %zu",
				 (unsigned long long)header_length, size);
	header = json_parse((const char *)wire.next, header_length, err);
	if (!header)
		return error_prefix(err, "safetensors header");
	status = read_entries(out, header, size - sizeof(header_length) - header_length, err);
	if (status < 0)
		safetensors_release(out);
	return status;
}

int safetensors_read(struct safetensors *out, const void *bytes, size_t length, struct error *err)
{
	const unsigned char *data;

	if (safetensors_read_header(out, bytes, length, length, err) < 0)
		return -1;
	data = (const unsigned char *)bytes + safetensors_header_length(bytes, length);
	for (size_t i = 0; i < out->count; i++)
		out->entries[i].bytes = data + out->entries[i].start;
	return 0;
}

void safetensor_floats(const struct safetensor *tensor, float *to)
{
	const struct type *type = &types[tensor->type];
	size_t rows = tensor->transposed ? tensor->dim[0] : 1, columns = tensor->count / rows;

	if (type->read == from_float && rows == 1) {
		if (tensor->count)
			memcpy(to, tensor->bytes, tensor->count * sizeof(*to));
		return;
	}
	for (size_t i = 0; i < rows; i++)
		for (size_t j = 0; j < columns; j++)
			to[i * columns + j] =
				type->read(tensor->bytes + (j * rows + i) * type->bytes);
}

size_t safetensors_add(struct safetensors *file, const struct safetensor *tensor, const char *type)
{
	struct safetensor *added;

	file->entries = xgrow(file->entries, file->count, sizeof(*file->entries));
	added = &file->entries[file->count++];
	*added = *tensor;
	added->name = xstrdup(tensor->name);
	while (strcmp(types[added->type].name, type) != 0)
		added->type++;
	added->count = 1;
	for (size_t i = 0; i < added->rank; i++)
		added->count *= added->dim[i];
	return safetensor_size(added);
}

bool safetensor_equal(const struct safetensor *a, const struct safetensor *b)
{
	return a->type == b->type && a->count == b->count &&
	       memcmp(a->bytes, b->bytes, safetensor_size(a)) == 0;
}

const struct safetensor *safetensors_find(const struct safetensors *file, const char *name)
{
	for (size_t i = 0; i < file->count; i++)
		if (strcmp(file->entries[i].name, name) == 0)
			return &file->entries[i];
	return NULL;
}

void safetensors_release(struct safetensors *file)
{
	for (size_t i = 0; i < file->count; i++)
		free(file->entries[i].name);
	free(file->entries);
	*file = (struct safetensors){ 0 };
}

const char *safetensor_type(const struct safetensor *tensor)
{
	return types[tensor->type].name;
}
