/* Aggregates of a table that stays on its host, and the schema that the hosts agree on. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_TABLE_SUMMARY_H
#define DSTRAIN_RUNTIME_DATA_TABLE_TABLE_SUMMARY_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/data/schema/label.h"

struct error;
struct frame;
struct table_params;
struct json;
struct schema_table;

struct table_rules {
	const struct table_params *frame;
	struct label_rules labels;
	bool regress, standardise;
};

/* See data_format.summarise. */
int table_summarise(struct json **out, const struct frame *train, const struct schema_table *schema,
		    const struct table_rules *rules, size_t least, struct error *err);
/* See data_format.agree. */
int table_agree(struct json **out, const struct json *summaries, const struct table_rules *rules,
		struct error *err);

#endif
