/* Recognises training, validation and test data by the names of files and folders. */
#ifndef DSTRAIN_CMD_RECIPE_SPLIT_NAMES_H
#define DSTRAIN_CMD_RECIPE_SPLIT_NAMES_H

#include <stdbool.h>
#include <stddef.h>

enum shard_split { SPLIT_NONE, SPLIT_TRAIN, SPLIT_TEST, SPLIT_VALIDATION, SPLIT_COUNT };

/* Returns the split of each path, ignoring its first `root` bytes. Caller frees. */
enum shard_split *split_names_find(char *const *paths, size_t count, size_t root);
/* Likewise, but also accepts less regular names, if at least half of the paths have them. */
enum shard_split *split_names_guess(char *const *paths, size_t count, size_t root);
/* True if the path has a word such as "test", whether or not that names a split. */
bool split_names_suggests_test(const char *path);
/* Compares text[length] with `word`, ignoring case. */
bool split_is_word(const char *text, size_t length, const char *word);

#endif
