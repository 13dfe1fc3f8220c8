/* Keys that --set discards when it replaces a section. */
#include "cmd/recipe/discarded.h"

#include <string.h>

#include "cmd/recipe/job_record.h"
#include "cmd/recipe/loaded_job.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/difference.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/system/log.h"

/* A stored recipe also lists the keys that no one has set, with the defaults of its version.
 * Those that keep_earlier_defaults adds have no line. */
static bool is_chosen(const struct settings *given, const struct job_section *section,
		      const struct setting *setting)
{
	SCOPED_FREE char *name = xasprintf("%s.%s", section->prefix, section->key);
	const struct entry *entry = registry_find(section->registry, recipe_value(given, name, ""));
	const char *option = setting->key + strlen(section->prefix) + 1;
	const char *value = recipe_value(given, setting->key, "");
	const struct opt *row = recipe_option(section->options, option);

	if (setting->place.line == 0)
		return strcmp(setting->place.file, "--set") == 0;
	if (!row && entry)
		row = recipe_option(entry->options, option);
	return row && value[0] && !(row->fallback && strcmp(value, row->fallback) == 0) &&
	       !(row->was && strcmp(value, row->was) == 0);
}

static bool is_inside(const char *key, const struct job_section *section, char separator)
{
	size_t length = strlen(section->prefix);

	return section->registry && strncmp(key, section->prefix, length) == 0 &&
	       key[length] == separator;
}

/* Removes the recipe's options that only the old choice of a section has. Options of differential
 * privacy stay, so that a strategy without it is refused. */
static void drop_options(struct job_load *load, const struct job_section *section,
			 const char *assignment)
{
	SCOPED_FREE char *name = xasprintf("%s.%s", section->prefix, section->key);
	const char *before = recipe_value(&load->given, name, section->fallback);
	const struct entry *old = before ? registry_find(section->registry, before) : NULL,
			   *new = NULL;

	if (strncmp(assignment, name, strlen(name)) == 0 && assignment[strlen(name)] == '=')
		new = registry_find(section->registry, assignment + strlen(name) + 1);
	for (const struct opt *row = old && new ? old->options : NULL; row && row->key; row++) {
		SCOPED_FREE char *key = xasprintf("%s.%s", section->prefix, row->key);
		const struct setting *setting = settings_find(&load->given, key);

		if (!setting || setting->place.file[0] == '-' ||
		    recipe_option(new->options, row->key) ||
		    (strcmp(key, "sync.noise_multiplier") == 0 &&
		     recipe_real(&load->given, key, 1) > 0))
			continue;
		if (!load->recorded || is_chosen(&load->given, section, setting))
			settings_copy(&load->discarded, key, setting)->place.file = section->key;
		settings_remove(&load->given, key);
	}
}

void discarded_add(struct job_load *load, const char *assignment)
{
	const struct job_section *section = job_sections;

	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (is_inside(assignment, s, '.'))
			drop_options(load, s, assignment);
	while (section->prefix && !is_inside(assignment, section, '='))
		section++;
	for (size_t i = 0; section->prefix && i < load->given.count; i++) {
		const struct setting *old = &load->given.entries[i];

		if (!is_inside(old->key, section, '.') || old->kind == SETTING_SECTION ||
		    strcmp(old->key + strlen(section->prefix) + 1, section->key) == 0 ||
		    (load->recorded && !is_chosen(&load->given, section, old)))
			continue;
		settings_remove(&load->discarded, old->key);
		settings_copy(&load->discarded, old->key, old)->place.file = section->prefix;
	}
}

/* A key is not lost if a later flag has set it, or if its default is the same value. Nested keys,
 * such as those of model.layers, are named once. */
static void describe(const struct job_load *load, const struct job_section *section,
		     struct buf *out)
{
	const struct settings *both[] = { &load->discarded, &load->resolved };
	SCOPED(settings_release) struct settings changed = { 0 };
	SCOPED_BUF struct buf lost = { 0 }, valid = { 0 }, foreign = { 0 };
	SCOPED_FREE char *name = xasprintf("%s.%s", section->prefix, section->key);
	size_t start = strlen(section->prefix) + 1;

	settings_differences(both, ARRAY_SIZE(both), &changed);
	for (size_t i = 0; i < load->discarded.count; i++) {
		const struct setting *old = &load->discarded.entries[i];
		SCOPED_FREE char *key = NULL;

		if (old->place.file == section->key && is_inside(old->key, section, '.'))
			buf_addf(&foreign, "%s%s", foreign.length ? ", " : "", old->key);
		if (old->place.file != section->prefix || !settings_find(&changed, old->key))
			continue;
		key = xstrndup(old->key, start + strcspn(old->key + start, "."));
		settings_remove(&changed, key);
		if (job_record_is_set(load, key))
			continue;
		buf_addf(&lost, "%s%s", lost.length ? ", " : "", key);
		if (settings_has(&load->resolved, key))
			buf_addf(&valid, "%s%s", valid.length ? ", " : "", key);
	}
	if (foreign.length)
		buf_addf(out, "ignoring %s, which '%s' does not have%s", buf_text(&foreign),
			 recipe_value(&load->given, name, ""), lost.length ? "; " : "");
	if (lost.length)
		buf_addf(out, "--set %s=NAME replaces the whole section and discards %s",
			 section->prefix, buf_text(&lost));
	if (lost.length && valid.length == lost.length)
		buf_addf(out, "; to change only the name, use --set %s=NAME", name);
	else if (valid.length)
		buf_addf(out, "; to keep %s, add a later --set", buf_text(&valid));
}

void discarded_warn(const struct job_load *load)
{
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		SCOPED_BUF struct buf line = { 0 };

		if (s->registry) /* other rows may have the same prefix */
			describe(load, s, &line);
		log_warn_lines(line.data, LOG_ONCE);
	}
}
