/* Lists the files below a folder. */
#ifndef DSTRAIN_LIB_SYSTEM_FOLDER_H
#define DSTRAIN_LIB_SYSTEM_FOLDER_H

#include <stdbool.h>
#include <stddef.h>

struct error;

/* Zeroed is valid and empty. */
struct folder {
	char **paths; /* [count] "ROOT/sub/name", in natural order */
	size_t count;
	size_t root_length; /* of "ROOT/" in each path */
};

bool folder_is(const char *path);		     /* follows symbolic links */
bool folder_is_current(const char *path);	     /* true for the working directory */
bool folder_same_file(const char *a, const char *b); /* true if both name one file or folder */
/* Lists regular files recursively, following symbolic links. Skips files and folders whose names
 * start with a dot, and __MACOSX. Fails on a broken or circular link. */
int folder_list(struct folder *out, const char *root, struct error *err);
/* Lists the folders directly in `root` ("": the working directory); none if it is unreadable. */
struct folder folder_subfolders(const char *root);
void folder_release(struct folder *folder);

/* Like strcmp, but compares runs of digits by their value: "part-2" precedes "part-10". */
int folder_compare(const char *a, const char *b);
void folder_sort(char **paths, size_t count);

#endif
