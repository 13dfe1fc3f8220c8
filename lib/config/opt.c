/* Option tables: one row gives an option's name, type, default, range and help text. */
#include "lib/config/opt.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"

#define SHORTEST_S 0.1 /* of an interval */

static int check_range(const struct opt *row, double value, const char *text, struct error *err)
{
	if ((row->min == 0 && row->max == 0) || (value >= row->min && value <= row->max))
		return 0;
	return error_set(err, "'%s' is out of range; expected %.10g to %.10g", text, row->min,
			 row->max);
}

static int parse_count(const struct opt *row, const char *text, size_t *out, struct error *err)
{
	uint64_t value;
	int status = row->type == OPT_BYTES ? units_bytes(&value, text, err)
					    : units_count(&value, text, err);

	if (status < 0 || check_range(row, (double)value, text, err) < 0)
		return -1;
	if (value > SIZE_MAX / 2)
		return error_set(err, "'%s' is too large", text);
	*out = (size_t)value;
	return 0;
}

static int parse_real(const struct opt *row, const char *text, double *out, struct error *err)
{
	int status = row->type == OPT_SECONDS ? units_seconds(out, text, err)
					      : units_real(out, text, err);

	return status < 0 ? -1 : check_range(row, *out, text, err);
}

/* A number without a unit is a count. */
static int parse_interval(const struct opt *row, const char *text, struct opt_interval *out,
			  struct error *err)
{
	if (text[0] && text[strspn(text, "0123456789")] == '\0')
		return parse_count(row, text, &out->count, err);
	if (units_seconds(&out->seconds, text, IGNORE_ERROR) < 0)
		return error_set(
			err, "invalid value '%s'; expected a count or a duration such as 30s or 5m",
			text);
	return out->seconds >= SHORTEST_S ? 0 : error_set(err, "duration '%s' is too short", text);
}

int opt_bool(const char *text, bool *out, struct error *err)
{
	static const char *const words[] = { "no", "yes", "false", "true", "off", "on" };

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		if (strcasecmp(text, words[i]) == 0) {
			*out = i % 2;
			return 0;
		}
	}
	return error_set(err, "'%s' is not a boolean; use yes or no", text);
}

/* Choices that begin with "no" and "yes" extend a boolean, and accept its other spellings. */
static bool extends_boolean(const struct opt *row)
{
	return row->type == OPT_CHOICE && strcmp(row->choices[0], "no") == 0 && row->choices[1] &&
	       strcmp(row->choices[1], "yes") == 0;
}

static int parse_choice(const struct opt *row, const char *text, int *out, struct error *err)
{
	SCOPED_BUF struct buf all = { 0 };
	const char *near;
	size_t count = 0;
	bool truth = false;

	if (extends_boolean(row) && opt_bool(text, &truth, IGNORE_ERROR) == 0)
		text = row->choices[truth];
	for (; row->choices[count]; count++) {
		if (strcasecmp(text, row->choices[count]) == 0) {
			*out = (int)count;
			return 0;
		}
		buf_addf(&all, "%s%s", count ? ", " : "", row->choices[count]);
	}
	near = suggest(text, row->choices, count);
	if (near)
		error_set(err, "unknown value '%s'; did you mean '%s'?", text, near);
	else
		error_set(err, "unknown value '%s'; expected one of %s", text, buf_text(&all));
	return -1;
}

static int parse_text(const struct opt *row, const char *text, char **out, struct error *err)
{
	if (!text[0] && !row->fallback)
		return error_set(err, "must not be empty");
	if (!setting_is_text(text))
		return error_set(err, "the value contains a control character");
	*out = text[0] ? xstrdup(text) : NULL;
	return 0;
}

static int parse_scalar(const struct opt *row, const char *text, void *field, struct error *err)
{
	switch (row->type) {
	case OPT_BOOL: return opt_bool(text, field, err);
	case OPT_COUNT:
	case OPT_BYTES: return parse_count(row, text, field, err);
	case OPT_REAL:
	case OPT_SECONDS: return parse_real(row, text, field, err);
	case OPT_CHOICE: return parse_choice(row, text, field, err);
	case OPT_INTERVAL: return parse_interval(row, text, field, err);
	case OPT_TEXT:
	case OPT_PATH: return parse_text(row, text, field, err);
	default: return 0;
	}
}

static int parse_counts(const struct opt *row, const struct setting *setting,
			struct opt_counts *out, struct error *err)
{
	out->values = xcalloc(setting->count, sizeof(*out->values));
	for (out->count = 0; out->count < setting->count; out->count++)
		if (parse_count(row, setting->values[out->count], &out->values[out->count], err) <
		    0)
			return -1;
	return 0;
}

static int parse_texts(const struct opt *row, const struct setting *setting, struct opt_texts *out,
		       struct error *err)
{
	bool list = setting->kind == SETTING_LIST;

	if (!list && !setting->values[0][0] && row->fallback)
		return 0;
	if (list && setting->count == 0 && !row->fallback)
		return error_set(err, "must not be empty");
	out->values = xcalloc(setting->count, sizeof(*out->values));
	for (out->count = 0; out->count < setting->count; out->count++) {
		char *text = NULL;

		if (parse_text(row, setting->values[out->count], &text, err) < 0)
			return -1;
		if (!text && row->type == OPT_PATHS)
			return error_set(err, "list items must not be empty");
		out->values[out->count] = text ? text : xstrdup("");
	}
	return 0;
}

static int parse(const struct opt *row, const struct setting *setting, void *params,
		 struct error *err)
{
	void *field = params ? (char *)params + row->offset : NULL; /* OPT_PART: nothing to fill */

	if (setting->kind == SETTING_SECTION)
		return error_set(err, "needs a value");
	if (row->type == OPT_COUNTS)
		return parse_counts(row, setting, field, err);
	if (row->type == OPT_TEXTS || row->type == OPT_PATHS)
		return parse_texts(row, setting, field, err);
	if (setting->kind == SETTING_LIST)
		return error_set(err, "needs a single value, not a list");
	return parse_scalar(row, setting->values[0], field, err);
}

/* "~" is the home directory of the user who starts the run, on all hosts that the paths are sent
 * to. */
static const struct setting *expand_paths(const struct opt *row, struct setting *setting)
{
	for (size_t i = 0; (row->type == OPT_PATH || row->type == OPT_PATHS) && i < setting->count;
	     i++) {
		char *path = path_expand(setting->values[i]);

		free(setting->values[i]);
		setting->values[i] = path;
	}
	return setting;
}

/* The row's setting: the given one, or one made in `resolved` from the default; NULL if required.
 */
static const struct setting *effective(const struct opt *row, struct settings *given,
				       const char *key, struct settings *resolved,
				       struct problems *problems)
{
	const char *fallback = given->version == 1 && row->was ? row->was : row->fallback;
	struct setting *found = settings_find(given, key);
	struct location nowhere = { .file = "default" };

	if (found) {
		found->used = true;
		return expand_paths(row, settings_copy(resolved, key, found));
	}
	if (fallback && !fallback[0] && (row->type == OPT_COUNT || row->type == OPT_SECONDS))
		return NULL; /* the default "" leaves zero, which need not be in the range */
	if (fallback && row->type == OPT_COUNTS) {
		SCOPED_FREE char *list = xasprintf("[%s]", fallback);

		settings_set(resolved, key, list, nowhere);
		return settings_find(resolved, key);
	}
	if (fallback) {
		found = settings_add(resolved, key, SETTING_SCALAR, nowhere);
		setting_add_value(found, fallback, strlen(fallback));
		return found;
	}
	nowhere.file = given->count ? given->entries[0].place.file : "recipe";
	settings_add(resolved, key, SETTING_SECTION, nowhere); /* makes the key known */
	problems_add(problems, nowhere, "missing key '%s' (%s)", key, row->summary);
	return NULL;
}

/* Booleans are shown as such in JSON. */
static void mark_boolean(struct setting *setting)
{
	setting->boolean = opt_bool(setting->values[0], &setting->truth, IGNORE_ERROR) == 0;
}

void opt_read(const struct opt *table, struct settings *given, const char *prefix, void *params,
	      struct settings *resolved, struct problems *problems)
{
	for (const struct opt *row = table; row && row->key; row++) {
		SCOPED_FREE char *key = xasprintf("%s%s%s", prefix, prefix[0] ? "." : "", row->key);
		const struct setting *setting = effective(row, given, key, resolved, problems);
		struct error err;

		if (setting && parse(row, setting, params, &err) < 0)
			problems_add(problems, setting->value_location, "%s: %s", key, err.text);
		else if (setting && (row->type == OPT_BOOL || extends_boolean(row)))
			mark_boolean(settings_find(resolved, key));
	}
}

bool opt_texts_contain(const struct opt_texts *texts, const char *text)
{
	for (size_t i = 0; i < texts->count; i++)
		if (strcmp(texts->values[i], text) == 0)
			return true;
	return false;
}

void opt_texts_add(struct opt_texts *texts, const char *text)
{
	texts->values = xrealloc(texts->values, texts->count + 1, sizeof(*texts->values));
	texts->values[texts->count++] = xstrdup(text);
}

void opt_texts_release(struct opt_texts *texts)
{
	texts_free(texts->values, texts->count);
	*texts = (struct opt_texts){ 0 };
}

void opt_defaults(const struct opt *table, void *params)
{
	struct settings none = { 0 }, resolved = { 0 };
	SCOPED(problems_release) struct problems ignored = { 0 };

	opt_read(table, &none, "", params, &resolved, &ignored);
	settings_release(&resolved);
}

void opt_release(const struct opt *table, void *params)
{
	for (const struct opt *row = table; row && row->key; row++) {
		void *field = (char *)params + row->offset;

		if (row->type == OPT_TEXT || row->type == OPT_PATH) {
			free(*(char **)field);
			*(char **)field = NULL;
		} else if (row->type == OPT_TEXTS || row->type == OPT_PATHS) {
			opt_texts_release(field);
		} else if (row->type == OPT_COUNTS) {
			free(((struct opt_counts *)field)->values);
			*(struct opt_counts *)field = (struct opt_counts){ 0 };
		}
	}
}

char **opt_files(const struct opt *row, void *params, size_t *count)
{
	void *field = (char *)params + row->offset;
	struct opt_texts *paths = field;

	if (row->type == OPT_PATHS) {
		*count = paths->count;
		return paths->values;
	}
	*count = 1;
	return row->type == OPT_PATH && *(char **)field ? field : NULL;
}

void opt_describe(const struct opt *row, struct buf *out)
{
	static const char *const words[] = { [OPT_BOOL] = "yes|no",
					     [OPT_COUNT] = "count",
					     [OPT_REAL] = "number",
					     [OPT_TEXT] = "text",
					     [OPT_PATH] = "file",
					     [OPT_CHOICE] = "",
					     [OPT_BYTES] = "size",
					     [OPT_SECONDS] = "time",
					     [OPT_COUNTS] = "list of counts",
					     [OPT_INTERVAL] = "count or time",
					     [OPT_PART] = "name",
					     [OPT_TEXTS] = "text or list of texts",
					     [OPT_PATHS] = "file or list of files" };

	buf_addf(out, "%s", words[row->type]);
	for (size_t i = 0; row->type == OPT_CHOICE && row->choices[i]; i++)
		buf_addf(out, "%s%s", i ? "|" : "", row->choices[i]);
	if (row->type != OPT_INTERVAL && (row->min != 0 || row->max != 0))
		buf_addf(out, " from %.10g to %.10g", row->min, row->max);
}
