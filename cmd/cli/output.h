/* Prints results to standard output and logs failures. */
#ifndef DSTRAIN_CMD_CLI_OUTPUT_H
#define DSTRAIN_CMD_CLI_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "lib/base/units.h"

struct error;
struct json;
struct registry;
struct table;

void output_json(const struct json *json);
/* Limits a table that has no width to that of the terminal. Other output keeps one line per row. */
void output_fit(struct table *table);
/* Adds a cell with a number and its unit, or "-" if the number is not finite. */
void output_add_real(struct table *table, double value, int decimals, const char *unit);
void output_table(struct table *table); /* fits, prints and releases it */
/* Returns `path` relative to the working directory if it is below it; otherwise, with `home`, as
 * "~/..." if possible. Caller frees. */
char *output_path(const char *path, bool home);
/* Prints `term` and `text` side by side, wrapping `text` at the terminal's width. */
void output_definition(size_t indent, int term_width, const char *term, const char *text);
/* Prints a paragraph, wrapped at the terminal's width. */
void output_paragraph(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints whole lines to stdout or stderr. On a terminal, they wrap unless they are indented. */
void output_lines(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns the lines of `text` as a JSON array of strings. Caller frees. */
struct json *output_lines_json(const char *text);
/* Fails with "unknown KIND 'WORD'", and suggests one of `names` or else the command `see`. */
int output_unknown(const char *kind, const char *word, const char *const *names, size_t count,
		   const char *see, struct error *err);
/* Finds an entry, or fails as output_unknown does. */
const struct entry *output_find(const struct registry *registry, const char *name,
				struct error *err);
/* Logs the error; returns the exit status. */
int output_failure(int status, const struct error *why);
/* Logs an error; returns EXIT_USAGE. */
int output_misuse(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* "2026-11-21 04:20:59", in local time; "-" for 0. */
struct units_text moment_show(double wall_s);

#endif
