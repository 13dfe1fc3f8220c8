/* Reduces a line of a program's output to the text that a terminal would show. */
#ifndef DSTRAIN_LIB_BASE_PLAIN_LINE_H
#define DSTRAIN_LIB_BASE_PLAIN_LINE_H

#include <stddef.h>

/* Returns the last state of a line that a progress bar has redrawn, without control sequences such
 * as colours. NUL bytes become '?'. Caller frees. */
char *plain_line(const char *line, size_t length);

#endif
