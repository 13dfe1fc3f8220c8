/* Files of a user's directory that belong to its program: without what .gitignore names. */
#ifndef DSTRAIN_LIB_PROVISION_DIRECTORY_H
#define DSTRAIN_LIB_PROVISION_DIRECTORY_H

#include <stdbool.h>
#include <stddef.h>

struct error;

enum { DIRECTORY_FILES = 20000 }; /* as many are enough for a program */

/* Paths within the directory, sorted, each once. Zeroed is valid and empty. */
struct directory {
	char **names;
	size_t count;
};

struct directory_filter {
	bool (*accepts)(const char *name, const void *arg);
	const void *arg;
};

/*
 * Lists files and symbolic links. In a git repository these are the files that git has or would
 * add; elsewhere, or if it ignores the file `needed` (NULL: all files), they are all but hidden
 * ones, __pycache__, and those that match a .gitignore. Environments of Python and runs of dstrain
 * are left out. May end early after more than DIRECTORY_FILES. Call it from the main thread.
 *
 * With a `filter` (may be NULL), lists only the files that it accepts, skips unreadable
 * directories, and reads a limited number of entries in subdirectories that git does not list.
 */
int directory_list(struct directory *out, const char *path, const char *needed,
		   const struct directory_filter *filter, struct error *err);
void directory_release(struct directory *directory);

#endif
