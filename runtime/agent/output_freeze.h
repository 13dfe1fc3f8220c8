/* Moves a program's files between its directory and the store of its frozen files. */
#ifndef DSTRAIN_RUNTIME_AGENT_OUTPUT_FREEZE_H
#define DSTRAIN_RUNTIME_AGENT_OUTPUT_FREEZE_H

struct error;
struct output_file;
struct output_files;

/* Adds these versions of the files to the store, and sets their digests. A file that has changed
 * gets none, and unless it is LOOSE, neither do the remaining ones. Ignore SIGIO first. */
int output_freeze(struct output_files *files, const char *root, const char *store,
		  struct error *err);
/* Creates `path` from the file's object. */
int output_thaw(const struct output_file *file, const char *store, const char *path,
		struct error *err);

#endif
