/* Matches .gitignore patterns, for directories outside a git repository. */
#ifndef DSTRAIN_LIB_PROVISION_IGNORE_H
#define DSTRAIN_LIB_PROVISION_IGNORE_H

#include <stdbool.h>
#include <stddef.h>

struct ignore_rule;

/* Rules of a directory and its parents. Zeroed is valid and empty. */
struct ignore {
	struct ignore_rule *rules;
	size_t count;
};

/* Adds the rules in a .gitignore file's text. `below` is the file's directory relative to the root,
 * as "" or "a/b/". */
void ignore_add(struct ignore *ignore, const char *below, const char *text);
/* `name` is relative to the root. */
bool ignore_has(const struct ignore *ignore, const char *name, bool is_directory);
void ignore_keep(struct ignore *ignore, size_t count); /* keeps the first `count` rules */

#endif
