/* Reader of NumPy's file format for one array (NEP 1): magic, version, header length, a Python
 * dictionary, and the elements. */
#include "runtime/data/core/npy_file.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/base/wire.h"
#include "runtime/data/core/npz_file.h"
#include "runtime/data/text/signature.h"

enum { MAGIC = 6, MOST_HEADER = 1 << 16, MOST_CHARACTERS = 1 << 16 };

/* The dictionary's value for a key, or NULL. */
static const char *value_of(const char *header, const char *key)
{
	const char *at = strstr(header, key);

	if (!at)
		return NULL;
	at += strlen(key);
	at += strspn(at, " ");
	return *at == ':' ? at + 1 + strspn(at + 1, " ") : NULL;
}

static bool is_supported(char kind, size_t size)
{
	if (kind == 'U' || kind == 'S')
		return size > 0 && size <= MOST_CHARACTERS;
	if (size == 1)
		return kind == 'b' || kind == 'i' || kind == 'u';
	return (size == 2 || size == 4 || size == 8) && (kind == 'f' || kind == 'i' || kind == 'u');
}

/* A dtype such as '<f4' has a byte order, a kind and a size. */
static int read_type(struct npy_file *out, const char *header, struct error *err)
{
	const char *type = value_of(header, "'descr'");
	size_t length = type && *type == '\'' ? strcspn(++type, "'") : 0, size = 0, end = 2;

	if (type && *type == '[')
		return npy_file_error(
			err, out,
			"is a structured array; save a plain one, such as the result of "
			"numpy.lib.recfunctions.structured_to_unstructured()");
	if (length < 2 || !strchr("<>|", type[0]))
		return npy_file_error(err, out, "has a corrupt .npy header");
	if (type[1] == 'O')
		return npy_file_error(err, out,
				      "is an array of pickled Python objects; save it after "
				      "astype('float32'), or astype(str) for text labels");
	for (; type[end] >= '0' && type[end] <= '9' && size <= MOST_CHARACTERS; end++)
		size = size * 10 + (size_t)(type[end] - '0');
	if (end != length || !is_supported(type[1], size))
		return npy_file_error(
			err, out, "has unsupported dtype '%.*s'; save it after astype('float32')",
			(int)(length < 20 ? length : 20), type);
	out->big_endian = type[0] == '>';
	out->kind = type[1] == 'b' ? 'u' : type[1];
	out->width = out->kind == 'U' ? 4 * size : size;
	return 0;
}

static int read_shape(struct npy_file *out, const char *header, struct error *err)
{
	const char *at = value_of(header, "'shape'");

	out->count = 1;
	for (at = at && *at == '(' ? at + 1 : ""; *at >= '0' && *at <= '9';) {
		size_t dim = 0;

		for (; *at >= '0' && *at <= '9'; at++)
			dim = dim < SIZE_MAX / 100 ? dim * 10 + (size_t)(*at - '0') : dim;
		if (out->rank == NPY_MOST_RANK)
			return npy_file_error(err, out, "has more than %d dimensions",
					      NPY_MOST_RANK);
		if (dim == 0)
			return npy_file_error(err, out, "is empty: dimension %zu is 0", out->rank);
		if (dim > SIZE_MAX / 64 / out->count)
			return npy_file_error(err, out,
					      "has an invalid header: the array is too large");
		out->dim[out->rank++] = dim;
		out->count *= dim;
		at += strspn(at, "L, "); /* Python 2 wrote "3L" */
	}
	if (*at != ')' || out->rank == 0)
		return npy_file_error(
			err, out, "contains a scalar or has a corrupt header; expected an array");
	return 0;
}

static int npy_file_read_header(struct npy_file *out, const char *header, struct error *err)
{
	const char *fortran = value_of(header, "'fortran_order'");

	if (!fortran || (strncmp(fortran, "False", 5) != 0 && strncmp(fortran, "True", 4) != 0))
		return npy_file_error(err, out, "has a corrupt .npy header");
	if (read_type(out, header, err) < 0 || read_shape(out, header, err) < 0)
		return -1;
	for (size_t i = 0, stride = 1; i < out->rank; i++) {
		size_t axis = *fortran == 'T' ? i : out->rank - 1 - i;

		out->stride[axis] = stride;
		stride *= out->dim[axis];
	}
	return 0;
}

static int check_length(const struct npy_file *out, uint64_t bytes, struct error *err)
{
	size_t there = bytes / out->width;

	if (there < out->count)
		return npy_file_error(err, out, "is truncated: it has %zu of %zu elements", there,
				      out->count);
	if (bytes > out->count * out->width)
		return npy_file_error(err, out, "has extra bytes after its %zu elements",
				      out->count);
	return 0;
}

/* `bytes` is the size of the whole file, of which out->file may hold only the start. */
static int parse(struct npy_file *out, uint64_t bytes, struct error *err)
{
	struct wire wire;
	size_t length, start;
	SCOPED_FREE char *header = NULL;

	if (out->file.length < MAGIC || memcmp(out->file.bytes, "\x93NUMPY", MAGIC) != 0)
		return signature_check(out->file.bytes, out->file.length, true, out->path, err) < 0
			       ? -1
			       : npy_file_error(err, out, "is not a .npy file");
	if (out->file.length < MAGIC + 4)
		return npy_file_error(err, out, "is truncated: its header is incomplete");
	wire = wire_reader(out->file.bytes + MAGIC, out->file.length - MAGIC);
	length = wire_get_u16(&wire) & 0xff; /* version: major, minor */
	if (length < 1 || length > 3)
		return npy_file_error(err, out, "has unsupported .npy version %zu", length);
	length = length == 1 ? wire_get_u16(&wire) : wire_get_u32(&wire);
	if (length > MOST_HEADER)
		return npy_file_error(err, out, "has a header of more than %d bytes", MOST_HEADER);
	if (wire.failed || length > wire.left)
		return npy_file_error(err, out, "is truncated: its header is incomplete");
	header = xstrndup((const char *)wire.next, length);
	start = out->file.length - wire.left + length;
	if (npy_file_read_header(out, header, err) < 0 || check_length(out, bytes - start, err) < 0)
		return -1;
	out->elements = out->file.bytes + start;
	out->present = (out->file.length - start) / out->width;
	return 0;
}

static int open_member(struct npy_file *out, const struct npz_file *archive,
		       const struct npz_query *query, bool whole, struct error *err)
{
	const struct npz_array *array = npz_file_find(archive, query, err);

	if (!array || (whole ? npz_file_map : npz_file_head)(archive, array, &out->file, err) < 0)
		return -1;
	out->array = xstrdup(array->name);
	out->name = xasprintf("'%s' (array '%s')", out->path, array->name);
	return parse(out, array->bytes, err);
}

static int open_plain(struct npy_file *out, const struct npz_query *query, struct error *err)
{
	out->name = xasprintf("'%s'", out->path);
	if (mapped_open(&out->file, out->path, err) < 0 || parse(out, out->file.length, err) < 0)
		return -1;
	if (query->split == NPZ_TEST)
		return npy_file_error(
			err, out,
			"has only the training samples; set data.test.x to the test file");
	if (query->with_samples)
		return npy_file_error(err, out,
				      "has only the samples; set data.%s.y to the label file",
				      query->split == NPZ_TRAIN ? "train" : "test");
	return 0;
}

static int open_array(struct npy_file *out, const char *path, const struct npz_query *query,
		      bool whole, struct error *err)
{
	SCOPED(npz_file_release) struct npz_file archive = { 0 };
	int status = npz_file_open(&archive, path, err);

	*out = (struct npy_file){ .path = path };
	if (status == 0)
		status = archive.count ? open_member(out, &archive, query, whole, err)
				       : open_plain(out, query, err);
	if (status < 0)
		npy_file_release(out);
	return status;
}

int npy_file_open(struct npy_file *out, const char *path, const struct npz_query *query,
		  struct error *err)
{
	return open_array(out, path, query, true, err);
}

int npy_file_peek(struct npy_file *out, const char *path, const struct npz_query *query,
		  struct error *err)
{
	return open_array(out, path, query, false, err);
}

int npy_file_error(struct error *err, const struct npy_file *file, const char *format, ...)
{
	char text[sizeof(err->text)];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	error_set(err, "%s %s", file->name, text);
	return error_set_file(err, file->path);
}

int npy_file_blame(const struct npy_file *file, size_t sample, struct error *err)
{
	err->at.sample = sample + 1;
	error_set_file(err, file->path);
	return error_prefix(err, "'%s': sample %zu", file->path, sample + 1);
}

bool npy_file_has_text(const struct npy_file *file)
{
	return file->kind == 'U' || file->kind == 'S';
}

/* IEEE 754 binary16 has a sign, 5 bits of exponent with a bias of 15, and 10 bits of fraction. */
static double half_value(uint64_t bits)
{
	uint64_t exponent = bits >> 10 & 31, fraction = bits & 1023;
	double size = (double)(exponent ? (1024 + fraction) << (exponent - 1) : fraction) * 0x1p-24;

	if (exponent == 31)
		size = fraction ? NAN : INFINITY;
	return bits >> 15 ? -size : size;
}

double npy_file_element(const struct npy_file *file, size_t i)
{
	size_t width = file->width;
	uint64_t bits = bytes_integer(file->elements + i * width, width, file->big_endian);
	double real;
	float single;

	if (file->kind == 'f' && width == 2)
		return half_value(bits);
	if (file->kind == 'f' && width == sizeof(single)) {
		memcpy(&single, &(uint32_t){ (uint32_t)bits }, sizeof(single));
		return single;
	}
	if (file->kind == 'f') {
		memcpy(&real, &bits, sizeof(real));
		return real;
	}
	if (file->kind == 'i' && width < 8 && bits >> (8 * width - 1))
		bits |= UINT64_MAX << 8 * width;
	return file->kind == 'i' ? (double)(int64_t)bits : (double)bits;
}

bool npy_file_text(const struct npy_file *file, size_t i, struct buf *out)
{
	const uint8_t *at = file->elements + i * file->width;
	size_t unit = file->kind == 'U' ? 4 : 1, length = file->width;

	while (length && !bytes_integer(at + length - unit, unit, false)) /* padding */
		length -= unit;
	out->length = 0;
	buf_add(out, "", 0);
	for (size_t k = 0, step; k < length; k += step) {
		uint32_t code = (uint32_t)bytes_integer(at + k, unit, file->big_endian);
		unsigned char bytes[4];

		step = unit == 1 ? utf8_next(at + k, length - k, &code) : unit;
		if (step == 0 || code == 0 || code > UTF8_MOST || (code >= 0xd800 && code < 0xe000))
			return false;
		buf_add(out, bytes, utf8_put(bytes, code));
	}
	return true;
}

void npy_file_release(struct npy_file *file)
{
	mapped_release(&file->file);
	free(file->array);
	free(file->name);
	*file = (struct npy_file){ 0 };
}
