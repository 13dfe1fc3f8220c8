/* Applies --set to a draft, and keeps the draft's comments. */
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/init/draft.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_pretrained.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/yaml.h"

int draft_read_flags(struct draft *draft, const struct opt_texts *set, struct error *err)
{
	draft->set = set;
	for (size_t i = 0; i < set->count; i++)
		if (recipe_set(&draft->given, set->values[i], err) < 0)
			return error_prefix(err, "--set");
	return 0;
}

const char *draft_given(const struct draft *draft, const char *key)
{
	const struct setting *setting = settings_find(&draft->given, key);

	return !setting ? NULL : setting->count ? setting->values[0] : "";
}

struct opt_texts draft_given_list(const struct draft *draft, const char *key)
{
	const struct setting *setting = settings_find(&draft->given, key);

	return setting ? (struct opt_texts){ setting->values, setting->count }
		       : (struct opt_texts){ 0 };
}

void draft_take(struct draft *draft, const char *key)
{
	struct setting *setting = settings_find(&draft->given, key);

	if (setting)
		setting->used = true;
}

static bool is_taken(const struct draft *draft, const char *assignment)
{
	SCOPED_FREE char *key = xstrndup(assignment, strcspn(assignment, "="));
	const struct setting *setting = settings_find(&draft->given, key);

	return setting && setting->used;
}

int draft_problem(const struct job_load *load, struct error *err)
{
	const char *text = buf_text(&load->problems.text);

	return error_set(err, "%.*s", (int)strcspn(text, "\n"), text);
}

int draft_load(const struct draft *draft, struct job_load *load, struct error *err)
{
	SCOPED_FREE char *text = xasprintf("data:\n%smodel: mlp\n", buf_text(&draft->data));
	SCOPED(opt_texts_release) struct opt_texts set = { 0 };

	for (size_t i = 0; i < draft->set->count; i++) {
		const char *assignment = draft->set->values[i];

		if ((strncmp(assignment, "data.", 5) == 0 ||
		     strncmp(assignment, "seed=", 5) == 0) &&
		    !is_taken(draft, assignment))
			opt_texts_add(&set, assignment);
	}
	if (job_load_text(load, text, draft->recipe, &(struct job_flags){ .set = set }) < 0)
		return draft_problem(load, err);
	return 0;
}

static const char *find_line(const char *text, int line)
{
	while (--line > 0 && strchr(text, '\n'))
		text = strchr(text, '\n') + 1;
	return text;
}

/* Returns the comment at the end of a line that draft_add wrote, or NULL. Caller frees. */
static char *find_comment(const char *line)
{
	bool quoted = false;

	for (; *line && *line != '\n'; line++) {
		if (quoted && *line == '\\')
			line++;
		else if (*line == '"')
			quoted = !quoted;
		else if (!quoted && strncmp(line, " # ", 3) == 0)
			return xstrndup(line + 3, strcspn(line + 3, "\n"));
	}
	return NULL;
}

/* Returns the comment for the first key on a line of the new recipe, or NULL. Caller frees. */
static char *choose_comment(const struct settings *printed, int line,
			    const struct settings *changed, const char *old)
{
	for (size_t i = 0; i < printed->count; i++) {
		const struct setting *setting = &printed->entries[i];

		if (setting->place.line != line || setting->kind == SETTING_SECTION)
			continue;
		setting = settings_find(changed, setting->key);
		if (setting && setting->value_location.line == 0)
			return xstrdup("from --set");
		/* Keys from a flow mapping do not inherit the comment of its line. */
		return setting && !memchr(find_line(old, setting->place.line), '{',
					  (size_t)setting->place.column)
			       ? find_comment(find_line(old, setting->place.line))
			       : NULL;
	}
	return NULL;
}

/* Prints the settings with the comments that they had in the text `old`. */
static void print_commented(struct buf *out, const struct settings *changed, const char *old)
{
	SCOPED(problems_release) struct problems problems = { 0 };
	SCOPED(settings_release) struct settings printed = { 0 };
	SCOPED_BUF struct buf plain = { 0 };
	struct error ignored; /* the caller checks the recipe */
	int line = 1;

	settings_print(changed, &plain);
	yaml_read(&printed, plain.data, plain.length, "", &problems, &ignored);
	buf_add(out, old, (size_t)(strstr(old, "\nname: ") + 1 - old));
	for (const char *at = buf_text(&plain); *at; at = find_line(at, 2), line++) {
		SCOPED_FREE char *comment = choose_comment(&printed, line, changed, old);

		draft_add(out, comment, "%.*s", (int)strcspn(at, "\n"), at);
	}
}

int draft_override(const struct draft *draft, char **text, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts set = { 0 };
	SCOPED(job_load_release) struct job_load load = { 0 };
	struct buf out = { 0 };

	for (size_t i = 0; i < draft->set->count; i++)
		if (!is_taken(draft, draft->set->values[i]))
			opt_texts_add(&set, draft->set->values[i]);
	if (set.count == 0)
		return 0;
	if (job_load_text(&load, *text, draft->recipe, &(struct job_flags){ .set = set }) < 0)
		return draft_problem(&load, err);
	job_pretrained_collapse(&load.given);
	print_commented(&out, &load.given, *text);
	free(*text);
	*text = buf_take(&out);
	return 0;
}
