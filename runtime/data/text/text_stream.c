/* Text that is read in parts of whole lines, as it comes. */
#include "runtime/data/text/text_stream.h"

#include <string.h>

#include "lib/system/decode.h"
#include "lib/system/input.h"
#include "runtime/data/text/text_file.h"

enum { READ = 1 << 22, LOOKED = 64 };

int text_stream_open(struct text_stream *stream, const char *path, struct error *err)
{
	*stream = (struct text_stream){ 0 };
	return input_open(&stream->input, path, err);
}

const char *text_stream_name(const struct text_stream *stream)
{
	return input_name(stream->input);
}

/* UTF-16 and UTF-32 have zeros; their lines cannot be told before they are decoded. */
static bool is_wide(const struct buf *raw)
{
	size_t length = raw->length < LOOKED ? raw->length : LOOKED;

	return length > 1 &&
	       (memchr(raw->data, '\0', length) || memcmp(raw->data, "\xff\xfe", 2) == 0 ||
		memcmp(raw->data, "\xfe\xff", 2) == 0);
}

/* Bytes up to the end of the last whole line. */
static size_t whole_lines(const struct buf *raw)
{
	size_t length = raw->length;

	while (length > 0 && raw->data[length - 1] != '\n')
		length--;
	return length;
}

static void count_lines(struct text_stream *stream, const struct buf *part)
{
	const char *at = part->data, *end = at + part->length;

	for (; (at = memchr(at, '\n', (size_t)(end - at))); at++)
		stream->lines++;
}

/* Moves `length` bytes from the raw ones to the decoded text. */
static int take_part(struct text_stream *stream, size_t length, struct buf *text, struct error *err)
{
	struct buf part = { 0 };
	int status = 0;

	buf_add(&part, stream->raw.data, length);
	buf_consume(&stream->raw, length);
	if (!stream->begun)
		status = text_file_check(&part, text_stream_name(stream), err);
	if (status == 0)
		status = decode_part(&part, text_stream_name(stream), stream->lines + 1, err);
	if (status == 0 && part.length) {
		count_lines(stream, &part);
		buf_add(text, part.data, part.length);
	}
	stream->begun = true;
	buf_release(&part);
	return status;
}

int text_stream_read(struct text_stream *stream, struct buf *text, struct error *err)
{
	size_t length = 0;

	while (length == 0 && !stream->ended) {
		int got = input_read(stream->input, &stream->raw, READ, err);

		if (got < 0)
			return -1;
		stream->ended = got == 0;
		if (stream->ended)
			length = stream->raw.length;
		else if (stream->begun || !is_wide(&stream->raw))
			length = whole_lines(&stream->raw);
	}
	if (length > 0 && take_part(stream, length, text, err) < 0)
		return -1;
	return length > 0;
}

void text_stream_release(struct text_stream *stream)
{
	input_close(stream->input);
	buf_release(&stream->raw);
	*stream = (struct text_stream){ 0 };
}
