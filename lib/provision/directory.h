/* Lists the files in a program's directory, honouring .gitignore and .dstrainignore. */
#ifndef DSTRAIN_LIB_PROVISION_DIRECTORY_H
#define DSTRAIN_LIB_PROVISION_DIRECTORY_H

#include <stdbool.h>
#include <stddef.h>

struct error;

enum { DIRECTORY_FILES = 20000 }; /* maximum number of files */

/* Relative paths, sorted and unique. Zeroed is valid and empty. */
struct directory {
	char **names;
	size_t count;
};

struct directory_filter {
	bool (*accepts)(const char *name, const void *arg);
	const void *arg;
};

/*
 * Lists files and symbolic links. In a git repository, these are the tracked and the untracked but
 * not ignored files. Elsewhere, or if git ignores the file `needed` (NULL: every file), lists
 * everything except hidden directories, private files of tools, __pycache__ and .gitignore matches.
 * Always skips .dstrainignore matches, Python virtual environments and dstrain run directories. May
 * stop after more than DIRECTORY_FILES files. Call it from the main thread.
 *
 * With a `filter` (may be NULL), lists only accepted files, skips unreadable directories, and reads
 * a limited number of entries in subdirectories that git does not list.
 */
int directory_list(struct directory *out, const char *path, const char *needed,
		   const struct directory_filter *filter, struct error *err);
/* Like directory_list, without the files in `except`, which do not count towards the limit. */
int directory_list_except(struct directory *out, const char *path, const char *needed,
			  const struct directory *except, struct error *err);
/* Lists any number of regular files, including hidden ones and those that git ignores. Follows
 * symbolic links. Skips .git, __pycache__ and what directory_list always skips. */
int directory_list_input(struct directory *out, const char *path, struct error *err);

void directory_add(struct directory *directory, char *owned); /* appends a name */
bool directory_has(const struct directory *directory, const char *name);
/* True if it has `name`, or a file below the directory `name`. */
bool directory_covers(const struct directory *directory, const char *name);
void directory_release(struct directory *directory);

#endif
