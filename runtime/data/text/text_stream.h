/* Streams text in chunks of whole lines. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TEXT_STREAM_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TEXT_STREAM_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"

struct error;
struct input;

/* Zeroed is valid and empty. */
struct text_stream {
	struct input *input;
	struct buf raw; /* bytes read but not yet decoded */
	size_t lines;	/* lines returned so far */
	bool begun, ended;
};

/* `path` "-" is standard input. */
int text_stream_open(struct text_stream *stream, const char *path, struct error *err);
const char *text_stream_name(const struct text_stream *stream); /* for messages */
/* Appends the next lines as UTF-8 (lib/system/decode.h); the last line may lack its newline.
 * Returns 1, or 0 at the end of the text. */
int text_stream_read(struct text_stream *stream, struct buf *text, struct error *err);
void text_stream_release(struct text_stream *stream);

#endif
