/* Finds the recipe that an operand names. */
#ifndef DSTRAIN_CMD_RECIPE_RECIPE_FILE_H
#define DSTRAIN_CMD_RECIPE_RECIPE_FILE_H

struct problems;

/* Resolves `name` to an existing file, or else to an installed recipe such as "fashion-mnist-mlp".
 * Returns a copy of `name` if neither exists. Caller frees. */
char *recipe_file_find(const char *name);
/* Call when `path` could not be loaded as a recipe. If it exists and is named like a data file or a
 * script, or is a misspelling of a YAML file's name, replaces `problems` with one that suggests the
 * right command and returns -1; otherwise returns 0. */
int recipe_file_reject(const char *path, struct problems *problems);

#endif
