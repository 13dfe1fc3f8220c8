/* Matches .gitignore patterns, for directories outside a git repository. */
#include "lib/provision/ignore.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"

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
	ignore->rules = xrealloc(ignore->rules, ignore->count + 1, sizeof(*ignore->rules));
	ignore->rules[ignore->count++] = rule;
}

void ignore_add(struct ignore *ignore, const char *below, const char *text)
{
	while (*text) {
		size_t line = strcspn(text, "\n"), length = line;

		while (length && strchr(" \t\r", text[length - 1]))
			length--;
		if (length && text[0] != '#')
			add_rule(ignore, below, text, length);
		text += line + (text[line] == '\n');
	}
}

static bool is_matched(const struct ignore_rule *rule, const char *name)
{
	name += strlen(rule->below);
	for (; name; name = strchr(name, '/')) {
		name += *name == '/';
		if (fnmatch(rule->pattern, name, FNM_PATHNAME) == 0)
			return true;
		if (!rule->anywhere)
			break;
	}
	return false;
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
	if (count == 0) {
		free(ignore->rules);
		ignore->rules = NULL;
	}
}
