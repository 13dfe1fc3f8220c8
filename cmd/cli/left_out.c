/* Describes the rows that hosts with different columns could not use. */
#include "cmd/cli/left_out.h"

#include "lib/base/buf.h"
#include "lib/base/json.h"

char *left_out_describe(const struct json *counts)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < json_size(counts); i++) {
		unsigned long long rows = json_get_count(json_at(counts, i), "train", 0) +
					  json_get_count(json_at(counts, i), "test", 0);

		if (rows && text.length)
			buf_addf(&text, ", %llu on %s", rows, json_key_at(counts, i));
		else if (rows)
			buf_addf(&text, "%llu row%s on %s", rows, rows == 1 ? "" : "s",
				 json_key_at(counts, i));
	}
	return text.length ? buf_take(&text) : NULL;
}
