/* Aggregates of a table that stays on its host, and the schema that the hosts agree on. */
#include "runtime/data/table/table_summary.h"

#include <math.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/system/cache_file.h"
#include "lib/system/log.h"
#include "lib/system/spool.h"
#include "runtime/data/core/host_warnings.h"
#include "runtime/data/core/statistics.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/syntax/header.h"

enum { COMPARED = 1000 }; /* most frequent categories that are compared with each other */

static double spooled_value(const void *values, size_t i)
{
	return ((const double *)values)[i];
}

/* `spool` is scratch space for the column, which statistics_of reads several times. */
static int summarise_values(struct json *to, const struct frame *train, size_t field,
			    struct spool *spool, size_t least, struct error *err)
{
	SCOPED(row_cursor_release) struct row_cursor rows = frame_cursor(train, field, err);
	int status = spool_resize(spool, 0, err);
	const void *values;

	for (double value; status == 0 && row_next(&rows, &value);)
		status = spool_append(spool, &value, sizeof(value), err);
	if (status < 0 || rows.status < 0 || !(values = spool_map(spool, err)))
		return -1;
	json_add(to, "values", statistics_of(spooled_value, values, train->count, least));
	return 0;
}

/* The words are sorted, because the order of their first occurrence would reveal the first rows. */
static void summarise_words(struct json *to, const struct vocabulary *counted, size_t least)
{
	SCOPED(vocabulary_release) struct vocabulary words = { 0 };
	size_t rare = 0;

	vocabulary_copy_ranked(&words, counted, SIZE_MAX);
	for (size_t i = 0; i < words.count; i++)
		rare += words.words[i].times < least ? words.words[i].times : 0;
	json_add(to, "counts", statistics_of_words(&words, least));
	json_add_count(to, "withheld", rare);
}

static int summarise_column(struct json *to, const struct frame *train, const struct column *column,
			    const struct table_rules *rules, struct spool *spool, size_t least,
			    struct error *err)
{
	const struct vocabulary *strings = train->rows->strings;
	struct json *json = json_add_object(to, NULL);

	json_add_text(json, "name", column->name);
	json_add_count(json, "kind", column->kind);
	json_add_text(json, "unit", column->unit.text);
	if (column->kind == CELL_CATEGORY)
		summarise_words(json, &strings[FIELD_CATEGORY + column->slot], least);
	else if (column->kind == CELL_LABEL && !rules->regress)
		summarise_words(json, &strings[FIELD_LABEL], least);
	else if (column->kind == CELL_LABEL && rules->standardise)
		return summarise_values(json, train, train->numbers + FIELD_LABEL, spool, least,
					err);
	else if (column->kind == CELL_NUMBER &&
		 (rules->standardise || rules->frame->missing == MISSING_MEAN))
		return summarise_values(json, train, column->slot, spool, least, err);
	return 0;
}

/* A row that is mistaken for the header would be disclosed as column names. */
static bool header_is_confirmed(const struct frame *train, char *label)
{
	const char *name = train->columns[frame_label(train)].name;
	struct record wanted = { .fields = &label, .count = 1 };

	return !name || (label && !header_has_numbers(&wanted) && suggest_same(name, label));
}

int table_summarise(struct json **out, const struct frame *train, const struct schema_table *schema,
		    const struct table_rules *rules, size_t least, struct error *err)
{
	SCOPED_JSON struct json *columns = json_array_new();
	struct spool *spool;

	if (!header_is_confirmed(train, rules->frame->label)) {
		error_file(err, train->path, "has an unconfirmed header");
		return error_set_kind(err, ERROR_NO_HEADER);
	}
	spool = cache_scratch(train->rows->store.conversion->writer, err);
	if (!spool || frame_count_words(train, err) < 0 ||
	    (!rules->regress && frame_count_labels(train, NULL, err) < 0))
		return -1;
	for (size_t i = 0; i < train->width; i++)
		if (summarise_column(columns, train, &schema->columns[i], rules, spool, least,
				     err) < 0)
			return -1;
	*out = json_object_new();
	json_add_count(*out, "samples", train->count);
	json_add_count(*out, "decimal", train->dialect.decimal);
	json_add_count(*out, "delimiter", (unsigned char)train->dialect.delimiter);
	json_add(*out, "columns", TAKE(columns));
	return 0;
}

/* The table that the hosts' rows would form together, without the rows. */
struct agreement {
	const struct json *summaries;
	const struct table_rules *rules;
	struct schema_table schema;
	struct vocabulary labels;
	size_t constants; /* numeric columns that are ignored */
};

static const struct json *columns_of_host(const struct json *summaries, size_t host)
{
	return json_get(json_at(summaries, host), "columns");
}

/* Finds the counterpart of column `index` of another host: by name, or else by position. */
static const struct json *counterpart(const struct json *columns, const struct json *column,
				      size_t index)
{
	const char *name = json_get_text(column, "name");
	const struct json *near = NULL;

	if (!name || !json_get_text(json_at(columns, 0), "name"))
		return json_at(columns, index);
	for (size_t k = 0, count = json_size(columns); k < count; k++) {
		const struct json *other = json_at(columns, (index + k) % count);

		if (strcmp(json_get_text(other, "name"), name) == 0)
			return other;
		if (!near && suggest_same(json_get_text(other, "name"), name))
			near = other;
	}
	return near;
}

/* Checks that host `to` has every column that host `from` uses, in the same role. */
static int compare_columns(const struct json *summaries, size_t from, size_t to, struct error *err)
{
	const struct json *columns = columns_of_host(summaries, from);

	for (size_t i = 0; i < json_size(columns); i++) {
		const struct json *column = json_at(columns, i);
		const struct json *other = counterpart(columns_of_host(summaries, to), column, i);
		uint64_t kind = json_get_count(column, "kind", 0);

		if (kind == CELL_OMITTED || (other && json_get_count(other, "kind", 0) == kind))
			continue;
		return error_set(err,
				 "host '%s' %s %s, unlike host '%s'; all hosts need the same "
				 "features and label",
				 json_key_at(summaries, to),
				 other ? "has a different role for" : "has no",
				 column_show(json_get_text(column, "name"), i).text,
				 json_key_at(summaries, from));
	}
	return 0;
}

/* A column of `host` is compared with that of `other`. */
struct comparison {
	const char *column, *host, *other;
	struct host_warnings *warnings;
};

static void compare_values(const struct json *own, const struct json *usual,
			   const struct comparison *at)
{
	struct statistics a = { 0 }, b = { 0 };
	double x, y;

	statistics_add(&a, own);
	statistics_add(&b, usual);
	if (json_get(own, "outliers"))
		host_warnings_add(
			at->warnings, at->host,
			"%s has a few extreme values, which are left out of the scaling because it "
			"would disclose them; check them for mistakes",
			at->column);
	if (a.squares == 0 || b.squares == 0)
		return;
	x = sqrt(a.squares / a.count);
	y = sqrt(b.squares / b.count);
	if (fmax(x, y) > 10 * fmin(x, y) || fabs(a.mean - b.mean) > 2.5 * fmax(x, y))
		host_warnings_add(
			at->warnings, at->host,
			"%s has mean %.3g and standard deviation %.3g, compared with %.3g and %.3g "
			"on host '%s'; check that the hosts use the same unit",
			at->column, a.mean, x, b.mean, y, at->other);
}

static void compare_words(const struct json *own, const struct json *usual,
			  const struct comparison *at)
{
	SCOPED(vocabulary_release) struct vocabulary a = { 0 }, b = { 0 };
	const char *word = NULL, *twin = NULL;
	bool shared = false;

	statistics_add_words(&a, own);
	statistics_add_words(&b, usual);
	for (size_t i = 0; i < a.count && !twin; i++) {
		word = a.words[i].text;
		if (vocabulary_has(&b, word)) {
			shared = true;
			continue;
		}
		for (size_t k = 0; i < COMPARED && k < b.count && k < COMPARED && !twin; k++)
			if (strcasecmp(word, b.words[k].text) == 0)
				twin = b.words[k].text;
	}
	if (twin)
		host_warnings_add(
			at->warnings, at->host,
			"%s has '%s' and host '%s' has '%s', which count as different values",
			at->column, word, at->other, twin);
	else if (!shared && a.count > 1 && b.count > 1)
		host_warnings_add(
			at->warnings, at->host,
			"%s has no value in common with host '%s' (for example '%s' and '%s'); "
			"check that the hosts use the same codes",
			at->column, at->other, a.words[0].text, b.words[0].text);
}

/* Warns about hosts that seem to record a column differently from the largest host. */
static void compare_hosts(const struct json *summaries, size_t index)
{
	const struct json *first = json_at(columns_of_host(summaries, 0), index), *usual;
	SCOPED_FREE char *column = xstrdup(column_show(json_get_text(first, "name"), index).text);
	SCOPED(host_warnings_flush) struct host_warnings warnings = { 0 };
	size_t largest = 0;

	for (size_t host = 1; host < json_size(summaries); host++)
		if (json_get_count(json_at(summaries, host), "samples", 0) >
		    json_get_count(json_at(summaries, largest), "samples", 0))
			largest = host;
	usual = counterpart(columns_of_host(summaries, largest), first, index);
	for (size_t host = 0; host < json_size(summaries); host++) {
		const struct json *own =
			counterpart(columns_of_host(summaries, host), first, index);
		struct comparison at = { column, json_key_at(summaries, host),
					 json_key_at(summaries, largest), &warnings };

		compare_values(json_get(own, "values"), json_get(usual, "values"), &at);
		compare_words(json_get(own, "counts"), json_get(usual, "counts"), &at);
	}
}

/* Sums column `index` of the first host over all hosts. Returns the rows that `values` covers,
 * including those with a missing value. */
static double sum_column(const struct json *summaries, size_t index, struct statistics *values,
			 struct vocabulary *words)
{
	const struct json *first = json_at(columns_of_host(summaries, 0), index);
	double rows = 0;

	for (size_t host = 0; host < json_size(summaries); host++) {
		const struct json *own =
			counterpart(columns_of_host(summaries, host), first, index);

		statistics_add(values, json_get(own, "values"));
		statistics_add_words(words, json_get(own, "counts"));
		if (json_get_count(json_get(own, "values"), "count", 0))
			rows += json_get_real(json_at(summaries, host), "samples", 0);
	}
	return rows;
}

static int agree_column(struct agreement *agreed, size_t index, struct error *err)
{
	const struct json *first = json_at(columns_of_host(agreed->summaries, 0), index);
	struct schema_table *schema = &agreed->schema;
	const struct column *column = &schema->columns[index];
	struct statistics values = { 0 };
	struct vocabulary *words = &agreed->labels;
	double rows;

	if (column->kind == CELL_OMITTED)
		return 0;
	if (column->kind == CELL_CATEGORY)
		words = &schema->categories[column->slot];
	compare_hosts(agreed->summaries, index);
	rows = sum_column(agreed->summaries, index, &values, words);
	vocabulary_rank(words, SIZE_MAX);
	if ((json_get(first, "values") && rows == 0) ||
	    (json_get(first, "counts") && !words->count))
		return error_set(
			err,
			"%s has too few rows with %s on every host to be disclosed; %s, or "
			"lower data.min_count",
			column_show(column->name, index).text,
			json_get(first, "values") ? "a value" : "the same value",
			column->kind == CELL_LABEL ? "check data.label and data.task"
						   : "add it to data.omit");
	if (column->kind == CELL_NUMBER) {
		schema_table_learn_number(schema, column->slot, values.mean,
					  statistics_deviation(&values, rows),
					  agreed->rules->frame->missing == MISSING_MEAN);
		if (schema_table_zero_constant(schema, column->slot, sqrt(values.squares / rows)) &&
		    agreed->constants++ == 0)
			log_info("ignoring constant columns, such as %s; exceptions in fewer than "
				 "data.min_count rows of a host do not count",
				 column_show(column->name, index).text);
	} else if (rows > 0) {
		schema->target_shift = values.mean;
		schema->target_scale = statistics_deviation(&values, rows);
	}
	return 0;
}

static int agree_classes(struct agreement *agreed, struct error *err)
{
	size_t count = agreed->labels.count, at;
	SCOPED_FREE char **texts = xcalloc(count, sizeof(*texts));
	SCOPED(label_classes_release) struct label_classes classes = { 0 };
	int status;

	if (count == 0)
		return 0;
	for (size_t i = 0; i < count; i++)
		texts[i] = agreed->labels.words[i].text;
	status = label_classes_find(&classes, texts, count, agreed->rules->labels, &at, err);
	if (status == 0)
		agreed->schema.classes = schema_classes(&classes, agreed->rules->labels.classes);
	return status;
}

/* The columns and the separators are those of the first host. */
static void begin_schema(struct agreement *agreed)
{
	const struct json *first = json_at(agreed->summaries, 0),
			  *list = json_get(first, "columns");
	struct schema_table *schema = &agreed->schema;
	struct column *columns = columns_new(NULL, json_size(list));

	for (size_t i = 0; i < json_size(list); i++) {
		const struct json *column = json_at(list, i);
		const char *name = json_get_text(column, "name");

		columns[i].name = name ? xstrdup(name) : NULL;
		columns[i].kind = (enum cell_kind)json_get_count(column, "kind", 0);
		columns[i].unit = numeral_unit_of(json_get_text(column, "unit"));
	}
	schema_table_init(schema, NULL, columns, json_size(list));
	columns_free(columns, json_size(list));
	schema->dialect.decimal = (enum decimal)json_get_count(first, "decimal", 0);
	schema->dialect.delimiter = (char)json_get_count(first, "delimiter", 0);
	schema->standardises = agreed->rules->standardise;
	schema->ignores_constants = agreed->rules->frame->version >= 7;
	schema_table_set_na(schema, &agreed->rules->frame->na_values);
}

int table_agree(struct json **out, const struct json *summaries, const struct table_rules *rules,
		struct error *err)
{
	struct agreement agreed = { .summaries = summaries, .rules = rules };
	size_t rows = 0;
	int status = 0;

	for (size_t host = 1; host < json_size(summaries); host++)
		if (compare_columns(summaries, 0, host, err) < 0 ||
		    compare_columns(summaries, host, 0, err) < 0)
			return -1;
	begin_schema(&agreed);
	if (!agreed.schema.label)
		status = error_set(err, "a host's summary has no label column (protocol error)");
	for (size_t i = 0; i < agreed.schema.width && status == 0; i++)
		status = agree_column(&agreed, i, err);
	for (size_t host = 0; host < json_size(summaries); host++)
		rows += json_get_count(json_at(summaries, host), "samples", 0);
	schema_table_mark_constants(&agreed.schema, rows);
	if (status == 0 && (status = agree_classes(&agreed, err)) == 0)
		*out = schema_table_json(&agreed.schema);
	vocabulary_release(&agreed.labels);
	schema_table_release(&agreed.schema);
	return status;
}
