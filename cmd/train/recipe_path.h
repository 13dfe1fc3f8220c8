/* Finds the recipes that are installed with dstrain. */
#ifndef DSTRAIN_CMD_TRAIN_RECIPE_PATH_H
#define DSTRAIN_CMD_TRAIN_RECIPE_PATH_H

/* Resolves `name` to an existing file, or else to an installed recipe such as "fashion-mnist-mlp".
 * Returns a copy of `name` if neither exists. Caller frees. */
char *recipe_path(const char *name);

#endif
