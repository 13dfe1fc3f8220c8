/* Table of precision and recall by class. */
#include "cmd/cli/class_table.h"

#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/output.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/protocol/class_scores.h"

enum { MANY = 20, WORST = 10 };

static void add_ratios(struct table *table, const struct json *from)
{
	table_add(table, "%.2f %%", 100 * json_get_real(from, "precision", NAN));
	table_add(table, "%.2f %%", 100 * json_get_real(from, "recall", NAN));
	table_add(table, "%.2f %%", 100 * json_get_real(from, "f1", NAN));
}

static void class_table_add(struct table *table, const struct json *class, bool mistakes)
{
	const char *other = json_get_text(class, "mistaken_for");
	char text[CLASS_TEXT];

	table_add(table, "%s", class_show(text, json_get_text_or(class, "class", "?")));
	table_add(table, "%llu", json_get_count(class, "count", 0));
	add_ratios(table, class);
	if (mistakes && other)
		table_add(table, "%s (%llu)", class_show(text, other),
			  json_get_count(class, "mistaken", 0));
	else if (mistakes)
		table_add(table, "-");
}

static int compare(const void *a, const void *b)
{
	double one = json_get_real(*(const struct json *const *)a, "f1", 0),
	       two = json_get_real(*(const struct json *const *)b, "f1", 0);

	return (one > two) - (one < two);
}

static bool any_mistakes(const struct json *classes)
{
	for (size_t i = 0; i < json_size(classes); i++)
		if (json_get(json_at(classes, i), "mistaken_for"))
			return true;
	return false;
}

void class_table_print(const struct json *classes, const struct json *means)
{
	size_t count = json_size(classes), shown = count > MANY ? WORST : count;
	SCOPED_FREE const struct json **order = NULL;
	bool mistakes = any_mistakes(classes);
	struct table table = { .align = mistakes ? "lrrrrl" : "lrrrr" };

	if (count == 0)
		return;
	order = xcalloc(count, sizeof(*order));
	for (size_t i = 0; i < count; i++)
		order[i] = json_at(classes, i);
	if (shown < count)
		qsort(order, count, sizeof(*order), compare);
	table_head(&table, (const char *const[]){ "class", "samples", "precision", "recall", "F1",
						  mistakes ? "mistaken for" : NULL, NULL });
	for (size_t i = 0; i < shown; i++)
		class_table_add(&table, order[i], mistakes);
	table_add(&table, "macro average");
	table_add(&table, "%s", "");
	add_ratios(&table, means);
	if (mistakes)
		table_add(&table, "-");
	printf("\n");
	output_table(&table);
	if (shown < count)
		printf("showing the %zu lowest-F1 classes of %zu; use --json for all\n", shown,
		       count);
}
