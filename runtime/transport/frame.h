/* Header of a message on a connection: magic, view, tag and length, little-endian. */
#ifndef DSTRAIN_RUNTIME_FRAME_H
#define DSTRAIN_RUNTIME_FRAME_H

#include <stdint.h>

struct buf;
struct envelope;
struct error;

enum { FRAME_BYTES = 24 };

enum frame {
	FRAME_MESSAGE,
	FRAME_END,
	FRAME_RECEIVED, /* the tag is the number of bytes that the peer has received */
};

/* These replace the contents of `out`. */
void frame_put(struct buf *out, const struct envelope *envelope);
void frame_put_end(struct buf *out); /* after the last message of a connection */
/* Acknowledges the first `received` bytes from the peer. */
void frame_put_received(struct buf *out, uint64_t received);
/* Returns an enum frame; -1: invalid. */
int frame_get(struct envelope *envelope, const unsigned char bytes[FRAME_BYTES], struct error *err);

#endif
