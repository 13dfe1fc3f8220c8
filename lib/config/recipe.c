/* Reads a recipe file into settings, without checking their keys or values. */
#include "lib/config/recipe.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/config/yaml.h"
#include "lib/stream/decode.h"

int recipe_parse(struct settings *out, const char *text, size_t length, const char *name,
		 struct problems *problems, struct error *err)
{
	return yaml_read(out, text, length, name, problems, err);
}

int recipe_load(struct settings *out, const char *path, struct problems *problems,
		struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	if (decode_file(&text, path, YAML_BYTES, err) < 0)
		return -1;
	return recipe_parse(out, buf_text(&text), text.length, path, problems, err);
}

int recipe_set(struct settings *recipe, const char *assignment, struct error *err)
{
	static const struct location place = { .file = "--set" };
	const char *equals = strchr(assignment, '=');
	SCOPED_FREE char *key = NULL;

	if (!equals || equals[1] == '\0')
		return error_set(err, "'%s' is not of the form KEY=VALUE", assignment);
	key = xstrndup(assignment, (size_t)(equals - assignment));
	if (!key[0] || key[0] == '.' || equals[-1] == '.' || strstr(key, ".."))
		return error_set(err, "invalid key '%s'; expected a key such as train.epochs", key);
	settings_set(recipe, key, equals + 1, place);
	return 0;
}

void recipe_set_text(struct settings *recipe, const char *key, const char *text,
		     struct location place)
{
	settings_remove(recipe, key);
	setting_add_value(settings_add(recipe, key, SETTING_SCALAR, place), text, strlen(text));
}

void recipe_replace_counts(struct settings *recipe, const char *key,
			   const struct opt_counts *counts)
{
	SCOPED_BUF struct buf text = { 0 };

	buf_addf(&text, "[");
	for (size_t i = 0; i < counts->count; i++)
		buf_addf(&text, "%s%zu", i ? "," : "", counts->values[i]);
	buf_addf(&text, "]");
	setting_replace(settings_find(recipe, key), buf_text(&text));
}

const char *recipe_value(const struct settings *recipe, const char *key, const char *fallback)
{
	const struct setting *setting = settings_find(recipe, key);

	return setting && setting->count == 1 ? setting->values[0] : fallback;
}

const char *recipe_first(const struct settings *recipe, const char *key)
{
	const struct setting *setting = settings_find(recipe, key);

	return setting && setting->count && setting->values[0][0] ? setting->values[0] : NULL;
}

bool recipe_is(const struct settings *recipe, const char *key, const char *value)
{
	const char *own = recipe_value(recipe, key, NULL);

	return own && strcmp(own, value) == 0;
}

double recipe_real(const struct settings *recipe, const char *key, double fallback)
{
	double value;

	return units_real(&value, recipe_value(recipe, key, ""), IGNORE_ERROR) == 0 ? value
										    : fallback;
}

const struct opt *recipe_option(const struct opt *table, const char *key)
{
	for (const struct opt *row = table; row && row->key; row++)
		if (strcmp(row->key, key) == 0)
			return row;
	return NULL;
}
