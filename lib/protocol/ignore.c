/* Matches the patterns of .gitignore and .dstrainignore files. */
#include "lib/protocol/ignore.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/decode.h"
#include "lib/system/file.h"

enum { IGNORE_BYTES = 1 << 20 };

struct ignore_rule {
	char *below, *pattern;
	bool negated;	  /* of "!pattern" */
	bool directories; /* of "pattern/" */
	bool anywhere;	  /* of a pattern without a slash, or after two asterisks */
};

static void add_rule(struct ignore *ignore, const char *below, const char *line, size_t length)
{
	struct ignore_rule rule = { .negated = line[0] == '!' };
	const char *slash;

	line += rule.negated;
	length -= rule.negated;
	rule.directories = length > 0 && line[length - 1] == '/';
	length -= rule.directories;
	if (length >= 3 && strncmp(line, "**/", 3) == 0) {
		rule.anywhere = true;
		line += 3;
		length -= 3;
	}
	slash = memchr(line, '/', length);
	rule.anywhere |= !slash;
	if (slash == line) {
		line++;
		length--;
	}
	if (length == 0)
		return;
	rule.below = xstrdup(below);
	rule.pattern = xstrndup(line, length);
	ARRAY_APPEND(ignore->rules, ignore->count, rule);
}

void ignore_read(struct ignore *ignore, const char *below, const char *file)
{
	SCOPED_FREE char *path = xasprintf("%s%s", below, file);
	SCOPED_BUF struct buf content = { 0 }, decoded = { 0 };
	const char *text;

	if (!file_exists(path) || file_read(&content, path, IGNORE_BYTES, IGNORE_ERROR) < 0)
		return;
	buf_add(&decoded, buf_text(&content), content.length);
	text = buf_text(decode_text(&decoded, path, IGNORE_ERROR) == 0 ? &decoded : &content);
	while (*text) {
		size_t line = strcspn(text, "\n"), length = line;

		while (length && strchr(" \t\r", text[length - 1]))
			length--;
		if (length && text[0] != '#')
			add_rule(ignore, below, text, length);
		text += line + (text[line] == '\n');
	}
}

void ignore_read_parents(struct ignore *ignore, const char *path, const char *file)
{
	for (const char *slash = path; slash; slash = strchr(slash + 1, '/')) {
		SCOPED_FREE char *below = xstrndup(path, (size_t)(slash - path) + 1);
		SCOPED_FREE char *git = xasprintf("%s.git", below);

		if (strcmp(file, IGNORE_GIT) == 0 && file_exists(git)) {
			ignore_keep(ignore, 0);
			ignore_read(ignore, below, ".git/info/exclude");
		}
		ignore_read(ignore, below, file);
	}
}

/* Two asterisks between slashes stand for any number of directories. */
static bool fits(const char *pattern, const char *name, bool anywhere)
{
	const char *gap = strstr(pattern, "/**/");
	SCOPED_FREE char *head = gap ? xstrndup(pattern, (size_t)(gap - pattern)) : NULL;

	if (!gap && fnmatch(pattern, name, FNM_PATHNAME) == 0)
		return true;
	for (const char *slash = name; gap && (slash = strchr(slash, '/')); slash++) {
		SCOPED_FREE char *start = xstrndup(name, (size_t)(slash - name));

		if (fnmatch(head, start, FNM_PATHNAME) == 0 && fits(gap + 4, slash + 1, true))
			return true;
	}
	name = strchr(name, '/');
	return anywhere && name && fits(pattern, name + 1, true);
}

static bool is_matched(const struct ignore_rule *rule, const char *name)
{
	size_t length = strlen(rule->below);

	return strncmp(name, rule->below, length) == 0 &&
	       fits(rule->pattern, name + length, rule->anywhere);
}

void ignore_admit(struct ignore *ignore, const char *below)
{
	SCOPED_FREE char *any = xasprintf("%s\n", below); /* a name that no rule can spell */

	for (size_t i = 0; i < ignore->count; i++)
		if (is_matched(&ignore->rules[i], any))
			ignore->rules[i].pattern[0] = '\0';
}

/* The last rule that matches decides. */
bool ignore_has(const struct ignore *ignore, const char *name, bool is_directory)
{
	for (size_t i = ignore->count; i-- > 0;) {
		const struct ignore_rule *rule = &ignore->rules[i];

		if ((is_directory || !rule->directories) && is_matched(rule, name))
			return !rule->negated;
	}
	return false;
}

void ignore_keep(struct ignore *ignore, size_t count)
{
	while (ignore->count > count) {
		free(ignore->rules[--ignore->count].below);
		free(ignore->rules[ignore->count].pattern);
	}
	if (count == 0)
		free(TAKE(ignore->rules));
}
