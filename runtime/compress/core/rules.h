/* Compression schemes for single tensors, selected by name, in place of the recipe's scheme. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_RULES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_RULES_H

#include <stddef.h>

#include "lib/config/registry.h"
#include "lib/config/setting.h"

struct compress_rule {
	char *match; /* a shell pattern: "*.bias" */
	struct place place;
	struct part scheme;
};

/* Zeroed is valid and empty. */
struct compress_rules {
	struct compress_rule *items;
	size_t count;
};

/*
 * Reads PREFIX.rules, a list of {match: PATTERN, scheme: NAME, options}. Errors go to `problems`;
 * `resolved` gets every key with its effective value. Borrows from the places of `given`. `rules`
 * must be zeroed, and is releasable after errors, too.
 */
void compress_rules_read(struct compress_rules *rules, struct settings *given, const char *prefix,
			 struct settings *resolved, struct problems *problems);

/* The first rule that matches a tensor's name; NULL: none. */
const struct compress_rule *compress_rules_find(const struct compress_rules *rules,
						const char *name);
void compress_rules_release(struct compress_rules *rules);

#endif
