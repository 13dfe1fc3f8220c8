/* The section `data` for a table, from the profile of its columns. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/config/setting.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/dialect.h"
#include "runtime/data/table/profile.h"
#include "runtime/data/text/numeral.h"

/* Number of columns that `name` may mean: the format finds names before numbers, in any spelling.
 */
static size_t count_named(const struct profile *profile, const char *name)
{
	size_t count = 0;

	for (size_t i = 0; i < profile->width; i++)
		count += profile->columns[i].name && suggest_same(profile->columns[i].name, name);
	return count;
}

/* A column as a recipe names it: by its name, or by its number if that is not clear. */
static void add_column(struct buf *out, const struct profile *profile, size_t i)
{
	const char *name = profile->columns[i].name;

	if (name && name[0] && setting_is_text(name) && count_named(profile, name) == 1)
		setting_print_value(out, name);
	else
		buf_addf(out, "%zu", i + 1);
}

/* The column of data.group: samples of one patient are alike, and would tell a model its test. */
static size_t find_group(const struct profile *profile)
{
	size_t i = 0;

	while (i < profile->width && (!profile->columns[i].person || i == profile->label))
		i++;
	return i;
}

static void add_group(struct draft *draft, const struct profile *profile)
{
	struct buf name = { 0 };
	size_t group = find_group(profile);

	if (group == profile->width)
		return;
	add_column(&name, profile, group);
	draft_add(&draft->data, "keeps groups together in the split; not a feature", "  group: %s",
		  buf_text(&name));
	buf_release(&name);
}

/* Random samples between known ones are easier to predict than the next ones. */
static void note_dates(struct draft *draft, const struct profile *profile)
{
	const struct column_profile *first = &profile->columns[0];

	if (draft->test || profile->label == 0 || 2 * first->dates <= profile->count ||
	    10 * first->distinct < 9 * profile_sampled(profile))
		return;
	buf_addf(&draft->notes,
		 "'%s': %s contains dates, but the test split is random; to evaluate forecasting, "
		 "move the latest rows to a separate file and set data.test\n",
		 draft->path, column_show(first->name, 0).text);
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
	struct buf list = { 0 };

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
	buf_release(&list);
}

static void add_missing(struct draft *draft, const struct profile *profile)
{
	const struct column_profile *label = &profile->columns[profile->label];
	size_t missing = 0;
	char *comment;

	for (size_t i = 0; i < profile->width; i++)
		if (profile->columns[i].kind == CELL_NUMBER && i != profile->label)
			missing += profile->columns[i].missing;
	if (label->missing) {
		comment = xasprintf("drop incomplete rows (%zu without a label)", label->missing);
		draft_add(&draft->data, comment, "  missing: drop");
		free(comment);
	} else if (missing) {
		comment = xasprintf("impute missing values (%zu); or 'drop' rows", missing);
		draft_add(&draft->data, comment, "  missing: mean");
		free(comment);
	}
}

/* One wrong cell may cost a valuable column. */
static void note_odd(struct draft *draft, const struct profile *profile)
{
	for (size_t i = 0; i < profile->width; i++) {
		const struct column_profile *column = &profile->columns[i];

		if (column->kind != CELL_OMITTED || i == profile->label || column->nameless ||
		    column->numbers <= column->words || !column->words)
			continue;
		buf_addf(&draft->notes,
			 "'%s': ignoring %s because '%s' on line %zu is not a number; to use the "
			 "column, fix that value and run `dstrain init` again\n",
			 draft->path, column_show(column->name, i).text, column->odd,
			 column->odd_line);
	}
}

/* Told in the recipe, what was detected needs no warning in every run. */
static void add_dialect(struct draft *draft, const struct profile *profile)
{
	const char *found = strchr(dialect_delimiters, profile->delimiter);

	if (found && *found && *found != ',')
		draft_add(&draft->data, NULL, "  delimiter: %s", dialect_name(*found));
	if (profile->decimals[DECIMAL_COMMA] && !profile->decimals[DECIMAL_POINT])
		draft_add(&draft->data, "numbers are written like 1.234,5", "  decimal: comma");
}

/* Fails with the reasons if every column except the label would be omitted. */
static int check_features(const struct profile *profile, struct error *err)
{
	char *reasons;

	for (size_t i = 0; i < profile->width; i++)
		if (i != profile->label && profile->columns[i].kind != CELL_OMITTED)
			return 0;
	reasons = collect_reasons(profile);
	error_set(err, "'%s' has no usable feature columns%s%s", profile->path,
		  reasons[0] ? "; " : "", reasons);
	free(reasons);
	return -1;
}

int draft_table(struct draft *draft, struct error *err)
{
	struct profile profile = { 0 };
	struct buf label = { 0 };
	char *reason;
	int status = profile_read(&profile, draft->path, err);

	if (status == 0)
		status = profile_choose_label(&profile, draft->label, err);
	if (status == 0)
		status = check_features(&profile, err);
	if (status < 0) {
		profile_release(&profile);
		return -1;
	}
	add_dialect(draft, &profile);
	if (!profile.columns[0].name)
		draft_add(&draft->data, NULL,
			  "  # no header found, so columns are numbered from 1");
	add_column(&label, &profile, profile.label);
	reason = xasprintf("column to predict (%s)", profile.columns[profile.label].reason);
	draft_add(&draft->data, reason, "  label: %s", buf_text(&label));
	free(reason);
	draft->target = buf_take(&label);
	draft->reason = profile.columns[profile.label].reason;
	if (!profile_classifies(&profile))
		draft_add(&draft->data, "or 'classify' to treat values as classes",
			  "  task: regress");
	else if (profile.columns[profile.label].words == 0)
		draft_add(&draft->data, "or 'regress' to predict a continuous value",
			  "  task: classify");
	add_group(draft, &profile);
	add_columns(draft, &profile, CELL_CATEGORY, "categorical", "one-hot encoded");
	add_columns(draft, &profile, CELL_TEXT, "text", "free text, encoded as a bag of words");
	reason = collect_reasons(&profile);
	add_columns(draft, &profile, CELL_OMITTED, "omit", reason);
	free(reason);
	add_missing(draft, &profile);
	note_odd(draft, &profile);
	note_dates(draft, &profile);
	profile_release(&profile);
	return 0;
}
