/* Builds the description of a strategy. */
#include "lib/plan/pattern.h"

#include <stdarg.h>
#include <stdlib.h>

#include "lib/base/memory.h"

static char *frequency(size_t period)
{
	if (period > 1)
		return xasprintf("every %zu steps", period);
	return xstrdup(period == 1 ? "every step" : "no fixed steps");
}

/* Takes ownership of `when`. */
static struct pattern_row *add_row(struct pattern *pattern, char *when)
{
	ARRAY_APPEND(pattern->rows, pattern->count, (struct pattern_row){ .when = when });
	return &pattern->rows[pattern->count - 1];
}

void pattern_add_text(struct pattern *pattern, size_t period, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	add_row(pattern, frequency(period))->text = xvasprintf(format, args);
	va_end(args);
}

void pattern_add_groups(struct pattern *pattern, size_t period, const struct partition *groups)
{
	partition_copy(&add_row(pattern, frequency(period))->groups, groups);
}

void pattern_add_group(struct pattern *pattern, size_t period, const int *ranks, int count)
{
	add_row(pattern, frequency(period))->groups = partition_flat(count, ranks);
}

/* Counts the phases before `end` that have the groups of phase p. */
static int count_repeats(const struct schedule *schedule, int p, int end)
{
	int count = 0;

	for (int q = 0; q < end; q++)
		count += partition_equal(&schedule->phase[p], &schedule->phase[q]);
	return count;
}

void pattern_add_schedule(struct pattern *pattern, const struct schedule *schedule)
{
	for (int p = 0; p < schedule->phases; p++) {
		int steps = count_repeats(schedule, p, schedule->phases);
		char *when;

		if (count_repeats(schedule, p, p) > 0)
			continue;
		when = steps == schedule->phases
			       ? frequency(1)
			       : xasprintf("%d of %d steps", steps, schedule->phases);
		partition_copy(&add_row(pattern, when)->groups, &schedule->phase[p]);
	}
}

void pattern_add_neighbours(struct pattern *pattern, int rank, const int *ranks, int count)
{
	struct pattern_row *row = add_row(pattern, NULL);

	row->rank = rank;
	row->groups = partition_flat(count, ranks);
}

void pattern_release(struct pattern *pattern)
{
	for (size_t i = 0; i < pattern->count; i++) {
		free(pattern->rows[i].when);
		free(pattern->rows[i].text);
		partition_release(&pattern->rows[i].groups);
	}
	free(pattern->title);
	free(pattern->rows);
	*pattern = (struct pattern){ 0 };
}
