/* Describes a layout of replicas and stages, the member "layout" of plan.json, to the user. */
#ifndef DSTRAIN_CMD_CLI_LAYOUT_TEXT_H
#define DSTRAIN_CMD_CLI_LAYOUT_TEXT_H

struct buf;
struct json;
struct table;

/* Appends one line without a newline, such as "2 stages with 1+5 blocks on h1, h2; 1 replica". */
void layout_describe(const struct json *layout, struct buf *out);
/* Fills an empty table with a heading and one row for each rank. */
void layout_table(const struct json *layout, struct table *table);
/* Likewise, with one row for each number of stages that was considered. */
void layout_candidates(const struct json *layout, struct table *table);

#endif
