/* The record syntax of tables that were converted from Parquet or Arrow (arrow_file.h). */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TYPED_TABLE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_TYPED_TABLE_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct table_layout;
struct table_syntax;

extern const struct table_syntax typed_table_syntax;

/* The following accept layouts of any syntax. */
/* True if the source file declares the column to be of strings. */
bool typed_table_is_string(const struct table_layout *layout, size_t column);
/* True if it declares a dictionary, or a Categorical of pandas. */
bool typed_table_is_category(const struct table_layout *layout, size_t column);
/* Returns the number of rows in the source file if the table is a sample of it, otherwise 0. */
double typed_table_source_rows(const struct table_layout *layout);
/* Appends a line for each column of the source file that the table lacks. */
void typed_table_notes(const struct table_layout *layout, struct buf *notes);

#endif
