/* Folders and glob patterns that stand for lists of files, such as "shards" or "part-*.csv". */
#ifndef DSTRAIN_CMD_RECIPE_FILE_PATTERN_H
#define DSTRAIN_CMD_RECIPE_FILE_PATTERN_H

#include <stdbool.h>

struct buf;
struct error;
struct job;
struct opt_texts;

/* Zeroed: expands only patterns. */
struct file_pattern_rules {
	const char *recipe; /* relative names are also tried in its directory; may be NULL */
	bool folders;	    /* a folder stands for its shards */
	bool natural;	    /* natural order, without auxiliary files; otherwise as in a shell */
	/* Gets a line for each folder whose names only suggest several splits. NULL: that fails. */
	struct buf *warnings;
};

/* Returns the rules for the data files of a job, without `recipe` and `warnings`. */
struct file_pattern_rules file_pattern_rules(const struct job *job);
/* Replaces each pattern and folder with its files. A name that is a file or matches nothing is
 * kept. On failure, `paths` is unchanged. */
int file_pattern_expand(struct opt_texts *paths, const struct file_pattern_rules *rules,
			struct error *err);
bool file_pattern_is(const char *path); /* true if it has wildcards */

#endif
