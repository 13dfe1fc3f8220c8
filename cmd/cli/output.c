/* Prints results to standard output and logs failures. */
#include "cmd/cli/output.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/table.h"
#include "lib/config/registry.h"
#include "lib/protocol/exit_status.h"
#include "lib/system/log.h"
#include "lib/system/terminal.h"

void output_json(const struct json *json)
{
	SCOPED_BUF struct buf out = { 0 };

	json_print(json, 2, &out);
	fputs(buf_text(&out), stdout);
}

void output_fit(struct table *table)
{
	if (table->width || !isatty(STDOUT_FILENO))
		return;
	table->width = terminal_width(STDOUT_FILENO);
	if (!table->keys)
		table->keys = 1;
}

void output_add_real(struct table *table, double value, int decimals, const char *unit)
{
	if (isfinite(value))
		table_add(table, "%.*f%s", decimals, value, unit);
	else
		table_add(table, "-");
}

void output_table(struct table *table)
{
	SCOPED_BUF struct buf out = { 0 };

	output_fit(table);
	table_print(table, &out);
	fputs(buf_text(&out), stdout);
	table_release(table);
}

char *output_path(const char *path, bool home)
{
	SCOPED_FREE char *here = getcwd(NULL, 0);
	const char *below = here && path[0] == '/' ? path_below(here, path) : NULL;

	if (below)
		return xstrdup(below[0] ? below : ".");
	below = home && getenv("HOME") ? path_below(getenv("HOME"), path) : NULL;
	return below ? xasprintf("~/%s", below) : xstrdup(path);
}

void output_definition(size_t indent, int term_width, const char *term, const char *text)
{
	struct table table = { .align = "ll",
			       .indent = indent,
			       .width = terminal_width(STDOUT_FILENO) };

	table_add(&table, "%-*s", term_width, term);
	table_add(&table, "%s", text);
	output_table(&table);
}

void output_paragraph(const char *format, ...)
{
	struct table table = { .align = "l", .width = terminal_width(STDOUT_FILENO) };
	va_list args;
	SCOPED_FREE char *text = NULL;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	table_add(&table, "%s", text);
	output_table(&table);
}

void output_lines(FILE *out, const char *format, ...)
{
	va_list args;
	SCOPED_FREE char *text = NULL;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	for (char *rest = text, *line; (line = line_cut(&rest));) {
		SCOPED_FREE char *wrapped =
			log_wrap(line, out == stdout ? STDOUT_FILENO : STDERR_FILENO);

		fprintf(out, "%s\n", line[0] == ' ' ? line : wrapped);
	}
}

struct json *output_lines_json(const char *text)
{
	SCOPED_FREE char *copy = xstrdup(text);
	struct json *list = json_array_new();

	for (char *rest = copy, *line; (line = line_cut(&rest));)
		json_add_text(list, NULL, line);
	return list;
}

int output_unknown(const char *kind, const char *word, const char *const *names, size_t count,
		   const char *see, struct error *err)
{
	const char *near = suggest(word, names, count);

	return near ? error_set(err, "unknown %s '%s'; did you mean '%s'?", kind, word, near)
		    : error_set(err, "unknown %s '%s'; see `%s`", kind, word, see);
}

const struct entry *output_find(const struct registry *registry, const char *name,
				struct error *err)
{
	SCOPED_FREE char *see = xasprintf("dstrain list %s", registry->category);
	SCOPED_FREE const char **names = NULL;
	size_t count = 0;

	for (const struct entry *const *entry = registry->entries; *entry; entry++) {
		if (strcmp((*entry)->name, name) == 0)
			return *entry;
		ARRAY_APPEND(names, count, (*entry)->name);
	}
	output_unknown(registry->category, name, names, count, see, err);
	return NULL;
}

int output_failure(int status, const struct error *why)
{
	log_error("%s", why->text);
	return status;
}

int output_misuse(const char *format, ...)
{
	va_list args;
	SCOPED_FREE char *text = NULL;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	log_error("%s", text);
	return EXIT_USAGE;
}

struct units_text moment_show(double wall_s)
{
	time_t seconds = (time_t)wall_s;
	struct units_text out;
	struct tm local;

	if (wall_s <= 0 || !localtime_r(&seconds, &local) ||
	    strftime(out.text, sizeof(out.text), "%Y-%m-%d %H:%M:%S", &local) == 0)
		return units_format("-");
	return out;
}
