/* Replaces secrets with "***" in text that is logged or shown. */
#ifndef DSTRAIN_LIB_BASE_MASK_H
#define DSTRAIN_LIB_BASE_MASK_H

#include <stdbool.h>

struct buf;

/* Masks each line of `secret` from now on, in the whole process. Lines of fewer than 8 bytes would
 * match ordinary text, and are ignored. Call it before other threads log. */
void mask_add(const char *secret);
void mask_text(char *text); /* in place */
/* Moves the bytes of `in` to `out`. The possible start of a secret stays in `in` until more bytes
 * follow, or the stream `ends`. */
void mask_stream(struct buf *out, struct buf *in, bool ends);

#endif
