/* JSON Lines files whose rows belong to the steps of a run. */
#ifndef DSTRAIN_LIB_METRICS_JSONL_H
#define DSTRAIN_LIB_METRICS_JSONL_H

#include <stdint.h>

#include "lib/system/backlog.h"

struct json;

/* Like backlog_open, but first removes the rows of steps after `last`, and truncated or corrupt
 * lines. Close the file with backlog_close. */
int jsonl_open(const char *path, uint64_t last, struct error *err);
void jsonl_write(const char *path, const struct json *row);
/* Implements metrics_sink.close for a sink whose state is the path of its file. */
void jsonl_close(void *path, const struct json *result);
enum backlog_kind jsonl_kind(const struct json *row);

#endif
