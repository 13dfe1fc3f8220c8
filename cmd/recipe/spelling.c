/* Rewrites other spellings of a recipe's keys and values into the form that runs store. */
#define _GNU_SOURCE /* strcasestr */
#include "cmd/recipe/spelling.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/links/link_unit.h"
#include "runtime/job/job.h"
#include "runtime/job/job_kind.h"
#include "runtime/job/job_read.h"
#include "runtime/sync/registry.h"

static const struct {
	const char *alias, *key;
} key_aliases[] = {
	{ "sync.name", "sync.strategy" },
	{ "compress.name", "compress.scheme" },
	{ "train.batch_size", "train.batch" },
	{ "train.lr", "train.optimizer.lr" },
	{ "train.learning_rate", "train.optimizer.lr" },
	{ "train.optimizer.learning_rate", "train.optimizer.lr" },
};

static bool is_from_flag(const struct setting *setting)
{
	return setting->place.file[0] == '-';
}

/* The strategy "ring" is bsp with a ring allreduce. As a flag, it overrides the recipe's algorithm.
 */
static void expand_ring(struct settings *given)
{
	const struct setting *name = settings_find(given, "sync.strategy");
	const struct setting *algorithm = settings_find(given, "sync.allreduce");

	if (!name || name->count != 1 || strncasecmp(name->values[0], "ring", 4) != 0 ||
	    !registry_find(&sync_strategies, name->values[0]))
		return;
	if (!algorithm || (is_from_flag(name) && !is_from_flag(algorithm)))
		settings_set(given, "sync.allreduce", "ring", name->value_location);
}

static void rewrite_name(struct settings *given, const struct job_section *section)
{
	SCOPED_FREE char *key = xasprintf("%s.%s", section->prefix, section->key);
	struct setting *name = settings_find(given, key);
	const struct entry *entry;

	if (!name || name->kind != SETTING_SCALAR)
		return;
	entry = registry_find(section->registry, name->values[0]);
	if (entry)
		setting_replace(name, entry->name);
}

/* "[a, b:2]" becomes "a,b:2", as for --hosts. */
static void join_hosts(struct settings *given, struct problems *problems)
{
	struct setting *hosts = settings_find(given, "hosts");
	SCOPED_BUF struct buf joined = { 0 };

	if (!hosts || hosts->kind == SETTING_SCALAR)
		return;
	if (hosts->count == 0) {
		problems_add(
			problems, hosts->place,
			"hosts: expected a list such as [node1, node2], or the path of a hosts "
			"file, which can also hold the settings of each host");
		settings_remove(given, "hosts");
		return;
	}
	for (size_t i = 0; i < hosts->count; i++)
		buf_addf(&joined, "%s%s", i ? "," : "", hosts->values[i]);
	setting_replace(hosts, ""); /* it would parse "[::1],[::2]" as a list */
	free(hosts->values[0]);
	hosts->values[0] = buf_take(&joined);
}

/* "10mbit" becomes bytes per second. The option's own check reports a text without a number. */
static void convert_bandwidth(struct setting *setting, struct problems *problems)
{
	const char *text = setting->values[0], *unit = text + strspn(text, "0123456789.e+-");
	SCOPED_FREE char *digits = xstrndup(text, (size_t)(unit - text));
	double number, factor;

	if (!unit[0] || units_real(&number, digits, IGNORE_ERROR) < 0)
		return;
	if (link_unit_parse(&factor, unit, LINK_RATE, IGNORE_ERROR) <= 0) {
		problems_add(problems, setting->value_location,
			     "%s: '%s' is not a rate such as 10Mbit/s (bits) or 10MB/s (bytes)",
			     setting->key, text);
		factor = 1;
	}
	setting_replace(setting, units_format("%.15g", number * factor).text);
}

/* Takes a missing data.format from the name of the training file. JSON Lines and Parquet files may
 * hold tables, texts or chats, so they need the key. */
static void infer_format(struct settings *given)
{
	static const char *const rules[][3] = {
		{ "data.train", ".csv", "csv" },       { "data.train", ".tsv", "csv" },
		{ "data.train", ".libsvm", "libsvm" }, { "data.train.x", "", "npy" },
		{ "data.train.images", "", "idx" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rules) && !settings_has(given, "data.format"); i++) {
		const char *path = recipe_first(given, rules[i][0]);

		if (path && strcasestr(path_base(path), rules[i][1]))
			settings_set(given, "data.format", rules[i][2],
				     settings_find(given, rules[i][0])->place);
	}
}

void spelling_rewrite_keys(struct settings *given, struct problems *problems)
{
	for (size_t i = 0; i < ARRAY_SIZE(key_aliases); i++) {
		const char *alias = key_aliases[i].alias, *key = key_aliases[i].key;
		struct setting *setting = settings_find(given, alias);

		if (setting && settings_has(given, key)) {
			problems_add(problems, setting->place,
				     "'%s' is another name for '%s'; set only one of them", alias,
				     key);
			settings_remove(given, alias);
		} else if (setting) {
			setting_rename(given, setting, key);
		}
	}
}

char *spelling_rewrite_assignment(const char *assignment)
{
	size_t length = strcspn(assignment, "=");
	SCOPED_FREE char *key = xstrndup(assignment, length);

	for (size_t i = 0; i < ARRAY_SIZE(key_aliases); i++)
		if (strcmp(key, key_aliases[i].alias) == 0)
			return xasprintf("%s%s", key_aliases[i].key, assignment + length);
	return xstrdup(assignment);
}

void spelling_rewrite_values(struct settings *given, struct problems *problems)
{
	job_expand(given);
	expand_ring(given);
	if (job_kind_of(given) == JOB_KIND_BUILTIN)
		infer_format(given);
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry)
			rewrite_name(given, s);
	join_hosts(given, problems);
	for (size_t i = 0; i < given->count; i++) {
		struct setting *setting = &given->entries[i];

		if (setting->kind == SETTING_SCALAR &&
		    path_has_suffix(setting->key, ".bandwidth") &&
		    strncmp(setting->key, "compress.", strlen("compress.")) == 0)
			convert_bandwidth(setting, problems);
	}
}
