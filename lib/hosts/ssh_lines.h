/* The lines of the user's SSH configuration, with Include files expanded; see ssh_config(5). */
#ifndef DSTRAIN_LIB_HOSTS_SSH_LINES_H
#define DSTRAIN_LIB_HOSTS_SSH_LINES_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/setting.h"

struct error;

enum { SSH_INCLUDE_DEPTH = 16 };

struct ssh_line {
	char **words; /* [0] is the keyword; empty at the start of a file */
	size_t count;
	const char *rest; /* the text after the keyword, verbatim */
	int depth;	  /* Include nesting depth */
	struct location place;
};

/* Zeroed is valid and empty. */
struct ssh_lines {
	struct ssh_line *entries;
	size_t count;
	char *file; /* the only file to read, as with `ssh -F`; NULL: the default files */
	char *home; /* "~" */
	/* Only ssh can evaluate these lines: they have Match conditions, or syntax that the
	 * built-in parser may read differently. */
	bool unclear;
	bool final;   /* ssh makes a second pass with the resolved HostName */
	char **texts; /* owned strings that the lines point into */
	size_t text_count;
};

/* Reads the files that ssh would read, or only out->file if that is set. Missing files are
 * ignored; unreadable files and unterminated quotes are errors. */
int ssh_lines_read(struct ssh_lines *out, struct error *err);
void ssh_lines_release(struct ssh_lines *lines);

/* Zeroed: before the first line. */
struct ssh_cursor {
	size_t next;
	bool active[SSH_INCLUDE_DEPTH + 1];
};

/* Returns the next line that applies to the host `name`, or NULL at the end. The only Match
 * conditions treated as true are `Match all` and `Match final all`. */
const struct ssh_line *ssh_lines_next(const struct ssh_lines *lines, struct ssh_cursor *cursor,
				      const char *name);

/* Matches a host pattern with the wildcards `*` and `?`. */
bool ssh_pattern_match(const char *pattern, const char *text);

#endif
