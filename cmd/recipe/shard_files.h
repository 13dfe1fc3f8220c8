/* Finds the data files in a folder of shards, from their names. */
#ifndef DSTRAIN_CMD_RECIPE_SHARD_FILES_H
#define DSTRAIN_CMD_RECIPE_SHARD_FILES_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct folder;
struct json;

/* True for a file without data: an empty file, or one such as README.md or _SUCCESS. */
bool shard_files_skips(const char *path);
/* Lists the data files below a folder. Fails if there are none, or if their types differ. */
int shard_files_list(struct folder *out, const char *root, struct error *err);
/* Fails if the files differ in their extension, apart from that of the compression. */
int shard_files_check_types(char *const *paths, size_t count, struct error *err);
/* Fails if the file is part of a Delta Lake, Iceberg or Hudi table. */
int shard_files_check_table(const char *path, struct error *err);
/* Fails if the folder has training files as well as files of another split. */
int shard_files_check_split(const struct folder *shards, bool guess, struct error *err);
/* Warns if the files are in Hive partitions, such as "year=2024", whose column will be lost. */
void shard_files_warn_partitions(char *const *paths, size_t count);
size_t shard_files_subfolders(const char *path); /* their number */
/* Descends through folders that only wrap another one, as unpacked archives do, but not into a
 * folder that is named in `classes` (may be NULL). Caller frees. */
char *shard_files_unwrap(const char *path, const struct json *classes);

#endif
