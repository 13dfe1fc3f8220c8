/*
 * A parsed dataset as the bytes of a file: its arrays, then all else, in one order for writing and
 * reading, and the length of that as u64. Both sides are one program on one machine, so arrays are
 * as in memory.
 */
#include "runtime/data/core/dataset_image.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/system/file.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/mapped.h"

enum { ALIGNMENT = 64, TAIL = 8 };

struct writer {
	int fd;
	uint64_t at;
	struct buf head;
	bool failed;
};

static void put_bytes(struct writer *writer, const void *bytes, size_t length)
{
	writer->failed = writer->failed || file_write_all(writer->fd, bytes, length) < 0;
	writer->at += length;
}

/* `bytes` may be NULL if there is no such array. */
static void put_array(struct writer *writer, const void *bytes, size_t length)
{
	static const char zeros[ALIGNMENT];

	wire_put_u8(&writer->head, bytes != NULL);
	if (!bytes)
		return;
	put_bytes(writer, zeros, (ALIGNMENT - writer->at % ALIGNMENT) % ALIGNMENT);
	wire_put_u64(&writer->head, writer->at);
	put_bytes(writer, bytes, length);
}

static void put_numbers(struct buf *head, const struct dataset *dataset)
{
	wire_put_u64(head, dataset->count);
	wire_put_u64(head, dataset->shape.rank);
	for (size_t i = 0; i < dataset->shape.rank; i++)
		wire_put_u64(head, dataset->shape.dim[i]);
	wire_put_u64(head, dataset->stride);
	wire_put_u64(head, dataset->token_width);
	wire_put_u64(head, dataset->labels);
	wire_put_u64(head, dataset->classes);
	wire_put_u64(head, dataset->vocabulary);
	wire_put_f64(head, dataset->target_shift);
	wire_put_f64(head, dataset->target_scale);
	wire_put_text(head, dataset->notes ? dataset->notes : "");
}

static void get_numbers(struct wire *wire, struct dataset *out)
{
	out->count = wire_get_u64(wire);
	out->shape.rank = wire_get_u64(wire);
	for (size_t i = 0; i < out->shape.rank && i < SHAPE_DIMS; i++)
		out->shape.dim[i] = wire_get_u64(wire);
	out->stride = wire_get_u64(wire);
	out->token_width = wire_get_u64(wire);
	out->labels = wire_get_u64(wire);
	out->classes = wire_get_u64(wire);
	out->vocabulary = wire_get_u64(wire);
	out->target_shift = wire_get_f64(wire);
	out->target_scale = wire_get_f64(wire);
	out->notes = wire_get_text(wire);
	if (!out->notes[0]) {
		free(out->notes);
		out->notes = NULL;
	}
}

int dataset_image_write(int fd, const struct dataset *dataset, struct error *err)
{
	const struct sparse_rows *sparse = &dataset->sparse;
	size_t features = shape_count(&dataset->shape), count = dataset->count;
	size_t values = sparse->start ? sparse->start[count] : 0;
	struct writer writer = { .fd = fd };
	const uint8_t *tokens = dataset->piece_count ? dataset->pieces[0].start : NULL;
	size_t token_bytes = tokens ? (count - 1) * dataset->stride +
					      (dataset->labels + 1) * dataset->token_width
				    : 0;
	struct buf length = { 0 };

	put_numbers(&writer.head, dataset);
	put_array(&writer, tokens, token_bytes);
	put_array(&writer, dataset->floats, count * features * sizeof(float));
	put_array(&writer, sparse->start, (count + 1) * sizeof(*sparse->start));
	put_array(&writer, sparse->start ? sparse->index : NULL, values * sizeof(*sparse->index));
	put_array(&writer, sparse->start ? sparse->value : NULL, values * sizeof(*sparse->value));
	put_array(&writer, dataset->targets, count * dataset->labels * sizeof(float));
	wire_put_u64(&length, writer.head.length);
	put_bytes(&writer, writer.head.data, writer.head.length);
	put_bytes(&writer, length.data, length.length);
	buf_release(&writer.head);
	buf_release(&length);
	return writer.failed ? error_set(err, "cannot write the dataset to shared memory: %s",
					 strerror(errno))
			     : 0;
}

static void *get_array(struct wire *wire, const struct mapped *file)
{
	uint64_t at = wire_get_u8(wire) ? wire_get_u64(wire) : UINT64_MAX;

	return at < file->length ? (void *)(uintptr_t)(file->bytes + at) : NULL;
}

static int map_file(struct mapped *out, int fd, struct error *err)
{
	struct stat about;
	void *bytes;

	if (fstat(fd, &about) < 0 || about.st_size < TAIL)
		return error_set(err, "the dataset that another rank loaded into shared memory is "
				      "missing or incomplete (protocol error)");
	bytes = mmap(NULL, (size_t)about.st_size, PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		return error_set(err, "cannot map the shared dataset: %s", strerror(errno));
	*out = (struct mapped){ .bytes = bytes, .length = (size_t)about.st_size, .shared = true };
	return 0;
}

int dataset_image_map(struct dataset *out, int fd, struct error *err)
{
	struct mapped file;
	struct wire wire;
	const uint8_t *tokens;
	uint64_t length;

	*out = (struct dataset){ 0 };
	if (map_file(&file, fd, err) < 0)
		return -1;
	wire = wire_reader(file.bytes + file.length - TAIL, TAIL);
	length = wire_get_u64(&wire);
	if (length > file.length - TAIL) {
		mapped_release(&file);
		return error_set(err, "the dataset that another rank loaded into shared memory is "
				      "missing or incomplete (protocol error)");
	}
	wire = wire_reader(file.bytes + file.length - TAIL - length, length);
	get_numbers(&wire, out);
	tokens = get_array(&wire, &file);
	out->floats = get_array(&wire, &file);
	out->sparse.start = get_array(&wire, &file);
	out->sparse.index = get_array(&wire, &file);
	out->sparse.value = get_array(&wire, &file);
	out->targets = get_array(&wire, &file);
	out->image = true;
	dataset_add_file(out, &file, tokens, 0);
	return 0;
}
