/* Table of precision and recall by class. */
#ifndef DSTRAIN_CMD_CLI_CLASS_TABLE_H
#define DSTRAIN_CMD_CLI_CLASS_TABLE_H

struct json;

/* Prints `classes` (from class_scores_json) and `means` (from class_scores_add_means). Shows only
 * the worst classes if there are many, and nothing if there are none. */
void class_table_print(const struct json *classes, const struct json *means);

#endif
