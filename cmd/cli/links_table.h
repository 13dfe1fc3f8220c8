/* Prints measured links as tables and as a heat map. */
#ifndef DSTRAIN_CMD_CLI_LINKS_TABLE_H
#define DSTRAIN_CMD_CLI_LINKS_TABLE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/links/links.h"

struct buf;
struct json;

/* `streams` [hosts * hosts] is the number of streams of each pair, or 0 if it was not measured. */

/* Prints a row for every pair; with many hosts, prints only the extremes unless `all` is set. */
void links_table_pairs(const struct links *links, const int *streams, bool all);
/* `complete`: the search for segments was completed. Lists them only with `all`. */
void links_table_segments(const struct links *links, bool complete, bool all);
/* Prints the links that were not measured, or whose interval is wider than LINKS_PRECISION. */
#define LINKS_PRECISION 0.05
void links_table_unsure(const struct links *links, const int *streams);
struct json *links_unmeasured_json(const struct links *links, const int *streams);
struct json *links_unsure_json(const struct links *links);
/* Prints the changes since `before`, or a note that nothing changed. */
void links_table_changes(const struct links *before, const struct links *links);
struct json *links_changes_json(const struct links *before, const struct links *links);

/* `width`: columns of the terminal. Denser characters, or greener colours, are faster. */
void heat_map_print(const struct links *links, size_t width, bool color, struct buf *out);

#endif
