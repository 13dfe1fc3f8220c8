/* The labels of a table's rows as training targets, and the holdout, which depends on them. */
#include "runtime/data/table/targets.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/cache_file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/holdout.h"
#include "runtime/data/core/statistics.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/table/csv_notes.h"
#include "runtime/data/table/frame.h"

size_t targets_class_count(const struct targets *targets)
{
	if (targets->regress)
		return 0;
	return targets->rules.classes ? targets->rules.classes : targets->classes.count;
}

static struct column_text show_label(const struct frame *frame)
{
	size_t column = frame_label(frame);

	return column_show(frame->columns[column].name, column);
}

/* Prefixes err with the location of the first row with this label. */
static int blame_label(const struct frame *frame, const char *label, struct error *err)
{
	uint32_t id = vocabulary_find(&frame->rows->strings[FIELD_LABEL], label, strlen(label));
	const struct row_place *place = &frame->rows->label_places[id];

	column_blame(frame->columns[frame_label(frame)].name, frame_label(frame), err);
	return frame_blame(place->path, place->line, err);
}

int targets_drop_missing(const struct targets *targets, struct frame *frame, struct buf *notes,
			 struct error *err)
{
	const struct vocabulary *labels = &frame->rows->strings[FIELD_LABEL];
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(frame, frame->numbers + FIELD_LABEL, err);
	size_t before = frame->count, id = 0, row = 0;

	while (id < labels->count && !numeral_missing(labels->words[id].text))
		id++;
	if (id == labels->count || !targets->drops || targets->classes.kind == LABEL_WORDS)
		return 0;
	rows.scan.members = NULL; /* so that `row` indexes the store */
	for (double label; row_next(&rows, &label); row++)
		if (row_is_member(frame->members, row) &&
		    numeral_missing(labels->words[(uint32_t)label].text))
			frame_drop_row(frame, row);
	if (rows.status < 0)
		return -1;
	if (frame->count == 0)
		return error_file(err, frame->path, ": no row has a label; check data.label");
	if (frame->count < before)
		buf_addf(notes, "'%s': dropped %zu of %zu rows with a missing label ('%s')\n",
			 frame->path, before - frame->count, before, labels->words[id].text);
	return 0;
}

static int list_labels(struct targets *targets, struct frame *train, struct label_list *list,
		       struct buf *notes, struct error *err)
{
	size_t before = targets->rules.samples = train->count;

	if (frame_count_labels(train, list, err) < 0)
		return -1;
	if (label_are_words(list->texts, list->count, targets->rules))
		return 0;
	if (targets_drop_missing(targets, train, notes, err) < 0)
		return -1;
	if (train->count == before)
		return 0;
	targets->rules.samples = train->count;
	free(list->texts);
	*list = (struct label_list){ 0 };
	return frame_count_labels(train, list, err);
}

int targets_learn_classes(struct targets *targets, struct frame *train, struct buf *notes,
			  struct error *err)
{
	struct label_list list = { 0 };
	size_t at;
	int status;

	if (targets->regress)
		return 0;
	status = list_labels(targets, train, &list, notes, err);
	if (status == 0 && label_classes_find(&targets->classes, list.texts, list.count,
					      targets->rules, &at, err) < 0)
		status = blame_label(train, list.texts[at], err);
	if (status == 0)
		csv_note_labels(train, &targets->classes, &list, targets->rules.classes > 0, notes);
	free(list.texts);
	return status;
}

int targets_learn_scale(struct schema_table *schema, const struct frame *train, struct buf *notes,
			struct error *err)
{
	struct statistics moments = { .count = (double)train->count };
	size_t field = train->numbers + FIELD_LABEL;
	SCOPED(row_cursor_release) struct row_cursor rows = frame_cursor(train, field, err);
	SCOPED(row_cursor_release) struct row_cursor again = frame_cursor(train, field, err);

	for (double value; row_next(&rows, &value);)
		moments.mean += value / moments.count;
	for (double value; rows.status == 0 && row_next(&again, &value);)
		moments.squares += pow(value - moments.mean, 2) / moments.count;
	if (rows.status < 0 || again.status < 0 || csv_note_magnitudes(train, notes, err) < 0)
		return -1;
	schema->target_shift = moments.mean;
	schema->target_scale = statistics_deviation(&moments, 1); /* already a mean square */
	return 0;
}

static bool may_be_unseen(const struct label_classes *classes, const char *label)
{
	return classes->kind == LABEL_WORDS
		       ? !label_missing(label)
		       : classes->kind == LABEL_NUMBERS && !numeral_missing(label);
}

int targets_map_classes(float **out, const struct targets *targets, const struct frame *frame,
			struct buf *notes, struct error *err)
{
	const struct vocabulary *labels = &frame->rows->strings[FIELD_LABEL];
	const char *first = NULL;
	size_t unseen = 0;
	struct error why;

	*out = NULL;
	if (targets->regress)
		return 0;
	if (frame_count_labels(frame, NULL, err) < 0)
		return -1;
	*out = xcalloc(labels->count, sizeof(**out));
	for (size_t id = 0; id < labels->count; id++) {
		const struct word *label = &labels->words[id];
		bool refused;

		if (!label->times ||
		    label_number(&targets->classes, label->text, *out + id, &why) == 0)
			continue;
		refused = !notes || !may_be_unseen(&targets->classes, label->text);
		if (refused || !first) {
			first = label->text;
			*err = why;
		}
		unseen += label->times;
		if (refused || unseen == frame->count)
			return blame_label(frame, first, err);
		(*out)[id] = (float)targets_class_count(targets);
	}
	if (unseen)
		buf_addf(notes,
			 "'%s': %s has unseen classes in %zu of %zu samples, such as '%s'; they "
			 "count as wrong predictions, and are left out of the loss\n",
			 frame->path, show_label(frame).text, unseen, frame->count, first);
	return 0;
}

static int spool_classes(struct spool *spool, const struct frame *frame, const float *classes,
			 struct error *err)
{
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(frame, frame->numbers + FIELD_LABEL, err);

	for (double id; row_next(&rows, &id);)
		if (spool_append(spool, &classes[(uint32_t)id], sizeof(*classes), err) < 0)
			return -1;
	return rows.status;
}

/* Numbers the groups by their first occurrence. A row without a group is a group of its own. */
static int spool_groups(struct spool *spool, const struct frame *frame, struct error *err)
{
	SCOPED(row_cursor_release)
	struct row_cursor rows = frame_cursor(frame, frame->numbers + FIELD_GROUP, err);
	SCOPED_FREE uint32_t *groups =
		xcalloc(frame->rows->strings[FIELD_GROUP].count, sizeof(*groups));
	uint32_t count = 0;

	for (double id; row_next(&rows, &id);) {
		uint32_t own = 0, *known = isnan(id) ? &own : &groups[(uint32_t)id];

		if (!*known)
			*known = ++count;
		if (spool_append(spool, &(uint32_t){ *known - 1 }, sizeof(uint32_t), err) < 0)
			return -1;
	}
	return rows.status;
}

int targets_hold_out(const struct targets *targets, struct frame *train, struct frame *test,
		     double share, bool by_group, uint64_t seed, struct error *err)
{
	SCOPED_FREE float *classes = NULL;
	SCOPED_FREE bool *held = NULL;
	struct spool *keys = cache_scratch(train->rows->store.conversion->writer, err);
	const void *mapped = NULL;

	if (!keys || targets_map_classes(&classes, targets, train, NULL, err) < 0)
		return -1;
	if ((by_group || !targets->regress) &&
	    ((by_group ? spool_groups(keys, train, err)
		       : spool_classes(keys, train, classes, err)) < 0 ||
	     !(mapped = spool_map(keys, err))))
		return -1;
	held = by_group ? holdout_choose_groups(train->count, share, seed, mapped)
			: holdout_choose(train->count, share, seed, mapped,
					 targets_class_count(targets));
	frame_split(train, held, test);
	return spool_resize(keys, 0, err);
}
