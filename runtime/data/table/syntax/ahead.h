/* The first records of delimited text, from which its layout is detected. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_AHEAD_H
#define DSTRAIN_RUNTIME_DATA_TABLE_SYNTAX_AHEAD_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "runtime/data/table/syntax/header.h"
#include "runtime/data/table/syntax/table_layout.h"

/* Zeroed is valid and empty. */
struct ahead {
	char delimiter;
	struct buf text; /* a copy, which holds the fields */
	struct record records[TABLE_AHEAD];
	size_t ends[TABLE_AHEAD]; /* offset after each record */
	size_t count;
	struct header header;
	bool failed, unterminated; /* a record is invalid; because the text ends within it */
	struct error err;
};

/* Replaces the contents with the records, delimiter and header that fit the recipe, or the model if
 * the layout has one. `declared` is the delimiter of a "sep=" line, or '\0'. */
void ahead_read(struct ahead *ahead, const struct table_layout *layout, const struct buf *text,
		char declared);
/* True if the recipe or the model has a column of this name. */
bool ahead_is_wanted(const struct table_layout *layout, const char *name);
void ahead_release(struct ahead *ahead);

#endif
