/* A safetensors file that arrives in pieces. */
#include "lib/checkpoint/safetensors_stream.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/selection.h"

/* Finds the array that starts at the position; arrays nearly always are in order. */
static void stream_next(struct safetensors_stream *stream)
{
	size_t count = stream->file.count, i = stream->current;

	stream->done = 0;
	if (stream->at == stream->data)
		return;
	while (stream->file.entries[i].start != stream->at || stream->file.entries[i].count == 0)
		i = (i + 1) % count;
	stream->current = i;
}

/* Replaces the file's arrays by the items, which are empty unless the file has them. */
static void stream_select(struct safetensors_stream *stream)
{
	struct safetensors items = { 0 };

	stream->data = 0;
	for (size_t i = 0; i < stream->selection->count; i++) {
		const struct selection_item *item = &stream->selection->items[i];
		struct safetensor array = { .name = item->name, .rank = 1, .start = stream->data };

		array.dim[0] = selection_find(&stream->file, item) ? item->count : 0;
		stream->data += safetensors_add(&items, &array, "F32");
	}
	safetensors_release(&stream->file);
	stream->file = items;
}

static int stream_begin(struct safetensors_stream *stream, struct error *err)
{
	const struct buf *rest = &stream->rest;
	size_t header = safetensors_header_length(rest->data, rest->length);

	if ((header == 0 || rest->length < header) && rest->length < stream->size)
		return 0;
	if (safetensors_read_header(&stream->file, rest->data, rest->length, stream->size, err) < 0)
		return -1;
	stream->begun = true;
	stream->data = stream->size - header;
	stream->to = xcalloc(stream->selection ? stream->selection->count : stream->file.count,
			     sizeof(*stream->to));
	buf_consume(&stream->rest, header);
	if (stream->place(stream->arg, &stream->file, stream->to, err) < 0)
		return -1;
	if (stream->selection)
		stream_select(stream);
	stream_next(stream);
	return 0;
}

/* Puts whole numbers of the current array in place; returns the bytes used. */
static size_t stream_use(struct safetensors_stream *stream, const char *bytes, size_t length)
{
	struct safetensor part = stream->file.entries[stream->current];
	size_t width = safetensor_size(&part) / part.count, left = part.count - stream->done;
	float *to = stream->to[stream->current];

	part.count = length / width < left ? length / width : left;
	part.bytes = (const unsigned char *)bytes;
	if (to)
		safetensor_floats(&part, to + stream->done);
	stream->done += part.count;
	stream->at += part.count * width;
	if (part.count == left)
		stream_next(stream);
	return part.count * width;
}

int safetensors_stream_add(struct safetensors_stream *stream, const void *bytes, size_t length,
			   struct error *err)
{
	struct buf *rest = &stream->rest;
	size_t used = 0, more = 1;

	buf_add(rest, bytes, length);
	if (!stream->begun && stream_begin(stream, err) < 0)
		return -1;
	while (stream->begun && more && stream->at < stream->data) {
		more = stream_use(stream, rest->data + used, rest->length - used);
		used += more;
	}
	buf_consume(rest, used);
	return 0;
}

int safetensors_stream_end(const struct safetensors_stream *stream, struct error *err)
{
	if (stream->begun && stream->at == stream->data)
		return 0;
	return error_set(err, "is truncated");
}

void safetensors_stream_release(struct safetensors_stream *stream)
{
	buf_release(&stream->rest);
	safetensors_release(&stream->file);
	free(stream->to);
	*stream = (struct safetensors_stream){ 0 };
}
