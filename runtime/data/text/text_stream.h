/* Streams text in chunks of whole lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TEXT_STREAM_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TEXT_STREAM_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/stream/decode.h"

struct error;
struct input;

enum { TEXT_STREAM_LINE = 64 << 20 }; /* limit, in bytes */

/* Zeroed is valid and empty. */
struct text_stream {
	bool markup;  /* option: accept JSON, HTML and other formats that are text */
	bool compose; /* option: apply spelling_compose */
	struct input *input;
	struct text_decoder decoder;
	struct buf raw;	 /* bytes read but not yet decoded */
	struct buf part; /* lines being decoded */
	size_t lines;	 /* lines returned so far */
	bool begun, ended;
};

/* `path` "-" is standard input. Set the options afterwards. */
int text_stream_open(struct text_stream *stream, const char *path, struct error *err);
const char *text_stream_name(const struct text_stream *stream); /* for messages */
/* Appends the next lines as UTF-8 (lib/stream/decode.h); the last line may lack its newline.
 * Returns 1, or 0 at the end of the text. */
int text_stream_read(struct text_stream *stream, struct buf *text, struct error *err);
/* After the first read: true if text_stream_piece is possible, as in an uncompressed file. */
bool text_stream_can_seek(struct text_stream *stream);
/* Appends the whole lines within `length` bytes at `offset`; nothing if they cannot be decoded.
 * Sequential reading cannot continue afterwards. */
int text_stream_piece(struct text_stream *stream, size_t offset, size_t length, struct buf *text,
		      struct error *err);
void text_stream_release(struct text_stream *stream);

/* Appends the whole text of a file. */
int text_stream_read_all(struct buf *text, const char *path, struct error *err);
size_t text_stream_count_lines(const char *text, size_t length); /* counts the newlines */

#endif
