/* Prints results to standard output and logs failures. */
#ifndef DSTRAIN_CMD_CLI_OUTPUT_H
#define DSTRAIN_CMD_CLI_OUTPUT_H

#include <stddef.h>

struct error;
struct json;
struct table;

void output_json(const struct json *json);
void output_table(const struct table *table);
/* Prints `term` and `text` side by side, wrapping `text` at the terminal's width. */
void output_definition(size_t indent, int term_width, const char *term, const char *text);
/* Prints a paragraph, wrapped at the terminal's width. */
void output_paragraph(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Logs the error; returns the exit status. */
int output_failure(int status, const struct error *why);

#endif
