/* Streams inference inputs from a table. See struct rows_source. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CSV_ROWS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CSV_ROWS_H

#include <stddef.h>

struct error;
struct frame_params;
struct rows;
struct rows_env;
struct rows_reader;

int csv_rows_open(const struct frame_params *params, const struct rows_env *env,
		  struct rows_reader **out, struct error *err);
int csv_rows_next(struct rows_reader *reader, struct rows **rows, size_t *count, struct error *err);
void csv_rows_close(struct rows_reader *reader); /* may be NULL */

#endif
