/* Trims JSON Lines files when a run resumes. */
#ifndef DSTRAIN_LIB_METRICS_JSONL_H
#define DSTRAIN_LIB_METRICS_JSONL_H

#include <stdint.h>

struct error;

/* Removes the lines of steps after `last`, and truncated or corrupt lines. Keeps only one line in
 * memory. A missing file is not an error. */
int jsonl_trim(const char *path, uint64_t last, struct error *err);

#endif
