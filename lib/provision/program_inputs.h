/* The files and directories that a program reads besides those of its own directory: the recipe key
 * `inputs`. They stay in the hosts' caches, and appear in each run's working directory. */
#ifndef DSTRAIN_LIB_PROVISION_PROGRAM_INPUTS_H
#define DSTRAIN_LIB_PROVISION_PROGRAM_INPUTS_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/provision/directory.h"

struct code_snapshot;
struct opt_texts;
struct provision_files;

/* One value of the key. */
struct program_input {
	const char *pattern;	  /* borrowed */
	struct directory matches; /* absolute paths, in no order */
	uint64_t files, bytes;	  /* that are sent */
};

/* Zeroed is valid and empty. */
struct program_inputs {
	char *directory; /* the program's; absolute */
	struct program_input *entries;
	size_t count;
	struct directory names;	   /* of their files in the working directory, even if withheld */
	struct directory withheld; /* files with credentials, which are not in `names` */
	struct buf paths;	   /* the contents of SNAPSHOT_PATHS */
};

/* Expands the patterns, which are relative to `directory`. Fails if one matches nothing. */
int program_inputs_find(struct program_inputs *out, const struct opt_texts *patterns,
			const char *directory, struct error *err);
/* Adds their files to the uploads, except those in `code`. Set files->environment and
 * files->secrets first: a secret is sent only if a value without wildcards names the file. */
int program_inputs_add(struct program_inputs *inputs, struct provision_files *files,
		       const struct code_snapshot *code, struct error *err);
/* Returns the name that an absolute path would have in the working directory. Caller frees. */
char *program_inputs_name(const struct program_inputs *inputs, const char *path);
/* Makes a glob pattern absolute, and escapes wildcards in the directory's name. Caller frees. */
char *program_inputs_pattern(const struct program_inputs *inputs, const char *pattern);
void program_inputs_release(struct program_inputs *inputs);

#endif
