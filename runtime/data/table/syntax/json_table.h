/* JSON Lines as a record syntax of tables: each line is a row, and its fields are the columns. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_JSON_TABLE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_JSON_TABLE_H

#include "runtime/data/table/syntax/table_layout.h"

extern const struct table_syntax json_table_syntax;

#endif
