/* Decodes a safetensors file from a stream directly into the destination arrays, without buffering
 * the whole file. */
#ifndef DSTRAIN_LIB_CHECKPOINT_SAFETENSORS_STREAM_H
#define DSTRAIN_LIB_CHECKPOINT_SAFETENSORS_STREAM_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/checkpoint/safetensors.h"

struct selection;

/* Called once the header is complete. Sets to[i] to the destination of tensor i, or leaves it NULL
 * to skip the tensor. With a selection, i is the index of an item. */
typedef int safetensors_place(void *arg, const struct safetensors *file, float **to,
			      struct error *err);

/* Initialise `size`, `place` and `arg`. */
struct safetensors_stream {
	size_t size; /* of the whole file */
	safetensors_place *place;
	void *arg;
	const struct selection *selection; /* the stream is an excerpt (excerpt.h); may be NULL */

	struct buf rest; /* unconsumed bytes of the header or of an element */
	struct safetensors file;
	float **to;	      /* [file.count] */
	size_t data, at;      /* size of the data, and position in them */
	size_t current, done; /* current tensor, and its elements decoded so far */
	bool begun;	      /* the header is complete */
};

int safetensors_stream_add(struct safetensors_stream *stream, const void *bytes, size_t length,
			   struct error *err);
/* Fails if the file is incomplete. */
int safetensors_stream_end(const struct safetensors_stream *stream, struct error *err);
void safetensors_stream_release(struct safetensors_stream *stream);

#endif
