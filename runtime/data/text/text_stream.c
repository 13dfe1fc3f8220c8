/* Streams text in chunks of whole lines. */
#include "runtime/data/text/text_stream.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/stream/input.h"
#include "runtime/data/text/signature.h"
#include "runtime/data/text/spelling.h"

enum { READ = 1 << 20 };

int text_stream_open(struct text_stream *stream, const char *path, struct error *err)
{
	*stream = (struct text_stream){ 0 };
	return input_open(&stream->input, path, err);
}

const char *text_stream_name(const struct text_stream *stream)
{
	return input_name(stream->input);
}

size_t text_stream_count_lines(const char *text, size_t length)
{
	enum { BLOCK = 128 }; /* compilers vectorise a loop of constant length */
	size_t lines = 0, i = 0;

	for (; i + BLOCK <= length; i += BLOCK) {
		unsigned char count = 0;

		for (size_t k = 0; k < BLOCK; k++)
			count = (unsigned char)(count + (text[i + k] == '\n'));
		lines += count;
	}
	for (; i < length; i++)
		lines += text[i] == '\n';
	return lines;
}

/* Identifies the format and the encoding, once enough bytes have arrived. */
static int stream_begin(struct text_stream *stream, struct error *err)
{
	const char *name = text_stream_name(stream);
	struct buf *raw = &stream->raw;

	if (!stream->ended && raw->length < READ && !memchr(raw->data, '\n', raw->length))
		return 0;
	if (signature_check(raw->data, raw->length, stream->markup, name, err) < 0)
		return -1;
	decode_begin(&stream->decoder, raw, stream->ended);
	stream->begun = true;
	if (!decode_is_wide(&stream->decoder) && memchr(raw->data, '\0', raw->length))
		return error_file(err, name, "is not a text file");
	return 0;
}

/* Moves `length` raw bytes to the decoded text. */
static int take_part(struct text_stream *stream, size_t length, struct buf *text, struct error *err)
{
	struct buf *part = &stream->part, all = stream->raw;

	stream->raw = *part;
	stream->raw.length = 0;
	buf_add(&stream->raw, all.data + length, all.length - length);
	*part = all;
	part->length = length;
	part->data[length] = '\0';
	if (decode_part(&stream->decoder, part, text_stream_name(stream), stream->lines + 1, err) <
	    0)
		return -1;
	if (stream->compose)
		spelling_compose(part);
	stream->lines += text_stream_count_lines(part->data, part->length);
	buf_add(text, part->data, part->length);
	return 0;
}

/* A small file needs only a small buffer. */
static size_t read_length(struct text_stream *stream)
{
	double done, total;

	input_progress(stream->input, &done, &total);
	return total > 0 && total < READ && text_stream_can_seek(stream) ? (size_t)total + 1 : READ;
}

int text_stream_read(struct text_stream *stream, struct buf *text, struct error *err)
{
	size_t length = 0;

	while (length == 0 && !stream->ended) {
		int got;

		if (stream->raw.length > TEXT_STREAM_LINE) {
			error_set(err, "the line is longer than the limit of %d MiB",
				  TEXT_STREAM_LINE >> 20);
			return error_prefix_line(err, text_stream_name(stream), stream->lines + 1);
		}
		got = input_read(stream->input, &stream->raw, read_length(stream), err);
		stream->ended = got == 0;
		if (got < 0 || (!stream->begun && stream_begin(stream, err) < 0))
			return -1;
		if (stream->ended)
			length = stream->raw.length;
		else if (stream->begun)
			length = decode_whole_lines(&stream->decoder, &stream->raw);
	}
	if (length > 0 && take_part(stream, length, text, err) < 0)
		return -1;
	return length > 0;
}

bool text_stream_can_seek(struct text_stream *stream)
{
	double done, total;

	input_progress(stream->input, &done, &total);
	return !decode_is_wide(&stream->decoder) && input_seek(stream->input, (size_t)done);
}

int text_stream_piece(struct text_stream *stream, size_t offset, size_t length, struct buf *text,
		      struct error *err)
{
	struct buf *raw = &stream->raw;
	const char *first;
	int got;

	raw->length = 0;
	if (!input_seek(stream->input, offset))
		return error_set(err, "cannot seek in '%s'", text_stream_name(stream));
	got = input_read(stream->input, raw, length, err);
	if (got < 0)
		return -1;
	first = memchr(raw->data, stream->decoder.returns ? '\r' : '\n', raw->length);
	if (!first)
		return 0;
	buf_consume(raw, (size_t)(first + 1 - raw->data));
	take_part(stream, got ? decode_whole_lines(&stream->decoder, raw) : raw->length, text,
		  IGNORE_ERROR);
	return 0;
}

void text_stream_release(struct text_stream *stream)
{
	input_close(stream->input);
	buf_release(&stream->raw);
	buf_release(&stream->part);
	*stream = (struct text_stream){ 0 };
}

int text_stream_read_all(struct buf *text, const char *path, struct error *err)
{
	struct text_stream stream;
	int got = text_stream_open(&stream, path, err) < 0 ? -1 : 1;

	buf_add(text, "", 0);
	while (got > 0)
		got = text_stream_read(&stream, text, err);
	text_stream_release(&stream);
	return got;
}
