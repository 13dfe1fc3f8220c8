/* Lists of environment variables, whose entries are "NAME=value" or "NAME". */
#ifndef DSTRAIN_LIB_CONFIG_VARIABLE_H
#define DSTRAIN_LIB_CONFIG_VARIABLE_H

#include <stdbool.h>
#include <stddef.h>

/* Returns the length of the name, valid in a shell, with which `text` begins; 0 if none. */
size_t variable_name_length(const char *text);
bool variable_is_assignment(const char *text); /* "NAME=value" */
/* Returns the index of the first entry with the same name as `variable`, or `count`. */
size_t variable_find(char *const *entries, size_t count, const char *variable);

#endif
