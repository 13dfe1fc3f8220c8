/* One host's share of a table whose columns are spread over several hosts. */
#include "runtime/data/table/table_join.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/config/words.h"
#include "lib/system/digest.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/syntax/table_reader.h"

enum { SET_BITS = 4, SET_ZERO = 'a' };

char *table_join_no_rows(size_t rows)
{
	size_t length = (rows + SET_BITS - 1) / SET_BITS;

	return memset(xcalloc(length + 1, 1), SET_ZERO, length);
}

void table_join_mark(char *set, size_t row)
{
	set[row / SET_BITS] =
		(char)(SET_ZERO + ((set[row / SET_BITS] - SET_ZERO) | 1 << row % SET_BITS));
}

static bool is_marked(const char *set, size_t row)
{
	return (unsigned)(set[row / SET_BITS] - SET_ZERO) >> row % SET_BITS & 1;
}

static size_t count_named(const struct table_layout *layout, const char *name)
{
	size_t count = 0;

	for (size_t i = 0; layout->names && i < layout->width; i++)
		count += suggest_same(layout->names[i], name);
	return count;
}

/* The ID column is never a feature, so it need not be listed. */
static void keep_present(struct table_join *join, struct opt_texts *names,
			 const struct table_layout *layout, const char *id)
{
	size_t kept = 0;

	for (size_t i = 0; i < names->count; i++) {
		char *name = names->values[i];

		if (!count_named(layout, name))
			json_add_bool(join->absent, name, true);
		if (count_named(layout, name) && !suggest_same(name, id))
			names->values[kept++] = name;
		else
			free(name);
	}
	names->count = kept;
}

static int adapt_params(struct table_join *join, struct table_params *params,
			const struct table_layout *layout, struct error *err)
{
	size_t ids = count_named(layout, params->id);

	join->discreet = ids != 1;
	if (ids != 1)
		return error_file(err, layout->name, "has %s column '%s'; check data.id",
				  ids ? "more than one" : "no", params->id);
	join->absent = json_object_new();
	join->has_label = count_named(layout, params->label) > 0;
	keep_present(join, &params->categorical, layout, params->id);
	keep_present(join, &params->omit, layout, params->id);
	if (!join->has_label) {
		free(params->label);
		params->label = xstrdup(params->id);
	}
	free(params->group);
	params->group = xstrdup(params->id);
	params->unlabelled = strcmp(params->label, params->id) == 0;
	return layout->width == 1 ? table_join_check_empty(join, layout->name, err) : 0;
}

int table_join_open(struct table_join *join, struct table_params *params, const char *path,
		    struct error *err)
{
	struct table_reader *reader;
	int status;

	if (table_reader_open(&reader, path, params, NULL, NULL, err) < 0)
		return -1;
	if (params->header == HEADER_AUTO && !table_reader_layout(reader)->names) {
		table_reader_close(reader);
		params->header = HEADER_YES; /* confirmed if it has the name of the ID column */
		if (table_reader_open(&reader, path, params, NULL, NULL, err) < 0)
			return -1;
	}
	status = adapt_params(join, params, table_reader_layout(reader), err);
	table_reader_close(reader);
	return status;
}

int table_join_check_empty(struct table_join *join, const char *path, struct error *err)
{
	if (join->has_label)
		return 0;
	join->discreet = true;
	return error_file(err, path,
			  "has neither features nor labels; give it a column that is not in "
			  "data.omit, or train without this host");
}

struct row_id {
	const char *text; /* first, for words_compare */
	uint32_t row;	  /* index among the rows of the frame */
};

/* Lists the IDs of the frame's rows, followed by those of *dropped rows with missing values. The
 * caller frees *out, even after a failure. */
static int list_ids(struct row_id **out, size_t *dropped, struct table_join *join,
		    const struct frame *frame, struct error *err)
{
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(frame, frame->numbers + FIELD_GROUP, err);
	const struct vocabulary *strings = &frame->rows->strings[FIELD_GROUP];
	SCOPED_FREE bool *seen = xcalloc(strings->count, sizeof(*seen));
	size_t row = 0, missing = 0, repeated = 0;
	size_t first = 0; /* the first row whose ID is missing or repeated, from 1 */

	*out = xcalloc(frame->count + strings->count, sizeof(**out));
	for (double id; row_next(&rows, &id); row++) {
		if (isnan(id)) {
			missing++;
		} else {
			repeated += seen[(size_t)id];
			seen[(size_t)id] = true;
			(*out)[row] =
				(struct row_id){ strings->words[(size_t)id].text, (uint32_t)row };
		}
		if (!first && missing + repeated)
			first = row + 1;
	}
	for (size_t i = 0; i < strings->count; i++)
		if (!seen[i])
			(*out)[frame->count + (*dropped)++].text = strings->words[i].text;
	if (rows.status < 0 || !first)
		return rows.status;
	join->discreet = true;
	return error_file(err, frame->path,
			  "has %zu row%s without an ID and %zu with the ID of an earlier row "
			  "(first in data row %zu); give each row its own value of data.id",
			  missing, missing == 1 ? "" : "s", repeated, first);
}

/* Removes the differences that spreadsheets and databases introduce: blanks, case, leading zeros
 * and a fraction of zeros. */
static void add_normalised(struct buf *out, const char *id)
{
	const char *point = strpbrk(id, ".,"), *end = id + strlen(id);

	if (point && !point[1 + strspn(point + 1, "0 ")])
		end = point;
	for (id += strspn(id, "0+ \t"); id < end; id++)
		if (!isblank((unsigned char)*id))
			buf_add(out, &(char){ (char)tolower((unsigned char)*id) }, 1);
}

static char *digest_ids(const char *key, const struct row_id *ids, size_t count)
{
	char *digests = xcalloc(count + 1, JOIN_DIGITS), hex[DIGEST_HEX];
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < count; i++) {
		text.length = 0;
		buf_addf(&text, "%s=%s", key, ids[i].text);
		digest_bytes(hex, text.data, text.length);
		memcpy(digests + i * JOIN_DIGITS, hex, JOIN_EXACT);
		text.length = 0;
		buf_addf(&text, "%s~", key);
		add_normalised(&text, ids[i].text);
		digest_bytes(hex, text.data, text.length);
		memcpy(digests + i * JOIN_DIGITS + JOIN_EXACT, hex, JOIN_LOOSE);
	}
	return digests;
}

/* Keeps the matched rows in the frame and in `ids`, which it sorts. NULL matches all rows. */
static void keep_matched(struct frame *frame, struct row_id *ids, const char *matched)
{
	SCOPED_FREE bool *unmatched = xcalloc(frame->count, sizeof(*unmatched));
	struct frame rest;
	uint32_t kept = 0;

	for (size_t i = 0; i < frame->count; i++) {
		unmatched[i] = matched && !is_marked(matched, i);
		if (unmatched[i])
			continue;
		ids[kept] = (struct row_id){ ids[i].text, kept };
		kept++;
	}
	frame_split(frame, unmatched, &rest);
	frame_release(&rest);
	qsort(ids, kept, sizeof(*ids), words_compare);
}

/* Draws the test rows by their position in `ids`, so that all hosts draw the same. */
static void order_splits(uint32_t **order, const struct row_id *ids, struct frame *frame,
			 struct frame *test, double share, uint64_t seed)
{
	size_t count = frame->count;
	SCOPED_FREE bool *drawn = holdout_choose(count, share, seed, NULL, 0);
	SCOPED_FREE bool *held = xcalloc(count, sizeof(*held));
	SCOPED_FREE uint32_t *sample = xcalloc(count, sizeof(*sample));
	uint32_t sizes[2] = { 0 }, used[2] = { 0 };

	for (size_t i = 0; i < count; i++)
		held[ids[i].row] = drawn[i];
	for (size_t row = 0; row < count; row++)
		sample[row] = sizes[held[row]]++;
	for (size_t k = 0; k < (test ? 2 : 1); k++) {
		free(order[k]);
		order[k] = xcalloc(sizes[k], sizeof(**order));
	}
	for (size_t i = 0; i < count; i++)
		order[drawn[i]][used[drawn[i]]++] = sample[ids[i].row];
	if (test)
		frame_split(frame, held, test);
}

int table_join_select(struct table_join *join, size_t part, struct frame *frame, struct frame *test,
		      double share, uint64_t seed, struct error *err)
{
	const char *matched = join->matched[part];
	SCOPED_FREE struct row_id *ids = NULL;
	size_t dropped = 0;

	if (list_ids(&ids, &dropped, join, frame, err) < 0)
		return -1;
	if (join->key) {
		join->digests[part] = digest_ids(join->key, ids, frame->count + dropped);
		join->dropped[part] = dropped;
	} else if (!join->alone &&
		   (!matched || strlen(matched) != (frame->count + SET_BITS - 1) / SET_BITS)) {
		join->discreet = true;
		return error_file(err, frame->path, "has changed since its rows were matched");
	} else {
		keep_matched(frame, ids, matched);
		order_splits(join->order + part, ids, frame, test, test ? share : 0, seed);
	}
	return 0;
}

void table_join_release(struct table_join *join)
{
	for (size_t i = 0; i < ARRAY_SIZE(join->order); i++) {
		free(join->digests[i]);
		free(join->order[i]);
	}
	json_free(join->absent);
	*join = (struct table_join){ 0 };
}
