/* Quotes words for a POSIX shell, for commands that messages suggest. */
#ifndef DSTRAIN_LIB_BASE_SHELL_H
#define DSTRAIN_LIB_BASE_SHELL_H

struct buf;

struct shell_word {
	char text[4352]; /* PATH_MAX and quotes */
};

/* Appends `word`, quoted only if a shell would otherwise change it. The result is one line without
 * control characters. */
void shell_add_word(struct buf *out, const char *word);

/* The same for an argument list; the text is valid until the end of the full expression:
 *
 *	log_info("resume it with `dstrain resume %s`", shell_path(directory).text);
 *
 * A word that does not fit becomes "(too long)", which is a syntax error in a shell. */
struct shell_word shell_quote(const char *word);

/* Like shell_quote for a file or directory: a leading '-' becomes "./-", which is not an option. */
struct shell_word shell_path(const char *path);

#endif
