/* Reports the columns of a table that init leaves out, and values that may be misread. */
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/table/profile/profile.h"

enum { EXAMPLE_BYTES = 40, LISTED = 5 };

struct example {
	char text[EXAMPLE_BYTES + 4];
};

/* Shortens a value, and masks its control characters. */
static struct example show_value(const char *value)
{
	size_t length = strnlen(value, EXAMPLE_BYTES);
	struct example out = { "" };

	while (length > 0 && (value[length] & 0xc0) == 0x80) /* inside a character */
		length--;
	memcpy(out.text, value, length);
	memcpy(out.text + length, "...", value[length] ? 3 : 0);
	utf8_mask_controls(out.text);
	return out;
}

void draft_list_omitted(struct draft *draft, const struct profile *profile, size_t group)
{
	draft->omitted = json_array_new();
	for (size_t i = 0; i < profile->width; i++) {
		const struct column_profile *column = &profile->columns[i];
		struct json *entry;

		if (column->kind != CELL_OMITTED || i == profile->label)
			continue;
		entry = json_add_object(draft->omitted, NULL);
		json_add_text(entry, "name", column->name);
		json_add_count(entry, "number", i + 1);
		json_add_text(entry, "reason",
			      i == group ? "used only to keep groups together in the split"
					 : column->reason);
		json_add_text(entry, "example",
			      column->example ? show_value(column->example).text : NULL);
	}
}

char *draft_show_omitted(const struct draft *draft, size_t i)
{
	const struct json *entry = json_at(draft->omitted, i);
	const char *example = json_get_text(entry, "example");
	size_t number = json_get_count(entry, "number", 1);

	return xasprintf("%s (%s%s%s%s)",
			 column_show(json_get_text(entry, "name"), number - 1).text,
			 json_get_text(entry, "reason"), example ? ", e.g. '" : "",
			 example ? example : "", example ? "'" : "");
}

int draft_refuse_omitted(const struct draft *draft, const struct profile *profile,
			 struct error *err)
{
	size_t count = json_size(draft->omitted);
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < count && i < LISTED; i++) {
		SCOPED_FREE char *text = draft_show_omitted(draft, i);

		buf_addf(&list, "%s%s", i ? ", " : "", text);
	}
	if (count > LISTED)
		buf_addf(&list, " and %zu more", count - LISTED);
	error_set(err,
		  "'%s' has no usable feature columns for the label, %s; left out: %s; to use a "
		  "column anyway, list it in data.categorical or data.text",
		  profile->path,
		  column_show(profile->columns[profile->label].name, profile->label).text,
		  buf_text(&list));
	return -1;
}

/* True if the column is parsed as numbers, or is the label. */
static bool has_na_values(const struct profile *profile, size_t column)
{
	return profile->columns[column].kind == CELL_NUMBER || column == profile->label;
}

/* Appends a column to a list in a message, which has `listed` of them so far. */
static void list_column(struct buf *list, size_t listed, const struct profile *profile, size_t at)
{
	if (listed < LISTED)
		buf_addf(list, "%s%s", listed ? ", " : "",
			 column_show(profile->columns[at].name, at).text);
	else if (listed == LISTED)
		buf_addf(list, " and others");
}

static void note_marker(struct draft *draft, const struct profile *profile, const char *marker)
{
	size_t times = 0, listed = 0;
	SCOPED_BUF struct buf list = { 0 };

	for (size_t at = 0; at < profile->width; at++) {
		size_t before = times;

		if (!has_na_values(profile, at) || !profile->columns[at].missing)
			continue;
		for (size_t i = 0; i < profile->count; i++)
			times += strcmp(profile->records[i].fields[at], marker) == 0;
		if (times > before)
			list_column(&list, listed++, profile, at);
	}
	if (times)
		buf_addf(&draft->notes,
			 "'%s': treating '%s' in %s as a missing value (%zu time%s); see "
			 "data.na_values in the recipe\n",
			 draft->path, show_value(marker).text, buf_text(&list), times,
			 times == 1 ? "" : "s");
}

static bool has_sentinel(const struct profile *profile, size_t at, double sentinel)
{
	const struct column_profile *column = &profile->columns[at];

	return column->kind == CELL_NUMBER && column->sentinels && column->sentinel == sentinel;
}

/* Warns once for all columns that have the sentinel of column `first`. */
static void note_sentinel(struct draft *draft, const struct profile *profile, size_t first)
{
	double sentinel = profile->columns[first].sentinel;
	size_t times = 0, listed = 0;
	SCOPED_BUF struct buf list = { 0 };

	for (size_t at = 0; at < profile->width; at++) {
		if (!has_sentinel(profile, at, sentinel))
			continue;
		if (at < first)
			return;
		times += profile->columns[at].sentinels;
		list_column(&list, listed++, profile, at);
	}
	buf_addf(&draft->notes,
		 "'%s': %.10g in %s lies apart from the other values (%zu time%s); if it means "
		 "'missing', run `dstrain init` again with --force --set data.na_values=%.10g\n",
		 draft->path, sentinel, buf_text(&list), times, times == 1 ? "" : "s", sentinel);
}

/* Random samples between known ones are easier to predict than future ones. */
static void note_dates(struct draft *draft, const struct profile *profile)
{
	const struct column_profile *first = &profile->columns[0];

	if (draft->test || draft_given(draft, "data.test") || profile->label == 0 ||
	    2 * first->dates <= profile->count || profile_is_time(first) ||
	    10 * first->distinct < 9 * profile_sampled(profile))
		return;
	buf_addf(&draft->notes,
		 "'%s': %s contains dates, but the test split is random; to evaluate forecasting, "
		 "move the latest rows to a separate file and set data.test\n",
		 draft->path, column_show(first->name, 0).text);
}

void draft_note_columns(struct draft *draft, const struct profile *profile)
{
	for (size_t i = profile->na_given; i < profile->rules.na_count; i++)
		note_marker(draft, profile, profile->na[i]);
	for (size_t at = 0; at < profile->width; at++)
		if (has_sentinel(profile, at, profile->columns[at].sentinel))
			note_sentinel(draft, profile, at);
	note_dates(draft, profile);
}
