/* Detects a data file that was passed in place of a recipe. */
#ifndef DSTRAIN_CMD_CLI_DATA_FILE_H
#define DSTRAIN_CMD_CLI_DATA_FILE_H

struct problems;

/* Call when `path` could not be loaded as a recipe. If it exists and is named like a data file,
 * replaces `problems` with one that suggests `dstrain init` and returns -1; otherwise returns 0. */
int data_file_reject(const char *path, struct problems *problems);

#endif
