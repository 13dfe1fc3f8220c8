/* Matches the rows and joins the schemas of hosts that hold different columns. */
#include "cmd/train/inputs/train_match.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/hosts/hosts.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/host_warnings.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/table_join.h"
#include "runtime/data/text/vocabulary.h"

int train_match_check(const struct json *census, const struct hosts *hosts, struct error *err)
{
	const struct json *known = json_get(census, "schemas");
	size_t same = 0;

	for (size_t i = 0; i < hosts->count; i++) {
		const struct host *host = &hosts->entries[i];

		if (host->slots != 1)
			return error_set(err,
					 "sync.strategy: 'fedbcd' runs one rank per host, but host "
					 "'%s' has %zu slots; set them to 1",
					 host->name, host->slots);
		same += json_get(known, host->name) != NULL;
	}
	if (known && (same != hosts->count || same != json_size(known)))
		return error_set(err,
				 "sync.strategy: 'fedbcd' cannot resume on other hosts, because "
				 "each has its own columns; use the run's original host names");
	return 0;
}

static int check_labels(const struct hosts *hosts, struct json *const *replies, struct error *err)
{
	const char *holder = NULL;

	for (size_t i = 0; i < hosts->count; i++) {
		if (!json_get_bool(replies[i], "has_label", false))
			continue;
		if (holder)
			return error_set(err,
					 "hosts '%s' and '%s' both have the column of data.label; "
					 "remove it from all tables but one",
					 holder, hosts->entries[i].name);
		holder = hosts->entries[i].name;
	}
	if (!holder)
		return error_set(err, "no host has the column of data.label; check its name, as "
				      "'fedbcd' does not accept a column number");
	return 0;
}

static int check_listed(const struct hosts *hosts, struct json *const *replies, struct error *err)
{
	const struct json *absent = json_get(replies[0], "absent");

	for (const char *name = NULL; (name = json_next_key(absent, name));) {
		size_t lacking = 0;

		for (size_t i = 0; i < hosts->count; i++)
			lacking += json_get(json_get(replies[i], "absent"), name) != NULL;
		if (lacking == hosts->count)
			return error_set(err,
					 "no host has a column named '%s'; check data.categorical "
					 "and data.omit, in which 'fedbcd' accepts only names, not "
					 "column numbers or ranges",
					 name);
	}
	return 0;
}

int train_match_names(const struct hosts *hosts, struct json *const *replies, struct error *err)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (!json_get(replies[i], "absent"))
			return 0;
	return check_labels(hosts, replies, err) < 0 ? -1 : check_listed(hosts, replies, err);
}

/* The IDs of one split, exact or normalised. `times` counts the hosts that have an ID. */
struct id_count {
	struct vocabulary ids;
	size_t offset, digits; /* within the digests of a row */
	bool complete;	       /* ignore the rows that were dropped for missing values */
	size_t common;	       /* IDs that all hosts have */
};

static const char *digests_of(const struct json *reply, const char *split, size_t *rows)
{
	const char *digests = json_get_text(json_get(reply, "digests"), split);

	*rows = digests ? strlen(digests) / JOIN_DIGITS : 0;
	return digests;
}

/* These are the last rows of the digests. */
static size_t count_dropped(const struct json *reply, const char *split, size_t rows)
{
	return numbers_min(json_get_count(json_get(reply, "dropped"), split, 0), rows);
}

/* An ID is counted for a host only if all earlier hosts have it. */
static void count_ids(struct id_count *count, size_t hosts, struct json *const *replies,
		      const char *split)
{
	for (size_t host = 0; host < hosts; host++) {
		size_t rows;
		const char *digests = digests_of(replies[host], split, &rows);

		if (count->complete)
			rows -= count_dropped(replies[host], split, rows);
		for (size_t i = 0; i < rows; i++) {
			const char *digest = digests + i * JOIN_DIGITS + count->offset;
			uint32_t id = vocabulary_find(&count->ids, digest, count->digits);

			if ((id == VOCABULARY_NONE ? 0 : count->ids.words[id].times) != host)
				continue;
			vocabulary_add(&count->ids, digest, count->digits);
			count->common += host + 1 == hosts;
		}
	}
}

static bool is_common(const struct id_count *exact, size_t hosts, const char *digests, size_t row)
{
	uint32_t id = vocabulary_find(&exact->ids, digests + row * JOIN_DIGITS, JOIN_EXACT);

	return id != VOCABULARY_NONE && exact->ids.words[id].times == hosts;
}

/* One host's members of "matched", "unmatched" and "dropped". */
struct host_rows {
	const char *host;
	struct json *matched, *unmatched, *dropped;
	struct host_warnings *warnings; /* shared by all hosts */
};

/* A row whose ID is not on all hosts counts as unmatched, even if it also lacks a value. */
static void match_host(struct host_rows *out, const struct json *reply, const char *split,
		       const struct id_count *exact, const struct id_count *usable, size_t hosts)
{
	size_t rows, dropped = 0;
	const char *digests = digests_of(reply, split, &rows);
	size_t complete = rows - count_dropped(reply, split, rows);
	SCOPED_FREE char *set = table_join_no_rows(complete);

	for (size_t i = 0; i < complete; i++)
		if (is_common(usable, hosts, digests, i))
			table_join_mark(set, i);
	for (size_t i = complete; i < rows; i++)
		dropped += is_common(exact, hosts, digests, i);
	json_add_text(out->matched, split, set);
	json_add_count(out->unmatched, split, rows - exact->common);
	json_add_count(out->dropped, split, dropped);
	if (rows > exact->common && exact->common)
		host_warnings_add(out->warnings, out->host,
				  "leaving out %zu of %zu rows of data.%s, whose IDs are not on "
				  "all hosts",
				  rows - exact->common, rows, split);
	if (dropped)
		host_warnings_add(out->warnings, out->host,
				  "%zu of the %zu matched rows of data.%s lack%s a value or label; "
				  "leaving %s out on all hosts",
				  dropped, exact->common, split, dropped == 1 ? "s" : "",
				  dropped == 1 ? "it" : "them");
}

static int match_split(struct host_rows *out, const struct hosts *hosts,
		       struct json *const *replies, const char *split, struct error *err)
{
	struct id_count exact = { .digits = JOIN_EXACT };
	struct id_count usable = { .digits = JOIN_EXACT, .complete = true };
	struct id_count loose = { .offset = JOIN_EXACT, .digits = JOIN_LOOSE };

	count_ids(&exact, hosts->count, replies, split);
	count_ids(&usable, hosts->count, replies, split);
	count_ids(&loose, hosts->count, replies, split);
	for (size_t i = 0; i < hosts->count; i++)
		match_host(&out[i], replies[i], split, &exact, &usable, hosts->count);
	host_warnings_flush(out->warnings);
	if (loose.common > exact.common)
		log_warn("data.%s: %zu more ID%s would match without differences in leading zeros, "
			 "a final '.0', blanks or case; IDs are compared as text, so write them in "
			 "the same way on all hosts",
			 split, loose.common - exact.common,
			 loose.common - exact.common == 1 ? "" : "s");
	vocabulary_release(&exact.ids);
	vocabulary_release(&usable.ids);
	vocabulary_release(&loose.ids);
	if (exact.common == 0)
		return error_set(err, "data.%s: no ID occurs on all hosts; check data.id", split);
	if (usable.common == 0)
		return error_set(err,
				 "data.%s: every matched row lacks a value or label on some host; "
				 "check data.missing",
				 split);
	return 0;
}

int train_match_rows(struct json *census, const struct hosts *hosts, struct json *const *replies,
		     struct error *err)
{
	struct json *matched = json_add_object(census, "matched");
	struct json *unmatched = json_add_object(census, "unmatched");
	struct json *dropped = json_add_object(census, "dropped");
	SCOPED_FREE struct host_rows *rows = xcalloc(hosts->count, sizeof(*rows));
	struct host_warnings warnings = { 0 };

	for (size_t i = 0; i < hosts->count; i++) {
		rows[i].matched = json_add_object(matched, hosts->entries[i].name);
		rows[i].unmatched = json_add_object(unmatched, hosts->entries[i].name);
		rows[i].dropped = json_add_object(dropped, hosts->entries[i].name);
		rows[i].warnings = &warnings;
		rows[i].host = hosts->entries[i].name;
	}
	if (match_split(rows, hosts, replies, "train", err) < 0)
		return -1;
	if (json_get_text(json_get(replies[0], "digests"), "test"))
		return match_split(rows, hosts, replies, "test", err);
	return 0;
}

/* On hosts without labels, the ID column is read as the label. */
static bool is_used(const struct json *column, const char *id)
{
	return json_get_count(column, "kind", 0) != CELL_OMITTED &&
	       !suggest_same(json_get_text(column, "name"), id);
}

/* Adds the columns that a host uses, with the member "host". */
static int add_columns(struct json *joined, const struct json *summary, const char *host,
		       const char *id, struct error *err)
{
	const struct json *columns = json_get(summary, "columns");

	for (size_t i = 0; i < json_size(columns); i++) {
		const char *name = json_get_text(json_at(columns, i), "name");
		struct json *copy;

		if (!is_used(json_at(columns, i), id))
			continue;
		if (!name[0])
			return error_set(err, "host '%s': column %zu has no name", host, i + 1);
		for (size_t k = 0; k < json_size(joined); k++)
			if (suggest_same(json_get_text(json_at(joined, k), "name"), name))
				return error_set(err,
						 "column '%s' is on host '%s' and again on host "
						 "'%s'; rename it in one table, or delete it there "
						 "(data.omit would ignore it on both hosts)",
						 name, json_get_text(json_at(joined, k), "host"),
						 host);
		copy = json_clone(json_at(columns, i));
		json_add_text(copy, "host", host);
		json_add(joined, NULL, copy);
	}
	return 0;
}

/* Adds the schema of one table to `to`. */
static int add_schema(struct json *to, const char *key, const struct part *format,
		      const struct json *summary, struct error *err)
{
	SCOPED_JSON struct json *one = json_object_new();
	struct json *schema;

	json_add(one, key, json_clone(summary));
	if (PART_AS(format, struct data_format)->agree(format->params, one, &schema, err) < 0)
		return -1;
	json_add(to, key, schema);
	return 0;
}

int train_match_columns(struct json *census, const struct part *format,
			const struct json *summaries, struct error *err)
{
	const char *id = csv_table_params(format->params)->id;
	SCOPED_JSON struct json *joined = json_clone(json_at(summaries, 0));
	struct json *columns = json_add_array(joined, "columns");
	struct json *schemas = json_add_object(census, "schemas"), *first = json_object_new();

	json_add_text(first, "name", id);
	json_add_count(first, "kind", CELL_OMITTED);
	json_add(columns, NULL, first);
	for (size_t i = 0; i < json_size(summaries); i++) {
		const char *host = json_key_at(summaries, i);

		if (add_columns(columns, json_at(summaries, i), host, id, err) < 0 ||
		    add_schema(schemas, host, format, json_at(summaries, i), err) < 0)
			return -1;
	}
	return add_schema(census, "schema", format, joined, err);
}
