/* Header of a message on a connection: magic, view, tag and length, little-endian. */
#ifndef DSTRAIN_RUNTIME_FRAME_H
#define DSTRAIN_RUNTIME_FRAME_H

struct buf;
struct envelope;
struct error;

enum { FRAME_BYTES = 24 };

/* The values are the magic numbers. */
enum frame {
	FRAME_MESSAGE = 0x4d535344,  /* "DSSM" */
	FRAME_END = 0x45535344,	     /* "DSSE": follows the last message of a connection */
	FRAME_RECEIVED = 0x52535344, /* "DSSR": the tag is the number of bytes received */
};

/* Replaces the contents of `out`. */
void frame_put(struct buf *out, enum frame kind, const struct envelope *envelope);
/* Returns an enum frame; -1: invalid. */
int frame_get(struct envelope *envelope, const unsigned char bytes[FRAME_BYTES], struct error *err);

#endif
