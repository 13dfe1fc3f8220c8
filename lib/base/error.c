/* One error text, written by the function that knows the reason and passed up unchanged. */
#include "lib/base/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* The parentheses make a suggested command that was cut a syntax error, not another command. */
static void mark_truncated(struct error *err)
{
	static const char mark[] = "... (truncated)";

	memcpy(err->text + sizeof(err->text) - sizeof(mark), mark, sizeof(mark));
}

__attribute__((format(printf, 3, 0))) static void
error_fill(struct error *err, enum error_kind kind, const char *format, va_list args)
{
	if (vsnprintf(err->text, sizeof(err->text), format, args) >= (int)sizeof(err->text))
		mark_truncated(err);
	err->kind = kind;
}

int error_set(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	error_fill(err, ERROR_OWN, format, args);
	va_end(args);
	return -1;
}

int error_diverged(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	error_fill(err, ERROR_DIVERGED, format, args);
	va_end(args);
	return -1;
}

int error_peer(struct error *err, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	error_fill(err, ERROR_PEER, format, args);
	va_end(args);
	return -1;
}

int error_prefix(struct error *err, const char *format, ...)
{
	struct error old = *err;
	va_list args;
	size_t used, left;

	va_start(args, format);
	error_fill(err, old.kind, format, args);
	va_end(args);
	used = strlen(err->text);
	left = sizeof(err->text) - used;
	if (snprintf(err->text + used, left, ": %s", old.text) >= (int)left)
		mark_truncated(err);
	return -1;
}
