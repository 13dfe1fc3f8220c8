/* Compression schemes for single tensors, selected by name. */
#include "runtime/compress/core/rules.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/compress.h"

static const struct opt options[] = { { "match", OPT_TEXT, offsetof(struct compress_rule, match),
					NULL, "glob pattern for tensor names" },
				      { 0 } };

/* False after the last rule. */
static bool read_rule(struct compress_rules *rules, struct settings *given, const char *key,
		      struct settings *resolved, struct problems *problems)
{
	SCOPED_FREE char *match_key = NULL;
	struct compress_rule *rule;
	const struct setting *where;

	if (!settings_has(given, key))
		return false;
	rules->items = xgrow(rules->items, rules->count, sizeof(*rule));
	rule = &rules->items[rules->count++];
	*rule = (struct compress_rule){ 0 };
	match_key = xasprintf("%s.match", key);
	where = settings_find(given, match_key);
	if (where)
		rule->place = where->value_location;
	opt_read(options, given, key, rule, resolved, problems);
	registry_read(&compressors, given, key, "scheme", NULL, &rule->scheme, resolved, problems);
	return true;
}

void compress_rules_read(struct compress_rules *rules, struct settings *given, const char *prefix,
			 struct settings *resolved, struct problems *problems)
{
	SCOPED_FREE char *key = xasprintf("%s.rules", prefix);
	struct setting *whole = settings_find(given, key);
	bool there = true;

	if (whole) {
		whole->used = true;
		if (whole->kind == SETTING_LIST)
			settings_copy(resolved, key, whole);
	}
	for (size_t i = 0; there; i++) {
		SCOPED_FREE char *item = xasprintf("%s.%zu", key, i);

		there = read_rule(rules, given, item, resolved, problems);
	}
	if (whole && rules->count == 0 && whole->count > 0)
		problems_add(problems, whole->value_location,
			     "%s: invalid rule; write it as {match: \"*.bias\", scheme: none}",
			     key);
}

const struct compress_rule *compress_rules_find(const struct compress_rules *rules,
						const char *name)
{
	for (size_t i = 0; i < rules->count; i++)
		if (fnmatch(rules->items[i].match, name, 0) == 0)
			return &rules->items[i];
	return NULL;
}

void compress_rules_release(struct compress_rules *rules)
{
	for (size_t i = 0; i < rules->count; i++) {
		opt_release(options, &rules->items[i]);
		part_release(&rules->items[i].scheme);
	}
	free(rules->items);
	*rules = (struct compress_rules){ 0 };
}
