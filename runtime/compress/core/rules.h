/* Rules that override the compression scheme for tensors whose names match a pattern. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_RULES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_RULES_H

#include <stddef.h>

#include "lib/config/registry.h"
#include "lib/config/setting.h"

struct compress_rule {
	char *match; /* a shell pattern: "*.bias" */
	struct location place;
	struct part scheme;
};

/* A zeroed struct is valid and empty. */
struct compress_rules {
	struct compress_rule *items;
	size_t count;
};

/*
 * Reads PREFIX.rules, a list of {match: PATTERN, scheme: NAME, options}. Adds errors to
 * `problems`, and every key with its effective value to `resolved`. Borrows the source locations
 * in `given`. `rules` must be zeroed; release it even after errors.
 */
void compress_rules_read(struct compress_rules *rules, struct settings *given, const char *prefix,
			 struct settings *resolved, struct problems *problems);

/* Returns the first rule that matches a tensor's name, or NULL. */
const struct compress_rule *compress_rules_find(const struct compress_rules *rules,
						const char *name);
void compress_rules_release(struct compress_rules *rules);

#endif
