/*
 * Directories that dstrain created, and the only recursive removal in the program. Removal needs
 * proof of ownership: a mark in the directory, the names of the files that dstrain wrote, or both.
 */
#ifndef DSTRAIN_LIB_SYSTEM_OWNED_H
#define DSTRAIN_LIB_SYSTEM_OWNED_H

#include <stdbool.h>

struct error;

/* The mark is a file with this name followed by the kind of directory, such as "job". */
#define OWNED_MARK   ".dstrain-owned-"
#define OWNED_NUMBER "+([0-9])" /* in a pattern: a decimal number */

/*
 * Creates `path` (mode 0700, without parents) and marks it. Accepts an existing directory that is
 * empty or has the same mark; refuses any other, and a symbolic link. The mark survives a rename.
 */
int owned_create(const char *path, const char *kind, struct error *err);
/* True if `path` is a directory, not a symbolic link, and has the mark. */
bool owned_is_marked(const char *path, const char *kind);
/* True unless `path` is a directory whose entries are all marks or match `names`, as below. */
bool owned_has_others(const char *path, const char *const *names);

/*
 * Removes the directory `path`. Never follows a symbolic link or enters a mount point.
 *
 * `kind`: the directory must have this mark. NULL only if the caller has other proof that dstrain
 * wrote `names` there, such as a manifest.
 *
 * `names`: NULL-terminated FNM_EXTMATCH patterns of the entries to remove, relative to `path`; all
 * other entries stay. `*` also matches '/', and a subdirectory is entered only if it matches, as in
 * { "logs", "logs/rank-*.log", NULL }. Pass names wherever users may add files of their own. NULL
 * removes everything and requires `kind`.
 *
 * Returns 0 if the directory is gone or did not exist; 1 if it stays because it, or an entry in it,
 * is not proven to be dstrain's; -1 on failure. `err` has the reason for both 1 and -1.
 */
int owned_remove(const char *path, const char *kind, const char *const *names, struct error *err);

#endif
