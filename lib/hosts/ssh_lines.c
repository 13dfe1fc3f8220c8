/* The lines of the user's SSH configuration, with Include files expanded; see ssh_config(5). */
#include "lib/hosts/ssh_lines.h"

#include <glob.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

enum { CONFIG_BYTES = 1 << 20 };

bool ssh_pattern_match(const char *pattern, const char *text)
{
	for (; *pattern; pattern++, text++) {
		if (*pattern == '*') {
			while (*pattern == '*')
				pattern++;
			for (;; text++) {
				if (ssh_pattern_match(pattern, text))
					return true;
				if (!*text)
					return false;
			}
		}
		if (!*text || (*pattern != '?' && *pattern != *text))
			return false;
	}
	return !*text;
}

/* Keeps a text as long as the lines; returns it. */
static char *keep(struct ssh_lines *lines, char *owned)
{
	ARRAY_APPEND(lines->texts, lines->text_count, owned);
	return owned;
}

/* Cuts the next word off *text, in place; NULL at the end of the line. */
static char *next_word(char **text, bool *unfinished)
{
	char *from = *text + strspn(*text, " \t\r"), *to = from, *start = from;
	bool quoted = false;

	if (!*from || *from == '#')
		return NULL;
	for (; *from && (quoted || !strchr(" \t\r", *from)); from++) {
		if (*from == '"')
			quoted = !quoted;
		else
			*to++ = *from;
	}
	*unfinished |= quoted;
	*text = *from ? from + 1 : from;
	*to = '\0';
	return start;
}

/* The keyword may be followed by blanks, by "=", or by both. */
static int split(struct ssh_lines *lines, struct ssh_line *line, char *text, struct error *err)
{
	char *equals = text + strspn(text, " \t"), *word, *rest;
	bool unfinished = false;

	equals += strcspn(equals, " \t=\"#");
	equals += strspn(equals, " \t");
	if (*equals == '=')
		*equals = ' ';
	rest = xstrdup(equals + strspn(equals, " \t"));
	for (size_t end = strlen(rest); end > 0 && strchr(" \t\r", rest[end - 1]); end--)
		rest[end - 1] = '\0';
	line->rest = keep(lines, rest);
	while ((word = next_word(&text, &unfinished)))
		ARRAY_APPEND(line->words, line->count, word);
	if (!unfinished)
		return 0;
	return error_set(err, "%s:%d: missing closing quote", line->place.file, line->place.line);
}

static struct ssh_line *add_line(struct ssh_lines *lines, int depth, struct location place)
{
	ARRAY_APPEND(lines->entries, lines->count,
		     (struct ssh_line){ .depth = depth, .place = place });
	return &lines->entries[lines->count - 1];
}

static char *expand_home(const struct ssh_lines *lines, const char *path)
{
	return strncmp(path, "~/", 2) == 0 ? path_join(lines->home, path + 2) : xstrdup(path);
}

static int read_file(struct ssh_lines *lines, const char *path, const char *directory, int depth,
		     struct error *err);

/* `directory` is that of relative paths. */
static int include(struct ssh_lines *lines, struct ssh_line line, const char *directory,
		   struct error *err)
{
	int status = 0;

	if (line.depth == SSH_INCLUDE_DEPTH)
		return error_set(err, "%s:%d: too many nested Include files", line.place.file,
				 line.place.line);
	for (size_t i = 1; i < line.count && status == 0; i++) {
		SCOPED_FREE char *home = expand_home(lines, line.words[i]);
		SCOPED_FREE char *path =
			home[0] == '/' ? xstrdup(home) : path_join(directory, home);
		glob_t found = { 0 };

		lines->unclear |= strpbrk(path, "%$~") != NULL;
		if (glob(path, 0, NULL, &found) == 0)
			for (size_t j = 0; j < found.gl_pathc && status == 0; j++)
				status = read_file(lines, found.gl_pathv[j], directory,
						   line.depth + 1, err);
		globfree(&found);
	}
	return status;
}

/* True for conditions that are the same for all hosts. */
static bool is_all(const struct ssh_line *line)
{
	for (size_t i = 1; i < line->count; i++)
		if (strcasecmp(line->words[i], "all") != 0 &&
		    strcasecmp(line->words[i], "final") != 0)
			return false;
	return true;
}

static void mark_condition(struct ssh_lines *lines, const struct ssh_line *line)
{
	lines->unclear |= !is_all(line);
	for (size_t i = 1; i < line->count; i++)
		lines->final |= strcasecmp(line->words[i], "final") == 0;
}

static int read_line(struct ssh_lines *lines, char *text, const char *directory, int depth,
		     struct location place, struct error *err)
{
	struct ssh_line *line = add_line(lines, depth, place);

	if (split(lines, line, text, err) < 0)
		return -1;
	if (line->count < 2) {
		free(line->words);
		lines->count--;
		return 0;
	}
	if (strcasecmp(line->words[0], "Match") == 0)
		mark_condition(lines, line);
	if (strcasecmp(line->words[0], "Host") == 0)
		lines->unclear |= strpbrk(line->rest, "\\'\"") != NULL;
	if (strcasecmp(line->words[0], "Include") == 0)
		return include(lines, *line, directory, err);
	return 0;
}

static int read_file(struct ssh_lines *lines, const char *path, const char *directory, int depth,
		     struct error *err)
{
	struct location place = { .file = keep(lines, xstrdup(path)), .column = 1 };
	struct buf text = { 0 };
	int status = file_read(&text, path, CONFIG_BYTES, err);
	char *next = keep(lines, buf_take(&text));

	add_line(lines, depth, place);
	for (char *line; status == 0 && (line = line_cut(&next));) {
		place.line++;
		status = read_line(lines, line, directory, depth, place, err);
	}
	return status;
}

/* As in ssh, the home directory comes from the user database. If it has no configuration, $HOME is
 * used, which may differ in containers. */
static void find_files(struct ssh_lines *lines)
{
	struct passwd entry, *found = NULL;
	SCOPED_FREE char *home = path_expand("~"), *theirs = NULL;
	SCOPED_FREE char *ours = path_join(home, ".ssh/config");
	char room[4096];

	if (getpwuid_r(geteuid(), &entry, room, sizeof(room), &found) != 0 || !found)
		found = NULL;
	lines->home = xstrdup(found ? found->pw_dir : home);
	theirs = path_join(lines->home, ".ssh/config");
	if (!lines->file && !file_exists(theirs) && file_exists(ours)) {
		lines->file = xstrdup(ours);
		free(lines->home);
		lines->home = xstrdup(home);
	}
}

int ssh_lines_read(struct ssh_lines *out, struct error *err)
{
	SCOPED_FREE char *directory = NULL, *own = NULL;

	find_files(out);
	directory = path_join(out->home, ".ssh");
	own = out->file ? xstrdup(out->file) : path_join(directory, "config");
	if (file_exists(own) && read_file(out, own, directory, 0, err) < 0)
		return -1;
	if (out->file || !file_exists("/etc/ssh/ssh_config"))
		return 0;
	return read_file(out, "/etc/ssh/ssh_config", "/etc/ssh", 0, err);
}

void ssh_lines_release(struct ssh_lines *lines)
{
	for (size_t i = 0; i < lines->count; i++)
		free(lines->entries[i].words);
	free(lines->entries);
	texts_free(lines->texts, lines->text_count);
	free(lines->file);
	free(lines->home);
	*lines = (struct ssh_lines){ 0 };
}

static bool host_matches(const struct ssh_line *line, const char *name)
{
	bool matched = false;

	for (size_t i = 1; i < line->count; i++) {
		const char *pattern = line->words[i];
		bool negated = pattern[0] == '!';

		if (!ssh_pattern_match(pattern + negated, name))
			continue;
		if (negated)
			return false;
		matched = true;
	}
	return matched;
}

const struct ssh_line *ssh_lines_next(const struct ssh_lines *lines, struct ssh_cursor *cursor,
				      const char *name)
{
	while (cursor->next < lines->count) {
		const struct ssh_line *line = &lines->entries[cursor->next++];
		bool *active = &cursor->active[line->depth];
		bool around = line->depth == 0 || active[-1];

		if (line->count == 0)
			*active = around;
		else if (strcasecmp(line->words[0], "Host") == 0)
			*active = around && host_matches(line, name);
		else if (strcasecmp(line->words[0], "Match") == 0)
			*active = around && is_all(line);
		else if (*active && strcasecmp(line->words[0], "Include") != 0)
			return line;
	}
	return NULL;
}
