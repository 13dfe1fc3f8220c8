/* Finds the columns of a table by name, in constant time. */
#include "runtime/data/schema/column_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"

static char *fold_name(const char *name)
{
	char *folded = xstrdup(name);

	for (char *at = folded; *at; at++)
		*at = suggest_fold(*at);
	return folded;
}

static size_t look_up(const struct column_names *names, const char *name, bool unclaimed)
{
	SCOPED_FREE char *folded = fold_name(name);
	uint32_t id = vocabulary_find(&names->folded, folded, strlen(folded));
	size_t exact = SIZE_MAX, similar = SIZE_MAX;

	if (id == VOCABULARY_NONE)
		return SIZE_MAX;
	for (size_t i = names->last[id]; i != SIZE_MAX; i = names->columns[i].previous) {
		if (unclaimed && names->columns[i].claimed)
			continue;
		similar = i;
		if (strcmp(names->columns[i].text, name) == 0)
			exact = i;
	}
	return exact != SIZE_MAX ? exact : similar;
}

void column_names_add(struct column_names *names, const char *name)
{
	size_t column = names->count++, known = names->folded.count;
	SCOPED_FREE char *folded = NULL;
	uint32_t id;

	names->columns = xgrow(names->columns, column, sizeof(*names->columns));
	names->columns[column] = (struct column_name){ .text = name, .previous = SIZE_MAX };
	if (!name)
		return;
	folded = fold_name(name);
	id = vocabulary_add(&names->folded, folded, strlen(folded));
	if (id < known)
		names->columns[column].previous = names->last[id];
	else
		names->last = xgrow(names->last, id, sizeof(*names->last));
	names->last[id] = column;
}

size_t column_names_find(const struct column_names *names, const char *name)
{
	return look_up(names, name, false);
}

size_t column_names_claim(struct column_names *names, const char *name)
{
	size_t column = look_up(names, name, true);

	if (column != SIZE_MAX)
		names->columns[column].claimed = true;
	return column;
}

bool column_names_is_unique(const struct column_names *names, size_t column)
{
	SCOPED_FREE char *folded = fold_name(names->columns[column].text);
	uint32_t id = vocabulary_find(&names->folded, folded, strlen(folded));

	return names->columns[names->last[id]].previous == SIZE_MAX;
}

const char *column_names_suggest(const struct column_names *names, const char *name)
{
	SCOPED_FREE const char **texts = xcalloc(names->count, sizeof(*texts));

	for (size_t i = 0; i < names->count; i++)
		texts[i] = names->columns[i].text ? names->columns[i].text : "";
	return suggest(name, texts, names->count);
}

int column_names_refuse(const char *path, const char *wanted, struct error *err)
{
	error_file(err, path, "has no column '%s'", wanted);
	snprintf(err->at.column, sizeof(err->at.column), "%s", wanted);
	return error_set_kind(err, ERROR_NO_COLUMN);
}

int column_names_resolve(const struct column_names *names, const char *path, const char *wanted,
			 size_t *column, struct error *err)
{
	const char *near;
	uint64_t number;

	*column = column_names_find(names, wanted);
	if (*column != SIZE_MAX)
		return 0;
	if (units_count(&number, wanted, err) == 0 && number >= 1 && number <= names->count) {
		*column = (size_t)number - 1;
		return 0;
	}
	near = column_names_suggest(names, wanted);
	column_names_refuse(path, wanted, err);
	if (near)
		return error_append(err, "; did you mean '%s'?", near);
	return error_append(err, " (%zu columns%s)", names->count,
			    names->folded.count ? "" : ", no header found; use a column number");
}

int column_names_range(const struct column_names *names, const char *path, const char *wanted,
		       size_t range[2], struct error *err)
{
	const char *dash = wanted + strspn(wanted, "0123456789");
	bool is_range = dash > wanted && *dash == '-' && dash[1] &&
			!dash[1 + strspn(dash + 1, "0123456789")] &&
			column_names_find(names, wanted) == SIZE_MAX;
	SCOPED_FREE char *first =
		is_range ? xstrndup(wanted, (size_t)(dash - wanted)) : xstrdup(wanted);

	if (column_names_resolve(names, path, first, &range[0], err) < 0 ||
	    column_names_resolve(names, path, is_range ? dash + 1 : wanted, &range[1], err) < 0)
		return -1;
	if (range[1] < range[0])
		return error_file(err, path,
				  ": column range %s is reversed; write it from left to right",
				  wanted);
	return 0;
}

void column_names_release(struct column_names *names)
{
	vocabulary_release(&names->folded);
	free(names->columns);
	free(names->last);
	*names = (struct column_names){ 0 };
}
