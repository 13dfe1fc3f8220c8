/* JSON Lines files whose rows belong to the steps of a run. */
#ifndef DSTRAIN_LIB_METRICS_JSONL_H
#define DSTRAIN_LIB_METRICS_JSONL_H

#include <stdint.h>

struct error;
struct json;
struct jsonl;

/* Opens or creates a file for appending. First removes the rows of steps after `last`, and
 * truncated or corrupt lines. Returns NULL on failure. */
struct jsonl *jsonl_open(const char *dir, const char *name, uint64_t last, struct error *err);
int jsonl_write(struct jsonl *jsonl, const struct json *row, struct error *err);
void jsonl_close(struct jsonl *jsonl); /* may be NULL */

#endif
