/* Describes the rows that hosts with different columns could not use. */
#ifndef DSTRAIN_CMD_CLI_LEFT_OUT_H
#define DSTRAIN_CMD_CLI_LEFT_OUT_H

struct json;

/* `counts` is the member "unmatched" or "dropped" of a census or result, or NULL. Returns a text
 * such as "9 rows on a, 1 on b", which the caller frees, or NULL if all counts are 0. */
char *left_out_describe(const struct json *counts);

#endif
