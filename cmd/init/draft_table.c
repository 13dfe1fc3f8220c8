/* The section `data` for a table, from the profile of its columns. */
#include <string.h>

#include "cmd/init/draft.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/system/log.h"
#include "runtime/data/table/profile/profile.h"
#include "runtime/data/table/syntax/dialect.h"
#include "runtime/data/table/syntax/table_params.h"
#include "runtime/data/table/syntax/table_reader.h"
#include "runtime/data/table/syntax/typed_table.h"
#include "runtime/data/text/numeral.h"

/* A column as a recipe names it: by its name, or by its number if that is not clear. */
static void add_column(struct buf *out, const struct profile *profile, size_t i)
{
	const char *name = profile->columns[i].name;

	if (name && name[0] && setting_is_text(name) && column_names_is_unique(&profile->names, i))
		setting_print_value(out, name);
	else
		buf_addf(out, "%zu", i + 1);
}

/* Returns the column of data.group. Similar samples of one patient would leak into the test set. */
static size_t find_group(const struct profile *profile)
{
	size_t i = 0;

	while (i < profile->width && (!profile->columns[i].person || i == profile->label))
		i++;
	return i;
}

static void add_group(struct draft *draft, const struct profile *profile)
{
	SCOPED_BUF struct buf name = { 0 };
	size_t group = find_group(profile);

	if (group == profile->width)
		return;
	add_column(&name, profile, group);
	draft_add(&draft->data, "keeps groups together in the split; not a feature", "  group: %s",
		  buf_text(&name));
}

/* Reasons of the omitted columns, each once. */
static char *collect_reasons(const struct profile *profile)
{
	size_t group = find_group(profile);
	struct buf reasons = { 0 };

	for (size_t i = 0; i < profile->width; i++) {
		const struct column_profile *column = &profile->columns[i];

		if (column->kind == CELL_OMITTED && i != profile->label && !column->nameless &&
		    i != group && !strstr(buf_text(&reasons), column->reason))
			buf_addf(&reasons, "%s%s",
				 reasons.length ? ", " : "ignored: ", column->reason);
	}
	return buf_take(&reasons);
}

/* Adds a list of the columns of one kind, except the label and those that the format leaves out. */
static void add_columns(struct draft *draft, const struct profile *profile, enum cell_kind kind,
			const char *key, const char *comment)
{
	size_t group = find_group(profile);
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < profile->width; i++) {
		const struct column_profile *column = &profile->columns[i];

		if (column->kind != kind || i == profile->label || column->nameless || i == group)
			continue;
		buf_addf(&list, "%s", list.length ? ", " : "");
		add_column(&list, profile, i);
	}
	if (list.length > 40) {
		draft_add(&draft->data, NULL, "  # %s", comment);
		comment = NULL;
	}
	if (list.length)
		draft_add(&draft->data, comment, "  %s: [%s]", key, buf_text(&list));
}

static void add_na_values(struct draft *draft, const struct profile *profile)
{
	SCOPED_BUF struct buf list = { 0 };

	for (size_t i = 0; i < profile->rules.na_count; i++) {
		buf_addf(&list, "%s", i ? ", " : "");
		setting_print_value(&list, profile->na[i]);
	}
	if (list.length)
		draft_add(&draft->data, "markers of missing values", "  na_values: [%s]",
			  buf_text(&list));
	draft_take(draft, "data.na_values");
}

/* `partial`: there is more data than the profile has seen. */
static void add_missing(struct draft *draft, const struct profile *profile, bool partial)
{
	size_t missing = 0, unlabelled = profile->columns[profile->label].missing;
	SCOPED_BUF struct buf comment = { 0 };

	for (size_t i = 0; i < profile->width; i++)
		if (profile->columns[i].kind == CELL_NUMBER && i != profile->label)
			missing += profile->columns[i].missing;
	if (partial)
		buf_addf(&comment, "impute any missing values; or 'drop' rows");
	else if (missing)
		buf_addf(&comment, "impute missing values (%zu); or 'drop' rows", missing);
	else if (unlabelled)
		buf_addf(&comment, "skip rows without a label (%zu)", unlabelled);
	if (comment.length)
		draft_add(&draft->data, buf_text(&comment), "  missing: mean");
}

/* A setting that is in the recipe needs no warning in every run. */
static void add_dialect(struct draft *draft, const struct profile *profile)
{
	const char *found = strchr(dialect_delimiters, profile->delimiter);
	size_t seen[3] = { 0 };

	if (found && *found && *found != ',')
		draft_add(&draft->data, NULL, "  delimiter: %s", dialect_name(*found));
	for (size_t i = 0; i < profile->width; i++)
		for (size_t k = 0; k < ARRAY_SIZE(seen); k++)
			if (profile->columns[i].kind == CELL_NUMBER)
				seen[k] += profile->columns[i].decimals[k];
	if (seen[DECIMAL_COMMA] && !seen[DECIMAL_POINT])
		draft_add(&draft->data, "numbers are written like 1.234,5", "  decimal: comma");
	else if (seen[DECIMAL_AUTO] && seen[DECIMAL_POINT] && !seen[DECIMAL_COMMA])
		draft_add(&draft->data, "numbers are written like 1,234.5", "  decimal: point");
}

/* Gives a kind to the columns that --set lists under `key`. The others keep their detected kind. */
static int force_kind(struct draft *draft, struct profile *profile, const char *key,
		      enum cell_kind kind, struct error *err)
{
	const struct setting *given = settings_find(&draft->given, key);
	bool group = strcmp(key, "data.group") == 0;

	for (size_t i = 0; given && group && i < profile->width; i++)
		profile->columns[i].person = false;
	for (size_t i = 0; given && i < given->count; i++) {
		size_t range[2] = { 0 };

		if (column_names_range(&profile->names, profile->path, given->values[i], range,
				       err) < 0)
			return error_prefix(err, "--set %s", key);
		for (size_t k = range[0]; k <= range[1]; k++) {
			profile->columns[k].kind = kind;
			profile->columns[k].reason = "from --set";
			profile->columns[k].person = group;
			profile->columns[k].nameless = false;
			profile->columns[k].mixed = false;
			profile->columns[k].unspaced = false;
		}
	}
	draft_take(draft, key);
	return 0;
}

/* A Hive partition such as "split=train" is a column whose test values are never seen. */
static void omit_split_column(const struct draft *draft, struct profile *profile)
{
	for (size_t i = 0; draft->test_shards.count && i < profile->width; i++) {
		struct column_profile *column = &profile->columns[i];
		SCOPED_FREE char *folder = NULL;

		if (!column->name || column->distinct != 1)
			continue;
		folder = xasprintf("%s=%s/", column->name, column->example);
		if (strstr(draft->path, folder) && !strstr(draft->test_shards.values[0], folder)) {
			column->kind = CELL_OMITTED;
			column->reason = "name of the split";
		}
	}
}

static void list_candidates(struct draft *draft, const struct profile *profile)
{
	size_t others[3], count = profile_other_labels(profile, others, ARRAY_SIZE(others));

	draft->candidates = json_array_new();
	for (size_t i = 0; i < count; i++) {
		SCOPED_BUF struct buf name = { 0 };

		add_column(&name, profile, others[i]);
		json_add_text(draft->candidates, NULL, name.data);
	}
}

static int choose_columns(struct draft *draft, struct profile *profile, struct error *err)
{
	const char *wanted = draft_given(draft, "data.label");

	draft_take(draft, "data.label");
	profile_columns(profile);
	omit_split_column(draft, profile);
	if (force_kind(draft, profile, "data.group", CELL_OMITTED, err) < 0 ||
	    force_kind(draft, profile, "data.categorical", CELL_CATEGORY, err) < 0 ||
	    force_kind(draft, profile, "data.text", CELL_TEXT, err) < 0 ||
	    force_kind(draft, profile, "data.omit", CELL_OMITTED, err) < 0 ||
	    profile_choose_label(profile, wanted ? wanted : draft->label, err) < 0)
		return -1;
	/* A shifted row may put a class into a numeric column. If that made it one of the
	 * na_values, all rows of the class would be dropped. */
	if (!profile->classes && profile->rules.na_count > profile->na_given &&
	    profile->columns[profile->label].kind == CELL_CATEGORY) {
		profile->classes = profile->label + 1;
		return choose_columns(draft, profile, err);
	}
	if (!wanted && !draft->label)
		list_candidates(draft, profile);
	draft_find_texts(profile);
	draft_list_omitted(draft, profile, find_group(profile));
	for (size_t i = 0; i < profile->width; i++)
		if (i != profile->label && profile->columns[i].kind != CELL_OMITTED)
			return 0;
	return draft_refuse_omitted(draft, profile, err);
}

static void add_label(struct draft *draft, const struct profile *profile)
{
	const struct column_profile *column = &profile->columns[profile->label];
	SCOPED_FREE char *comment = xasprintf("column to predict (%s)", column->reason);
	struct buf label = { 0 };

	add_column(&label, profile, profile->label);
	draft_add(&draft->data, comment, "  label: %s", buf_text(&label));
	draft->target = buf_take(&label);
	draft->reason = column->reason;
	if (!profile_classifies(profile))
		draft_add(&draft->data, "or 'classify' to treat values as classes",
			  "  task: regress");
	else if (column->words == 0)
		draft_add(&draft->data, "or 'regress' to predict a continuous value",
			  "  task: classify");
}

/* True if the file is data from its first line on, so that data.header: no reads it as auto does.
 */
static bool starts_with_data(const struct profile *profile)
{
	return profile->count && !profile->columns[0].name && !profile->uneven &&
	       profile->records[0].line == 1;
}

static void add_header(struct draft *draft, const struct profile *profile,
		       const struct table_params *params)
{
	SCOPED(profile_release) struct profile test = { 0 };
	const char *path = draft->test_shards.count ? draft->test_shards.values[0] : draft->test;

	if (profile->columns[0].name)
		return;
	if (starts_with_data(profile) && !draft_given(draft, "data.header") &&
	    (!path || (profile_read(&test, path, params, HEAD_BYTES, IGNORE_ERROR) == 0 &&
		       starts_with_data(&test))))
		draft_add(&draft->data, "no header found; columns are numbered from 1",
			  "  header: no");
	else
		draft_add(&draft->data, NULL,
			  "  # no header found, so columns are numbered from 1");
}

static void add_keys(struct draft *draft, const struct profile *profile, bool partial)
{
	SCOPED_FREE char *reasons = collect_reasons(profile);

	add_label(draft, profile);
	add_group(draft, profile);
	add_columns(draft, profile, CELL_CATEGORY, "categorical", "one-hot encoded");
	add_columns(draft, profile, CELL_TEXT, "text", "free text, encoded as a bag of words");
	draft_add_text_keys(draft, profile);
	add_columns(draft, profile, CELL_OMITTED, "omit", reasons);
	add_na_values(draft, profile);
	add_missing(draft, profile, partial);
}

static int read_profile(const struct draft *draft, struct profile *profile,
			const struct table_params *params, struct error *err)
{
	profile_release(profile);
	return draft->shards.count
		       ? profile_read_files(profile, &draft->shards, params, err)
		       : profile_read(profile, draft->path, params, PROFILE_SAMPLE_BYTES, err);
}

/* Counts the rows that do not fit, and the cells that are still enclosed in `quote`. */
static size_t count_misfits(const struct profile *profile, char quote)
{
	size_t count = profile->uneven;

	for (size_t i = 0; i < profile->count; i++)
		for (size_t at = 0; at < profile->width; at++) {
			const char *cell = profile->records[i].fields[at];

			count += cell[0] == quote && cell[1] && cell[strlen(cell) - 1] == quote;
		}
	return count;
}

/* Reads the table, with single quotes if they fit it better than double quotes. */
static int read_quoted(struct draft *draft, struct profile *profile, struct table_params *params,
		       struct error *err)
{
	int status = read_profile(draft, profile, params, err);
	size_t misfits = status < 0 ? 1 : count_misfits(profile, '\''), rows = profile->count;

	if (!misfits || draft_given(draft, "data.quote") || (status == 0 && !profile->delimiter))
		return status;
	params->quote = QUOTE_SINGLE;
	if (read_profile(draft, profile, params, err) == 0 && profile->count >= rows &&
	    count_misfits(profile, '"') < misfits) {
		draft_add(&draft->data, "fields are quoted like 'this'", "  quote: single");
		return 0;
	}
	params->quote = QUOTE_DOUBLE;
	return read_profile(draft, profile, params, err);
}

int draft_table(struct draft *draft, struct error *err)
{
	SCOPED(job_load_release) struct job_load load = { 0 };
	struct table_params params;
	SCOPED(profile_release) struct profile profile = { 0 };

	if (draft_load(draft, &load, err) < 0)
		return -1;
	params = *csv_table_params(load.job.data.params);
	if (read_quoted(draft, &profile, &params, err) < 0)
		return -1;
	if (choose_columns(draft, &profile, err) < 0) {
		/* The columns that cannot be read may be the cause. */
		typed_table_notes(table_reader_layout(profile.reader), &draft->notes);
		log_warn_lines(draft->notes.data, LOG_ONCE);
		return -1;
	}
	draft->scale = profile.sampled ? profile.rows / (double)profile.count : 0;
	draft->rows = profile.rows;
	add_dialect(draft, &profile);
	add_header(draft, &profile, &params);
	add_keys(draft, &profile,
		 draft->scale > 0 || draft->test ||
			 settings_find(&load.resolved, "data.train")->count > 1);
	draft_show_columns(draft, &profile, find_group(&profile));
	draft_note_columns(draft, &profile);
	return 0;
}
