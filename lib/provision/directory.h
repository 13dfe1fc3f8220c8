/* Lists the files in a program's directory, honouring .gitignore. */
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
 * everything except hidden files, __pycache__ and .gitignore matches. Always skips Python virtual
 * environments and dstrain run directories. May stop after more than DIRECTORY_FILES files. Call it
 * from the main thread.
 *
 * With a `filter` (may be NULL), lists only accepted files, skips unreadable directories, and reads
 * a limited number of entries in subdirectories that git does not list.
 */
int directory_list(struct directory *out, const char *path, const char *needed,
		   const struct directory_filter *filter, struct error *err);
void directory_release(struct directory *directory);

#endif
