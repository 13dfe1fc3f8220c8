/* Allocators that never return NULL: running out of host memory terminates the program. */
#ifndef DSTRAIN_LIB_BASE_MEMORY_H
#define DSTRAIN_LIB_BASE_MEMORY_H

#include <stdarg.h>
#include <stddef.h>

#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))
/* Appends a value to an array that xgrow maintains. It evaluates `array` and `count` several times,
 * and the value must not depend on either. */
#define ARRAY_APPEND(array, count, ...) \
	((array) = xgrow(array, count, sizeof(*(array))), (array)[(count)++] = (__VA_ARGS__))

/* Sets the file that this thread is reading, for a later out-of-memory message. */
void memory_file(const char *path);

void *xmalloc(size_t bytes);
void *xcalloc(size_t count, size_t bytes); /* zeroed; overflow is also fatal */
void *xrealloc(void *old, size_t count, size_t bytes);
/* Ensures capacity for `count` + 1 elements by doubling. The array must only ever be grown with
 * this function. */
void *xgrow(void *old, size_t count, size_t bytes);
void *xaligned(size_t bytes); /* zeroed, 64-byte aligned; caller frees with free() */
char *xstrdup(const char *text);
char *xstrndup(const char *text, size_t length);
char *xvasprintf(const char *format, va_list args) __attribute__((format(printf, 1, 0)));
char *xasprintf(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* These free the strings of an array, and then the array, which may be NULL if it has none. */
void texts_free(char **texts, size_t count);
void argv_free(char **argv); /* ends with NULL */
/* Zeroes a secret, such as a key, in a way that the compiler cannot optimise away. */
void memory_wipe(void *bytes, size_t length);

#endif
