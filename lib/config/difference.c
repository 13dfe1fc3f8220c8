/* Differences between recipes. */
#include "lib/config/difference.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/setting.h"

static void add_text(struct setting *to, const struct setting *setting)
{
	bool is_command = setting && setting->kind == SETTING_LIST &&
			  (strcmp(setting->key, "model.command") == 0 ||
			   strcmp(setting->key, "launch.command") == 0);
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; setting && i < setting->count; i++) {
		if (is_command) {
			buf_addf(&text, "%s", i ? " " : "");
			shell_add_word(&text, setting->values[i]);
		} else {
			buf_addf(&text, "%s%s", i ? ", " : "", setting->values[i]);
		}
	}
	setting_add_value(to, buf_text(&text), text.length);
}

static void compare_key(const struct settings *const *recipes, size_t count, const char *key,
			struct settings *out)
{
	SCOPED(settings_release) struct settings all = { 0 };
	struct setting *texts = settings_add(&all, key, SETTING_LIST, (struct location){ 0 });
	bool differs = false;

	for (size_t i = 0; i < count; i++) {
		add_text(texts, settings_find(recipes[i], key));
		differs |= strcmp(texts->values[i], texts->values[0]) != 0;
	}
	if (differs)
		settings_copy(out, key, texts);
}

void settings_differences(const struct settings *const *recipes, size_t count, struct settings *out)
{
	SCOPED(settings_release) struct settings seen = { 0 };

	for (size_t i = 0; i < count; i++)
		for (size_t k = 0; k < recipes[i]->count; k++) {
			const char *key = recipes[i]->entries[k].key;

			if (settings_find(&seen, key))
				continue;
			settings_add(&seen, key, SETTING_SECTION, (struct location){ 0 });
			compare_key(recipes, count, key, out);
		}
}

/* True if `end` is ambiguous by itself: "name", the number of a layer, or the end of another
 * key. */
static bool is_vague(const struct settings *keys, const char *key, const char *end)
{
	size_t found = 0;

	for (size_t i = 0; i < keys->count; i++)
		found += strcmp(keys->entries[i].key, key) != 0 &&
			 dotted_ends_with(keys->entries[i].key, end);
	return found > 0 || strcmp(end, "name") == 0 || isdigit((unsigned char)end[0]);
}

const char *settings_short_key(const struct settings *keys, const char *key)
{
	const char *end = key + strlen(key);

	do {
		while (end > key && end[-1] != '.')
			end--;
		if (end == key || !is_vague(keys, key, end))
			break;
		end--;
	} while (end > key);
	return end;
}
