/* Common part of sparsifying schemes: payloads with some coordinates of a span. */
#include "runtime/compress/core/sparse.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/indices.h"
#include "runtime/compress/core/compress.h"

size_t sparse_share(double share, size_t count)
{
	size_t chosen = (size_t)ceil(share * (double)count);

	return chosen < count ? chosen : count;
}

size_t sparse_bound(size_t chosen, size_t count)
{
	return chosen * sizeof(float) + indices_bound(chosen, count);
}

size_t sparse_encode(const float *x, size_t count, struct select_threshold selection, size_t chosen,
		     unsigned char *out)
{
	unsigned char *values = out, *end = out + chosen * sizeof(float);
	struct index_writer writer = indices_write(end, chosen, count);

	for (size_t i = 0; values < end; i++) {
		i = select_next(&selection, x, count, i);
		memcpy(values, &x[i], sizeof(x[i]));
		values += sizeof(x[i]);
		indices_put(&writer, i);
	}
	return (size_t)(indices_end(&writer) - out);
}

/* Opens a reader of the indices, which follow the values. */
static int open_payload(struct index_reader *reader, const unsigned char *bytes, size_t length,
			size_t chosen, size_t count, struct error *err)
{
	size_t values = chosen * sizeof(float);

	if (chosen > count || length < values)
		return error_set(
			err,
			"invalid compressed payload: %zu bytes cannot hold %zu of %zu coordinates",
			length, chosen, count);
	*reader = indices_read(bytes + values, length - values, chosen, count);
	return 0;
}

static int refuse_indices(size_t length, struct error *err)
{
	return error_set(err, "invalid compressed payload of %zu bytes: corrupt indices", length);
}

static int close_payload(const struct index_reader *reader, size_t length, size_t chosen,
			 struct error *err)
{
	if (indices_ended(reader))
		return 0;
	return error_set(
		err, "invalid compressed payload of %zu bytes: extra data after %zu coordinates",
		length, chosen);
}

int sparse_decode_add(const unsigned char *bytes, size_t length, size_t chosen, float scale,
		      float *y, size_t count, struct error *err)
{
	struct index_reader reader;
	size_t i;

	if (open_payload(&reader, bytes, length, chosen, count, err) < 0)
		return -1;
	for (size_t k = 0; k < chosen; k++) {
		float value;

		if (!indices_next(&reader, &i))
			return refuse_indices(length, err);
		memcpy(&value, bytes + k * sizeof(value), sizeof(value));
		y[i] += scale * value;
	}
	return close_payload(&reader, length, chosen, err);
}

size_t sparse_pack(const uint32_t *indices, const float *values, size_t chosen, size_t first,
		   size_t count, unsigned char *out)
{
	unsigned char *end = out + chosen * sizeof(*values);
	struct index_writer writer = indices_write(end, chosen, count);

	if (chosen > 0)
		memcpy(out, values, chosen * sizeof(*values));
	for (size_t k = 0; k < chosen && chosen < count; k++)
		indices_put(&writer, indices[k] - first);
	return (size_t)(indices_end(&writer) - out);
}

int sparse_unpack(const unsigned char *bytes, size_t length, size_t chosen, size_t first,
		  size_t count, struct compress_pairs *pairs, struct error *err)
{
	struct index_reader reader;
	size_t i;

	if (open_payload(&reader, bytes, length, chosen, count, err) < 0)
		return -1;
	if (chosen > 0)
		memcpy(pairs->values, bytes, chosen * sizeof(*pairs->values));
	for (size_t k = 0; k < chosen; k++) {
		if (!indices_next(&reader, &i))
			return refuse_indices(length, err);
		pairs->indices[k] = (uint32_t)(first + i);
	}
	pairs->count = chosen;
	return close_payload(&reader, length, chosen, err);
}

void sparse_put_header(unsigned char *out, size_t chosen)
{
	uint32_t word = (uint32_t)chosen;

	memcpy(out, &word, SPARSE_HEADER);
}

int sparse_get_header(const unsigned char *bytes, size_t length, size_t most, size_t *chosen,
		      struct error *err)
{
	uint32_t word;

	if (length < SPARSE_HEADER)
		return error_set(err, "invalid compressed payload of %zu bytes: truncated header",
				 length);
	memcpy(&word, bytes, SPARSE_HEADER);
	if (word > most)
		return error_set(
			err, "invalid compressed payload: %u coordinates exceed the maximum of %zu",
			word, most);
	*chosen = word;
	return 0;
}

/* The values dominate: indices take a bit each for nearly all coordinates, and for fewer, less than
 * the values that are omitted. */
size_t sparse_bound_upto(size_t most, size_t count)
{
	return SPARSE_HEADER +
	       (most < count ? sparse_bound(most, count) : count * sizeof(float) + (count + 7) / 8);
}

size_t sparse_encode_any(const float *x, size_t count, struct select_threshold selection,
			 size_t chosen, unsigned char *out)
{
	sparse_put_header(out, chosen);
	return SPARSE_HEADER + sparse_encode(x, count, selection, chosen, out + SPARSE_HEADER);
}

size_t sparse_all(const void *params, size_t count)
{
	(void)params;
	return count;
}

int sparse_decode_any(const unsigned char *bytes, size_t length, size_t most, float scale, float *y,
		      size_t count, struct error *err)
{
	size_t chosen = 0;

	if (sparse_get_header(bytes, length, most, &chosen, err) < 0)
		return -1;
	return sparse_decode_add(bytes + SPARSE_HEADER, length - SPARSE_HEADER, chosen, scale, y,
				 count, err);
}

int sparse_unpack_any(const unsigned char *bytes, size_t length, size_t most, size_t first,
		      size_t count, struct compress_pairs *pairs, struct error *err)
{
	size_t chosen = 0;

	if (sparse_get_header(bytes, length, most, &chosen, err) < 0)
		return -1;
	return sparse_unpack(bytes + SPARSE_HEADER, length - SPARSE_HEADER, chosen, first, count,
			     pairs, err);
}

/* Three epochs of Fashion-MNIST by label, 8 ranks: topk 85 %, cat 84, dgc diverges, powersgd 87. */
bool sparse_advise(const struct compress_conditions *conditions, struct buf *out)
{
	if (!conditions->uneven_labels || conditions->ranks < 2)
		return false;
	buf_addf(out,
		 "sparse gradients lose accuracy on non-IID data; set compress.scheme=powersgd");
	return true;
}
