/* Points out files that a program refers to and that exist here, but that hosts do not receive. */
#define _GNU_SOURCE /* strcasestr, GLOB_BRACE */
#include "cmd/train/inputs/train_unsent.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/directory.h"
#include "lib/provision/program_inputs.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

/* A hidden file, such as .gitkeep, does not make its directory count as sent. */
static bool is_sent(const struct provision_files *files, const char *path)
{
	SCOPED_FREE char *name = program_inputs_name(files->inputs, path);

	for (size_t i = 0; i < files->listed_count; i++) {
		const struct listed_file *file = &files->listed[i];
		const char *below = path_below(name, file->name);

		if (path_below(file->name, name)) /* the file itself, or a link above it */
			return !secrecy_withholds(file->secrecy);
		if (below && path_base(below)[0] != '.')
			return true;
	}
	return directory_covers(&files->inputs->names, name);
}

static bool is_system(const char *path)
{
	static const char *const directories[] = { "/bin",  "/dev",  "/etc", "/lib", "/lib64",
						   "/proc", "/sbin", "/sys", "/usr" };

	for (size_t i = 0; i < ARRAY_SIZE(directories); i++)
		if (path_below(directories[i], path))
			return true;
	return strcmp(path, "/tmp") == 0 || path_has_suffix(path, "/bin/python") ||
	       strstr(path, "/bin/python3");
}

/* Undoes what a host makes of a path. Caller frees. */
static char *path_here(const struct provision_files *files, const char *text)
{
	const char *work = strstr(text, "/dstrain/work/"), *name;

	if (!work)
		return path_expand(text);
	work += strlen("/dstrain/work/");
	name = path_below(files->workdir.id, work);
	if (!name)
		return path_join("..", work);
	return xstrdup(path_below(SNAPSHOT_OUTSIDE, name) ? name + strlen(SNAPSHOT_OUTSIDE) : name);
}

/* Returns the advice if the text is the path of such a file, or NULL. Caller frees. */
static char *advise(const struct provision_files *files, const char *text, size_t length,
		    bool is_missed)
{
	const char *directory = files->inputs->directory;
	SCOPED_FREE char *word = xstrndup(text, length), *given = path_here(files, word);
	SCOPED_FREE char *path = path_resolve(directory, given);
	const char *shown = path_below(directory, path) ? path_below(directory, path) : given;
	SCOPED_FREE char *setting = xasprintf("inputs=%s", shown);

	if (!file_exists(path) || path_below(path, directory) || is_system(path))
		return NULL;
	if (is_sent(files, path) && is_missed && !path_below(directory, path))
		return xasprintf("'%s' is an input, but native code finds it under that path only "
				 "if the path is free and writable on the host; use a symbolic "
				 "link in the program's directory instead",
				 shown);
	if (is_sent(files, path))
		return NULL;
	return xasprintf(
		"'%s' exists on this machine but is not sent to the hosts; to send it, %s%s", shown,
		files->inputs->count ? "add it to inputs" : "pass --set ",
		files->inputs->count ? "" : shell_quote(setting).text);
}

static void log_advice(const struct provision_files *files, const char *path)
{
	SCOPED_FREE char *advice = advise(files, path, strlen(path), false);

	if (advice)
		log_info("%s", advice);
}

void train_unsent_log(const struct provision_files *files, const struct opt_texts *command)
{
	if (command->count)
		log_advice(files, ".env"); /* dotenv reads it by default */
	for (size_t i = 1; i < command->count; i++) {
		const char *word = command->values[i], *equals = strrchr(word, '=');

		log_advice(files, equals ? equals + 1 : word);
	}
}

static bool reports_missing(const char *line)
{
	static const char *const phrases[] = { "no such file", "not found", "NotFound",
					       "not exist",    "n't exist", "not find",
					       "n't find",     "to find",   "not open",
					       "n't open",     "to open",   "not a valid",
					       "missing" };

	for (size_t i = 0; i < ARRAY_SIZE(phrases); i++)
		if (strcasestr(line, phrases[i]))
			return true;
	return false;
}

/* Tries quoted texts, then words. A bare word without a dot or slash must precede a colon, as in
 * the messages of shell tools. Caller frees. */
static char *search_line(const struct provision_files *files, const char *line)
{
	static const char separators[] = " \t'\"`:,;=()[]";
	char *advice = NULL;

	for (const char *at = line; !advice && (at = strpbrk(at, "'\"`")); at++)
		advice = advise(files, at + 1, strcspn(at + 1, "'\"`"), true);
	for (const char *at = line; !advice && *(at += strspn(at, separators));) {
		size_t length = strcspn(at, separators);
		size_t word = length - (at[length - 1] == '.'); /* without a full stop */

		if (strcspn(at, "./") < word || at[length] == ':')
			advice = advise(files, at, word, true);
		at += length;
	}
	return advice;
}

/* A script in a subdirectory may import from the root of its project. Caller frees. */
static char *search_above(const struct provision_files *files, const char *module)
{
	static const char *const parents[] = { "..", "../.." };
	const char *directory = files->inputs->directory;

	for (size_t i = 0; i < ARRAY_SIZE(parents); i++) {
		SCOPED_FREE char *root = path_resolve(directory, parents[i]);
		SCOPED_FREE char *file = xasprintf("%s/%s.py", root, module);
		SCOPED_FREE char *package = xasprintf("%s/%s/__init__.py", root, module);

		if (file_exists(file) || file_exists(package))
			return xasprintf("the module is in '%s', but hosts receive only the "
					 "program's directory; start dstrain in '%s', with -- sh "
					 "-c \"cd %s && COMMAND_LINE\"",
					 root, root, shell_quote(path_below(root, directory)).text);
	}
	return NULL;
}

/* Looks for a Python module that could not be imported, up to two levels away. Caller frees. */
static char *search_module(const struct provision_files *files, const char *line)
{
	const char *at = strstr(line, "No module named ");
	SCOPED_FREE char *names = NULL, *pattern = NULL;
	char name[128], *advice = NULL;
	glob_t found = { 0 };

	at = at ? at : strstr(line, "cannot import name ");
	if (!at || sscanf(at, "%*s %*s %*s%*[ ']%127[A-Za-z0-9_.]", name) != 1)
		return NULL;
	for (char *dot; (dot = strchr(name, '.'));)
		*dot = '/';
	names = xasprintf("{,*/,*/*/}%s{.py,.*so,/__init__.py}", name);
	pattern = program_inputs_pattern(files->inputs, names);
	glob(pattern, GLOB_BRACE, NULL, &found);
	for (char **path = found.gl_pathv; !advice && path && *path; path++) {
		size_t omitted =
			path_has_suffix(*path, "/__init__.py") ? strlen("/__init__.py") : 0;

		advice = advise(files, *path, strlen(*path) - omitted, false);
	}
	if (found.gl_pathc == 0)
		advice = search_above(files, name);
	globfree(&found);
	return advice;
}

void train_unsent_explain(struct error *why, const struct provision_files *files,
			  const char *report)
{
	SCOPED_FREE char *text = NULL, *advice = NULL, *cause = NULL, *module = NULL;
	enum error_kind kind = why->kind;
	char *rest, *remedy;

	if (!files->inputs)
		return;
	rest = text = xasprintf("%s\n%s", why->text, report ? report : "");
	for (const char *line; !advice && (line = strsep(&rest, "\n"));)
		if (!(advice = search_module(files, line)) && reports_missing(line))
			advice = search_line(files, line);
	if (!advice)
		return;
	cause = xstrdup(why->text);
	remedy = strstr(cause, "; install it for "); /* from dstrain/_connection.py */
	if (remedy && (module = search_module(files, cause)))
		*remedy = '\0';
	error_set(why, "%.600s; %s", cause, advice);
	why->kind = kind;
}
