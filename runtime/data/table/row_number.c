/* Detects columns of a table that only number its samples. */
#include "runtime/data/table/row_number.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "runtime/data/table/column.h"
#include "runtime/data/table/frame.h"

enum { LEAST_SAMPLES = 20 }; /* a quantity may have that few distinct values by chance */

/* True for distinct whole numbers without many gaps, in any order: gaps are samples that were
 * dropped or held out. */
static bool is_numbering(const struct frame *train, size_t slot)
{
	double least = INFINITY, most = -INFINITY;
	size_t i = 0;
	bool *seen;

	for (; i < train->count; i++) {
		double x = train->x[i * train->numbers + slot];

		if (x != floor(x))
			return false;
		least = fmin(least, x);
		most = fmax(most, x);
	}
	if (most - least >= 2 * (double)train->count)
		return false;
	seen = xcalloc((size_t)(most - least) + 1, sizeof(*seen));
	for (i = 0; i < train->count; i++) {
		size_t place = (size_t)(train->x[i * train->numbers + slot] - least);

		if (seen[place])
			break;
		seen[place] = true;
	}
	free(seen);
	return i == train->count;
}

void row_number_note(const struct frame *train, struct buf *notes)
{
	for (size_t i = 0; train->count >= LEAST_SAMPLES && i < train->width; i++) {
		const struct column *column = &train->columns[i];

		if (column->kind != CELL_NUMBER || !is_numbering(train, column->slot))
			continue;
		buf_addf(notes,
			 "'%s': %s looks like a row number, which is not a useful feature; to "
			 "ignore it, set data.omit: ",
			 train->path, column_show(column->name, i).text);
		if (column->name && column->name[0])
			buf_addf(notes, "%s\n", column->name);
		else
			buf_addf(notes, "%zu\n", i + 1);
	}
}
