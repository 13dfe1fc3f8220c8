/* Combinations of settings. */
#include "lib/config/grid.h"

#include <stdint.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/difference.h"

enum { VALUE_BYTES = 40 }; /* a name keeps this much of the end of a long value */

/* Length up to the next comma that is not within brackets or quotes. */
static size_t item_length(const char *text)
{
	size_t depth = 0, i = 0;
	char quote = '\0';

	for (; text[i] && (text[i] != ',' || depth || quote); i++) {
		if (quote)
			quote = text[i] == quote ? '\0' : quote;
		else if (depth && (text[i] == '"' || text[i] == '\''))
			quote = text[i];
		else if (text[i] == '[')
			depth++;
		else if (text[i] == ']' && depth)
			depth--;
	}
	return i;
}

static bool is_bracketed(const char *item, size_t length)
{
	return length >= 2 && item[0] == '[' && item[length - 1] == ']';
}

/* True for "[A],[B]". */
static bool is_series(const char *text)
{
	size_t count = 0;

	for (;; text++, count++) {
		size_t length = item_length(text);

		if (!is_bracketed(text, length))
			return false;
		text += length;
		if (!*text)
			return count > 0;
	}
}

/* "[64]" is short for 64, "[64, 32]" is a list. */
static void add_value(struct setting *entry, const char *item, size_t length)
{
	bool lone = is_bracketed(item, length) && length > 2 && !memchr(item, ',', length);

	setting_add_value(entry, item + lone, length - 2 * lone);
}

int grid_add(struct settings *grid, const char *assignment, bool separable, struct error *err)
{
	size_t key_length = strcspn(assignment, "=");
	const char *text = assignment + key_length;
	struct setting *entry;
	SCOPED_FREE char *key = NULL;

	if (!key_length || !text[0] || !text[1])
		return error_set(err, "'%s' is not of the form KEY=VALUE", assignment);
	key = xstrndup(assignment, key_length);
	if (settings_find(grid, key))
		return error_set(err, "%s is set twice; to try several values, use --set %s=A,B",
				 key, shell_quote(key).text);
	entry = settings_add(grid, key, SETTING_LIST, (struct location){ .file = "--set" });
	text++;
	if (!is_series(text) && (!separable || is_bracketed(text, strlen(text)))) {
		setting_add_value(entry, text, strlen(text));
		return 0;
	}
	for (;; text++) {
		size_t length = item_length(text);

		if (!length)
			return error_set(err, "'%s' has an empty value", assignment);
		add_value(entry, text, length);
		text += length;
		if (!*text)
			return 0;
	}
}

size_t grid_count(const struct settings *grid)
{
	size_t count = 1;

	for (size_t k = 0; k < grid->count; k++)
		count = count > SIZE_MAX / grid->entries[k].count ? SIZE_MAX
								  : count * grid->entries[k].count;
	return count;
}

const char *grid_value(const struct settings *grid, size_t entry, size_t i)
{
	for (size_t k = grid->count - 1; k > entry; k--)
		i /= grid->entries[k].count;
	return grid->entries[entry].values[i % grid->entries[entry].count];
}

static void add_plain(struct buf *name, const char *text)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				    "_.+-";
	size_t length = strlen(text);

	for (text += length > VALUE_BYTES ? length - VALUE_BYTES : 0; *text; text++)
		if (strchr(plain, *text))
			buf_add(name, text, 1);
		else if (*text == ',' || *text == '/')
			buf_addf(name, "-");
}

char *grid_name(const struct settings *grid, size_t i)
{
	SCOPED(settings_release) struct settings several = { 0 };
	struct buf name = { 0 };

	for (size_t k = 0; k < grid->count; k++)
		if (grid->entries[k].count > 1)
			settings_add(&several, grid->entries[k].key, SETTING_SECTION,
				     (struct location){ 0 });
	for (size_t k = 0; k < grid->count; k++)
		if (grid->entries[k].count > 1) {
			buf_addf(&name, "%s%s=", name.length ? "," : "",
				 settings_short_key(&several, grid->entries[k].key));
			add_plain(&name, grid_value(grid, k, i));
		}
	return buf_take(&name);
}
