/* Reads image files as samples. */
#ifndef DSTRAIN_RUNTIME_DATA_IMAGE_PICTURE_READ_H
#define DSTRAIN_RUNTIME_DATA_IMAGE_PICTURE_READ_H

#include "runtime/data/image/picture.h"

struct thread_pool;

/* Identifies the file by its first bytes and decodes it. Thread-safe. */
void picture_read(struct picture *picture);
/* Reads pictures[0..count) in parallel, except that those that need much memory are read one at a
 * time. None is left deferred. */
void picture_read_all(struct picture *pictures, size_t count, struct thread_pool *pool);
/* Returns a number of pictures that keeps the pool busy with samples of a few megabytes in all. */
size_t picture_batch_size(const struct picture_params *params, const struct thread_pool *pool);

#endif
