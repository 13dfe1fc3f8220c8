/* Splits text into lines, in place. */
#ifndef DSTRAIN_LIB_BASE_LINE_H
#define DSTRAIN_LIB_BASE_LINE_H

/* Returns the first line of *text without its newline, and advances *text; NULL at the end. */
char *line_cut(char **text);

#endif
