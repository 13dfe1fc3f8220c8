/* The data format "chat". */
#ifndef DSTRAIN_RUNTIME_DATA_CHAT_H
#define DSTRAIN_RUNTIME_DATA_CHAT_H

#include <stdint.h>

struct error;
struct json;
struct part;

/* Returns data.template, or NULL if it is not set or the data has another format. */
const char *chat_template_path(const struct part *format);
/*
 * Returns the counts of the training split and its first sample, as `check --json` prints them, or
 * NULL on error. The format must be "chat". Caller frees.
 */
struct json *chat_report(const struct part *format, uint64_t seed, struct error *err);

#endif
