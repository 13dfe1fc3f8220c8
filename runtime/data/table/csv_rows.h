/* Streams inference inputs from a table. See struct rows_source. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_CSV_ROWS_H
#define DSTRAIN_RUNTIME_DATA_TABLE_CSV_ROWS_H

struct error;
struct rows_env;
struct rows_reader;

int csv_rows_open(const void *params_of_format, const struct rows_env *env,
		  struct rows_reader **out, struct error *err);

#endif
