/* Matches the patterns of .gitignore and .dstrainignore files. */
#ifndef DSTRAIN_LIB_PROTOCOL_IGNORE_H
#define DSTRAIN_LIB_PROTOCOL_IGNORE_H

#include <stdbool.h>
#include <stddef.h>

#define IGNORE_GIT ".gitignore"
#define IGNORE_OWN ".dstrainignore"

struct ignore_rule;

/* Rules of a directory and its parents. Zeroed is valid and empty. */
struct ignore {
	struct ignore_rule *rules;
	size_t count;
};

/* Adds the rules in `file` of the directory `below`, an absolute path with a final slash. */
void ignore_read(struct ignore *ignore, const char *below, const char *file);
/* Adds the rules of all directories above an absolute path; for git, none above a repository. */
void ignore_read_parents(struct ignore *ignore, const char *path, const char *file);
/* Removes the rules that would exclude everything in the directory `below`. */
void ignore_admit(struct ignore *ignore, const char *below);
/* `name` is an absolute path. */
bool ignore_has(const struct ignore *ignore, const char *name, bool is_directory);
void ignore_keep(struct ignore *ignore, size_t count); /* keeps the first `count` rules */

#endif
