/* Signs, one bit per element: scaled by the mean of |x|, or as votes. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SIGNS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SIGNS_H

#include "runtime/compress/core/compress.h"

struct signs_params {
	bool vote;
	size_t block; /* elements that share a scale; 0: the whole message */
};

/* Callbacks for struct compressor, with struct signs_params as `params`. */
size_t signs_bound(const void *params, size_t count);
size_t signs_encode(const void *params, const struct compress_input *input, unsigned char *out);
int signs_decode_add(const void *params, const unsigned char *bytes, size_t length, float scale,
		     float *y, size_t count, struct error *err);
enum vote signs_vote(const void *params);
void signs_advise(const void *params, const struct compress_conditions *conditions,
		  struct buf *out);
bool signs_votes(const void *params); /* for feedback.diverges: votes cannot use feedback */

#endif
