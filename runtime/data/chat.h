/* The data format "chat". */
#ifndef DSTRAIN_RUNTIME_DATA_CHAT_H
#define DSTRAIN_RUNTIME_DATA_CHAT_H

#include <stdbool.h>
#include <stdint.h>

struct error;
struct json;
struct part;

/* Member of a model's schema: the list of the special tokens that end the trained answers. */
#define CHAT_END_TOKENS "end_tokens"

bool chat_is_format(const struct part *format);
/* Returns data.template, or NULL if it is not set or the data has another format. */
const char *chat_template_path(const struct part *format);
/*
 * Returns the counts of the training split and its first sample, as `check --json` prints them, or
 * NULL on error. The format must be "chat". Caller frees.
 */
struct json *chat_report(const struct part *format, uint64_t seed, struct error *err);

#endif
