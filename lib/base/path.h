/* Splits file names, without accessing the file system. */
#ifndef DSTRAIN_LIB_BASE_PATH_H
#define DSTRAIN_LIB_BASE_PATH_H

#include <stdbool.h>

const char *path_base(const char *path); /* the part after the last slash; borrowed */
char *path_parent(const char *path);	 /* "." if there is no slash; caller frees */
/* Returns the path of `name` in the directory of the file `path`. Caller frees. */
char *path_sibling(const char *path, const char *name);
/* Returns `path` relative to the absolute `directory` as an absolute path without ".", ".." or
 * extra slashes. Caller frees. */
char *path_resolve(const char *directory, const char *path);
/* Returns the part of `path` below `directory`: "" if they are equal, NULL if it is elsewhere. */
const char *path_below(const char *directory, const char *path);
bool path_has_suffix(const char *path, const char *suffix);
/* True if the path has one of the NULL-terminated suffixes, in any case, after other text. */
bool path_has_extension(const char *path, const char *const *extensions);
/* True if one of the NULL-terminated shell patterns matches, with the `flags` of fnmatch. */
bool path_matches(const char *path, const char *const *patterns, int flags);

/* For dotted names, such as keys and modules: true if `name` starts or ends with whole parts. */
bool dotted_starts_with(const char *name, const char *parts);
bool dotted_ends_with(const char *name, const char *parts);

#endif
