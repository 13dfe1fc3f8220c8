/* One error text, written by the function that knows the reason and passed up unchanged. */
#include "lib/base/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

__attribute__((format(printf, 3, 0))) static void write_text(struct error *err, size_t start,
							     const char *format, va_list args)
{
	/* The parentheses make a truncated command a syntax error, not another command. */
	static const char mark[] = "... (truncated)";
	size_t left = sizeof(err->text) - start;

	if (vsnprintf(err->text + start, left, format, args) >= (int)left)
		memcpy(err->text + sizeof(err->text) - sizeof(mark), mark, sizeof(mark));
}

/* Readers fail for many cells while they detect types, so this does not clear whole arrays. */
static int reset_cause(struct error *err, enum error_kind kind)
{
	err->reason = err->at.line = err->at.sample = 0;
	err->at.file[0] = err->at.column[0] = '\0';
	return error_set_kind(err, kind);
}

int error_set(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	write_text(err, 0, format, args);
	va_end(args);
	return reset_cause(err, ERROR_OWN);
}

int error_as(struct error *err, enum error_kind kind, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	write_text(err, 0, format, args);
	va_end(args);
	return reset_cause(err, kind);
}

int error_peer(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	write_text(err, 0, format, args);
	va_end(args);
	return reset_cause(err, ERROR_PEER);
}

int error_file(struct error *err, const char *path, const char *format, ...)
{
	va_list args;

	error_set(err, "'%s'%s", path, format[0] == ':' ? "" : " ");
	va_start(args, format);
	write_text(err, strlen(err->text), format, args);
	va_end(args);
	return error_set_file(err, path);
}

int error_set_kind(struct error *err, enum error_kind kind)
{
	err->kind = kind;
	return -1;
}

int error_set_file(struct error *err, const char *path)
{
	snprintf(err->at.file, sizeof(err->at.file), "%s", path);
	return -1;
}

int error_prefix(struct error *err, const char *format, ...)
{
	struct error old = *err;
	size_t added;
	va_list args;

	va_start(args, format);
	write_text(err, 0, format, args);
	va_end(args);
	added = strlen(err->text) + strlen(": ");
	error_append(err, ": %s", old.text);
	err->reason = strnlen(err->text, added + old.reason);
	return -1;
}

int error_prefix_line(struct error *err, const char *path, size_t line)
{
	err->at.line = line;
	error_set_file(err, path);
	return error_prefix(err, "%s:%zu", path, line);
}

int error_append(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	write_text(err, strlen(err->text), format, args);
	va_end(args);
	return -1;
}
