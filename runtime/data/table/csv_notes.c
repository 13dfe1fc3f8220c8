/* Warnings about the labels and words of a table that may not mean what their author intended. */
#include "runtime/data/table/csv_notes.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/frame.h"
#include "runtime/data/table/label.h"
#include "runtime/data/text/spelling.h"

static struct column_text show(const struct frame *frame, size_t column)
{
	return column_show(frame->columns[column].name, column);
}

/* Squared errors of targets such as 1 and 100000 are those of the largest. */
void csv_note_magnitudes(const struct frame *train, const double *values, struct buf *notes)
{
	double least = INFINITY, most = 0, mean = 0, squares = 0, count = (double)train->count;

	for (size_t i = 0; i < train->count; i++) {
		if (values[i] <= 0)
			return;
		least = fmin(least, values[i]);
		most = fmax(most, values[i]);
		mean += log(values[i]) / count;
		squares += log(values[i]) * log(values[i]) / count;
	}
	if (train->count >= 20 && squares - mean * mean > 1.5 * 1.5)
		buf_addf(notes,
			 "'%s': the target, %s, is heavily skewed (%g to %g), so the largest "
			 "values will dominate the loss; consider log-transforming it\n",
			 train->path, show(train, frame_label(train)).text, least, most);
}

static void note_classes(const struct frame *train, size_t classes, struct buf *notes)
{
	size_t samples = train->count;

	if (!label_classes_many(classes, samples))
		return;
	buf_addf(notes,
		 "'%s': %s has %zu distinct labels in %zu samples, each treated as a class; check "
		 "data.label, or set data.task: regress\n",
		 train->path, show(train, frame_label(train)).text, classes, samples);
}

/* "NA" may be Namibia, North America, or a missing label. */
static void note_absent(const struct frame *train, const struct label_classes *classes,
			struct buf *notes)
{
	static const char *const absent[] = { "na", "n/a", "none", "-" };

	for (size_t i = 0; classes->kind == LABEL_WORDS && i < classes->count; i++)
		for (size_t k = 0; k < ARRAY_SIZE(absent); k++)
			if (strcasecmp(classes->entries[i].text, absent[k]) == 0)
				buf_addf(notes,
					 "'%s': label '%s' in %s is treated as a class; if it "
					 "marks a missing label, leave the field empty\n",
					 train->path, classes->entries[i].text,
					 show(train, frame_label(train)).text);
}

static void note_alike(const struct frame *train, const char *const *words, size_t count,
		       size_t column, struct buf *notes)
{
	const char *one, *other;

	if (spelling_find_variants(words, count, &one, &other))
		buf_addf(notes,
			 "'%s': %s has both '%s' and '%s', which are treated as different "
			 "categories\n",
			 train->path, show(train, column).text, one, other);
}

void csv_note_labels(const struct frame *train, const struct label_classes *classes, bool declared,
		     struct buf *notes)
{
	char *where = xasprintf("'%s': %s", train->path, show(train, frame_label(train)).text);
	const char **words = xcalloc(classes->count, sizeof(*words));

	if (!declared)
		note_classes(train, classes->count, notes);
	note_absent(train, classes, notes);
	label_classes_note(classes, train->labels, train->count, where, notes);
	for (size_t i = 0; i < classes->count; i++)
		words[i] = classes->entries[i].text;
	if (classes->kind == LABEL_WORDS)
		note_alike(train, words, classes->count, frame_label(train), notes);
	free(words);
	free(where);
}

void csv_note_categories(const struct frame *train, const struct cells_code *code,
			 struct buf *notes)
{
	for (size_t i = 0; i < train->width; i++) {
		const struct vocabulary *found = &code->categories[train->columns[i].slot];
		const char **words;

		if (train->columns[i].kind != CELL_CATEGORY)
			continue;
		if (found->count > 20 && 2 * found->count > train->count)
			buf_addf(notes,
				 "'%s': %s has %zu categories in %zu samples, and each category "
				 "becomes a one-hot feature; consider moving the column to "
				 "data.text or data.omit\n",
				 train->path, show(train, i).text, found->count, train->count);
		words = xcalloc(found->count, sizeof(*words));
		for (size_t k = 0; k < found->count; k++)
			words[k] = found->words[k].text;
		note_alike(train, words, found->count, i, notes);
		free(words);
	}
}

/* Notes words that only test data have: another spelling would be dropped silently. */
void csv_note_unknown(const struct frame *test, const struct cells_code *code, struct buf *notes)
{
	for (size_t c = 0; test->words && c < test->width; c++) {
		const struct vocabulary *known = &code->categories[test->columns[c].slot];
		const char *first = NULL;
		size_t times = 0;

		for (size_t i = 0; test->columns[c].kind == CELL_CATEGORY && i < test->count; i++) {
			const char *word = test->cells[i * test->words + test->columns[c].slot];

			if (vocabulary_find(known, word, strlen(word)) != VOCABULARY_NONE)
				continue;
			first = first ? first : word;
			times++;
		}
		if (times)
			buf_addf(notes,
				 "'%s': %s has unseen categories in %zu of %zu samples, such as "
				 "'%s'; they are encoded as all zeros\n",
				 test->path, show(test, c).text, times, test->count, first);
	}
}
